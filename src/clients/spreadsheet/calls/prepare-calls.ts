/**
 * Completes the calls of a file with facts that only the service has, after the file is read and before anything is
 * sent:
 * - If the file is the output of an earlier run, it finds out whether that run had the same method and path.
 * - If two rows write different values to one URL, it drops the warning about that for a FIFO queue.
 * - If there is a service, it gives the item of each row a label, such as "row 17: ada@example.com".
 * - At a service, the writes to one record get one ordering key (record-order.ts), unless the queue is FIFO.
 */
import type { LineDefaults, SluiceClient } from '../../library/index.ts';
import { type ResultSearch, settleResult } from '../result/settle-result.ts';
import type { Calls } from './calls.ts';
import { digestOf } from './digest.ts';
import { isFifo } from './ordered-sample.ts';

export interface Preparation {
  /** undefined: no calls are known, and none will be sent. */
  readonly client: SluiceClient | undefined;
  readonly calls: Calls;
  readonly defaults: LineDefaults;
  readonly signal: AbortSignal;
}

interface Options extends Pick<ResultSearch, 'name' | 'again' | 'updates'> {
  /** The run has no service. It sends only its own calls, so an ordering key would wait for ever for another file's. */
  readonly isLocal?: boolean | undefined;
}

/** Stores nothing. The keys and `sha256` do not depend on labels. */
export async function prepareCalls(
  { client, calls, defaults, signal }: Preparation,
  { name, again, updates, isLocal }: Options = {},
): Promise<Calls> {
  const read = await settleResult(calls, { client, upstream: defaults.upstream, name, again, updates, signal });
  const { labelledItems, orderedItems, objections } = read;
  if (labelledItems === undefined || client === undefined) return read;
  const labelled = { ...read, lines: labelledItems, items: labelledItems };
  if (isLocal || !(orderedItems || objections.some(({ isConflict }) => isConflict))) return labelled;
  if (await isFifo(client, defaults, signal)) {
    return { ...labelled, objections: objections.filter(({ isConflict }) => !isConflict) };
  }
  if (orderedItems === undefined) return labelled;
  return { ...read, lines: orderedItems, items: orderedItems, sha256: digestOf(`${read.sha256} ordered`) };
}
