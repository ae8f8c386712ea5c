/** Shared by `submit` and `run`: options for missing fields, and the key of the submission. */
import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import { type Command, Option } from 'commander';
import type { LineDefaults } from '../client/index.ts';

export interface LineOptions {
  readonly key?: string;
  readonly upstream?: string;
  readonly queue?: string;
  readonly method?: NonNullable<LineDefaults['method']>;
  readonly path?: string;
  readonly partitionKey?: string;
  readonly correlationId?: string;
  readonly deriveKeys?: true;
}

const methods = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'];

export function lineOptions(command: Command): Command {
  return command
    .option('--upstream <name>', 'upstream for lines without one')
    .option('--queue <name>', 'queue for lines without one')
    .addOption(new Option('--method <method>', 'method for lines without one').choices(methods))
    .option('--path <path>', "path for lines without one; for rows, a template such as '/customers/{id}'")
    .option('--partition-key <key>', 'partition key for lines without one')
    .option('--correlation-id <id>', 'kept with the batch and its jobs')
    .option('--derive-keys', 'make the keys of lines without one from their content')
    .option('--key <key>', 'Idempotency-Key of the submission (default: made from the file and these options)');
}

export function defaultsOf(options: LineOptions): LineDefaults {
  const { upstream, queue, method, path, partitionKey, correlationId, deriveKeys } = options;
  const defaults = {
    upstream,
    queue,
    method,
    path,
    partition_key: partitionKey,
    correlation_id: correlationId,
    derive_keys: deriveKeys,
  };
  return Object.fromEntries(Object.entries(defaults).filter(([, value]) => value !== undefined));
}

/** The name of the batch of a file: its own name, in a form that the API accepts. A pipe has none. */
export function batchName(file: string): string | undefined {
  if (file === '-' || file.startsWith('/dev/')) return undefined;
  const characters = [...basename(file).replace(/[\p{Cc}\p{Cs}]/gu, ' ')];
  return characters.slice(0, 255).join('').trim() || undefined;
}

/** The same file with the same options has the same key. A pipe has none. */
export function submissionKey(
  { sha256 }: { readonly sha256: string | null },
  defaults: LineDefaults,
): string | undefined {
  if (sha256 === null) return undefined;
  const form = JSON.stringify([sha256, Object.entries(defaults).sort(([a], [b]) => (a < b ? -1 : 1))]);
  return `submit-${createHash('sha256').update(form).digest('hex')}`;
}
