/**
 * The types that the command line and the dashboard share when they submit a file as a batch: the file's calls, the
 * client of the service, and the defaults of the batch, such as its upstream. This file also derives the batch's name
 * and its idempotency key, `submit-DIGEST`. The same file with the same options gets the same key, so an interrupted
 * upload continues in its batch.
 */

import { maxKeyLength } from '../../../system/request/request-rules.ts';
import type { LineDefaults, SluiceClient } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { digestOf } from '../calls/digest.ts';
import type { KeyedItem } from './item-keys.ts';

export interface Submission {
  readonly client: SluiceClient;
  readonly calls: Calls;
  readonly defaults: LineDefaults;
  readonly signal: AbortSignal;
}

/** A submission that is only planned. `client` is undefined if there is no service to ask for earlier calls. */
export type PlannedSubmission = Omit<Submission, 'client'> & { readonly client: SluiceClient | undefined };

/** true: templates turn the file's rows into calls. false: it has ready-made requests, known only by their keys. */
export function hasRows({ kind }: Pick<Calls, 'kind'>): boolean {
  return kind === 'table' || kind === 'rows';
}

/** An item of the file, with the idempotency key under which its earlier calls are found. */
export interface OwnItem extends KeyedItem {
  /** Whether `key` differs from the key in `text`. */
  readonly hasOtherKey?: boolean;
  readonly replaces?: unknown;
}

/**
 * The file's items. Most keep the key in their text. An item gets another key if its own has already gone to another
 * upstream, or if an earlier release has sent the item under another key (own-keys.ts).
 */
export interface OwnKeys {
  items(): AsyncIterable<OwnItem>;
  /** Which items have got another key. `former`: all keys are the ones that an earlier release gave this file. */
  readonly changed: 'none' | 'some' | 'former';
}

/** The same file with the same options has the same key. A pipe has none. */
export function submissionKey(
  { sha256 }: { readonly sha256: string | null },
  defaults: LineDefaults,
): string | undefined {
  if (sha256 === null) return undefined;
  const form = JSON.stringify([sha256, Object.entries(defaults).sort(([a], [b]) => (a < b ? -1 : 1))]);
  return `submit-${digestOf(form)}`;
}

/** The name of a file in a form that the API accepts. */
export function nameOfBatch(fileName: string): string | undefined {
  const characters = [...fileName.replace(/[\p{Cc}\p{Cs}]/gu, ' ')];
  return characters.slice(0, maxKeyLength).join('').trim() || undefined;
}

/** The method whose rules apply to a row. With `--updates`, the user says that the POSTs update records. */
export function comparedMethod(method: string, updates = false): string {
  return updates && method === 'POST' ? 'PATCH' : method;
}
