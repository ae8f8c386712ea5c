/**
 * The query parameters of a stream, which set defaults for all lines. They follow the rules of the item fields of the
 * same names.
 */

import { createHash } from 'node:crypto';
import { z } from 'zod';
import { defaultQueue, type Submission } from '../../../engine/decisions/items/submission.ts';
import { maxTimeoutMs } from '../../../engine/model/definitions/definitions.ts';
import { type Callback, type CallbackEvent, callbackEvents } from '../../../engine/model/jobs/callback.ts';
import { invalidParameter } from '../../../http/invalid-parameter.ts';
import { integerParameter } from '../../../http/list-schemas.ts';
import { callbackSchema } from '../callback-schemas.ts';
import { readCallback } from '../read-callback.ts';
import { envelopeSchema, itemSchema, type SentDefaults } from '../schemas.ts';
import type { LineContext } from './read-line.ts';

const { name, correlation_id: correlationId } = envelopeSchema.shape;
const { upstream, method, path, queue, partition_key: partitionKey, run_at: runAt } = itemSchema.shape;
const { expires_at: expiresAt, payload_version: payloadVersion } = itemSchema.shape;
const int32Max = 2_147_483_647;
const anEvent = `(${callbackEvents.join('|')})`;
const only = 'For streams (`application/x-ndjson`)';

/** Query parameters of POST /v1/batches that belong to a stream. */
export const streamParameters = {
  queue: queue.describe(`${only}: the queue of lines that name none. Default: \`default\``),
  name: text(name).describe(
    `${only}: what people call the batch. It affects outages like \`name\` in a JSON body. A stream that is sent again keeps its first name`,
  ),
  correlation_id: text(correlationId).describe(`${only}: your own id, stored with the batch and its jobs`),
  derive_keys: z
    .enum(['true', 'false', 'with_partition'])
    .optional()
    .describe(`${only}: as \`derive_keys\` of a batch`),
  callback_upstream: callbackSchema.shape.upstream.optional().describe(`${only}: as \`callback.upstream\` of a batch`),
  callback_path: callbackSchema.shape.path.optional().describe(`${only}: as \`callback.path\` of a batch`),
  callback_events: z
    .string()
    .regex(
      new RegExp(`^${anEvent}(,${anEvent}){0,${callbackEvents.length - 1}}$`),
      `must be one or more of ${callbackEvents.join(', ')}, with commas between them`,
    )
    .optional()
    .describe(`${only}: as \`callback.events\` of a batch, separated by commas`),
  upstream: upstream.describe(`${only}: default for all lines`),
  method: method.describe(`${only}: default for all lines`),
  path: path.describe(`${only}: default for all lines`),
  partition_key: text(partitionKey).describe(`${only}: default for all lines`),
  priority: integerParameter(-32_768, 32_767).optional().describe(`${only}: default for all lines`),
  run_at: text(runAt).describe(`${only}: default for all lines`),
  expires_at: text(expiresAt).describe(`${only}: default for all lines`),
  cost: integerParameter(1, int32Max).optional().describe(`${only}: default for all lines`),
  max_attempts: integerParameter(1, 1000).optional().describe(`${only}: default for all lines`),
  timeout_ms: integerParameter(1, maxTimeoutMs).optional().describe(`${only}: default for all lines`),
  payload_version: text(payloadVersion).describe(`${only}: default for all lines`),
};

/** Removes null, which a query string cannot express. */
function text<T extends z.ZodType>(field: z.ZodOptional<z.ZodNullable<T>>): z.ZodOptional<T> {
  return field.unwrap().unwrap().optional();
}

export type StreamParameters = z.output<z.ZodObject<typeof streamParameters>>;

export interface ReadParameters extends Omit<Submission, 'items'> {
  readonly context: LineContext;
  /** Hex SHA-256: two streams under one Idempotency-Key must agree in it. */
  readonly fingerprint: string;
}

/** The name is not part of the fingerprint, so that a file can be renamed between two attempts. */
export function readParameters({ name, ...query }: StreamParameters): ReadParameters {
  const { queue = defaultQueue, correlation_id: correlationId = null, derive_keys: derive, ...others } = query;
  const deriveKeys = derive === 'with_partition' ? derive : derive === 'true';
  const defaults = Object.fromEntries(
    Object.entries(others).filter(([field, value]) => value !== undefined && !field.startsWith('callback_')),
  );
  const form = JSON.stringify(Object.entries(query).sort(([a], [b]) => (a < b ? -1 : 1)));
  return {
    name,
    correlationId,
    callback: callbackOf(query),
    context: { queue, deriveKeys, defaults: defaults as SentDefaults },
    // No JSON batch has this form.
    fingerprint: createHash('sha256').update(`application/x-ndjson ${form}`).digest('hex'),
  };
}

/** Throws a ProblemError `invalid_request`. */
function callbackOf(query: StreamParameters): Callback | null {
  const { callback_upstream: upstream, callback_path: path, callback_events: names } = query;
  if (upstream === undefined && path === undefined && names === undefined) return null;
  if (upstream === undefined || path === undefined) {
    throw invalidParameter(
      upstream === undefined ? 'callback_upstream' : 'callback_path',
      'is required for a callback',
    );
  }
  const events = names?.split(',') as CallbackEvent[] | undefined;
  return readCallback({ upstream, path, events }, '/query/callback_');
}

/**
 * A JSON batch sets these options in its body, so the parameters would have no effect. Throws a ProblemError
 * `invalid_request`.
 */
export function refuseStreamParameters(query: StreamParameters): void {
  const name = Object.keys(query).find((each) => Object.hasOwn(streamParameters, each));
  if (name === undefined) return;
  throw invalidParameter(name, 'is for streams (application/x-ndjson); a JSON batch has it in its body');
}
