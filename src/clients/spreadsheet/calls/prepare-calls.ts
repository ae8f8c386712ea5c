/**
 * Completes the calls of a file for `run`, `submit` and the dashboard, after the file is read and before anything is
 * sent:
 * - If the file is the output of an earlier run, it finds out whether that run had the same method and path.
 * - It refuses rows whose id or record only the user can name.
 * - If two rows write different values to one URL, it drops the warning about that for a FIFO queue.
 * - If there is a service, it gives the item of each row a label, such as "row 17: ada@example.com".
 * - It gives the updates of one record one ordering key (record-order.ts), unless the queue is FIFO.
 */
import { FileError } from '../../../system/text-file/file-error.ts';
import type { LineDefaults, SluiceClient } from '../../library/index.ts';
import { type ResultSearch, settleResult } from '../result/settle-result.ts';
import type { Calls } from './calls.ts';
import { digestOf } from './digest.ts';
import { isFifo } from './ordered-sample.ts';
import { type RepeatSettings, readRepeatSettings, requireIds } from './row-ids.ts';

export interface Preparation {
  /** undefined: no calls are known, and none will be sent. */
  readonly client: SluiceClient | undefined;
  readonly calls: Calls;
  readonly defaults: LineDefaults;
  readonly signal: AbortSignal;
}

interface Options extends Pick<ResultSearch, 'name' | 'again' | 'updates'> {
  /** The run has no service. It sends only its own calls, so its rows get only the ordering key that the user states. */
  readonly isLocal?: boolean | undefined;
  /** Of the upstream, without a service. */
  readonly definition?: RepeatSettings | undefined;
}

/** Stores nothing. The keys and `sha256` do not depend on labels. Throws a FileError. */
export async function prepareCalls(
  { client, calls, defaults, signal }: Preparation,
  { name, again, updates, isLocal, definition }: Options = {},
): Promise<Calls> {
  await requireIds(calls, async () => definition ?? (client && readRepeatSettings(client, defaults.upstream!, signal)));
  const read = await settleResult(calls, { client, name, again, updates, signal });
  const { labelledItems, order, objections } = read;
  if (labelledItems === undefined || client === undefined) return read;
  const labelled = { ...read, lines: labelledItems, items: labelledItems, order: undefined };
  if (
    !isLocal &&
    (order || objections.some(({ isConflict }) => isConflict)) &&
    (await isFifo(client, defaults, signal))
  )
    return { ...labelled, isFifo: true, objections: objections.filter(({ isConflict }) => !isConflict) };
  if (order === undefined || (isLocal && read.options!.orderingKey === undefined)) return labelled;
  if (order.doubt !== undefined) throw new FileError([order.doubt, 'Nothing was sent']);
  return { ...read, lines: order.items, items: order.items, sha256: digestOf(`${read.sha256} ordered`) };
}
