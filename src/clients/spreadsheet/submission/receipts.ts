/**
 * Asks the service what has become of the calls with given idempotency keys, 500 keys at a time. The service answers
 * with a receipt for each key that it knows: the job, its state and its answer. A call that was sent anew has the keys
 * `K`, `K~again-1`, `K~again-2` and so on, and `findNewest` finds the last of them.
 */
import type { Receipt, SluiceClient } from '../../library/index.ts';
import { patiently } from '../../library/patience.ts';
import { type StoredCall, stateOf } from './call-list.ts';
import { keyIn } from './item-keys.ts';

/** Keys in one request. A receipt has up to 64 KiB of the answer. */
const lookupSize = 500;

export interface Newest {
  /** The N in `K~again-N`. 0: the key has no suffix. */
  readonly repeat: number;
  /** undefined: the service knows no call with this key. */
  readonly receipt: Receipt | undefined;
}

/**
 * Finds the newest call of each key. The N of `~again-N` has no gaps, so this tries 1, 2, 4 and so on until the service
 * does not know the key, and then bisects.
 * @param keys at most 500, as `inLookups` groups them
 */
export async function findNewest(
  client: SluiceClient,
  keys: readonly string[],
  signal: AbortSignal,
): Promise<Newest[]> {
  const first = await receiptsOf(client, keys, signal);
  // The search goes on after an unknown first call, because the service forgets the oldest key first.
  const searches = keys.map((key, at) => ({ key, repeat: 0, receipt: first[at], unknown: Infinity }));
  for (let open = searches; open.length > 0; open = open.filter((each) => each.repeat + 1 < each.unknown)) {
    const guesses = open.map(({ repeat, unknown }) =>
      unknown === Infinity ? Math.max(1, 2 * repeat) : (repeat + unknown) >> 1,
    );
    const asked = open.map(({ key }, at) => keyIn(guesses[at]!, key));
    for (const [at, receipt] of (await receiptsOf(client, asked, signal)).entries()) {
      Object.assign(open[at]!, receipt === undefined ? { unknown: guesses[at] } : { repeat: guesses[at], receipt });
    }
  }
  return searches;
}

/** In the order of the keys. undefined: the key is unknown. */
export async function receiptsOf(
  client: SluiceClient,
  keys: readonly string[],
  signal: AbortSignal,
): Promise<Array<Receipt | undefined>> {
  if (keys.length === 0) return [];
  const found = await patiently(() => client.lookUpReceipts(keys, { signal }), { signal });
  return found.map((receipt) => (receipt.state === 'unknown_key' ? undefined : receipt));
}

export async function* inLookups<T>(values: AsyncIterable<T> | Iterable<T>): AsyncGenerator<T[]> {
  let group: T[] = [];
  for await (const value of values) {
    if (group.push(value) < lookupSize) continue;
    yield group;
    group = [];
  }
  if (group.length > 0) yield group;
}

export function callOfReceipt(receipt: Receipt, repeat: number): StoredCall {
  const { state, reason, attempts, job_id: jobId, idempotency_key: key, first_sent_at } = receipt;
  const startedMs = first_sent_at === null ? 0 : Date.parse(first_sent_at);
  const ownCall = { match: 'same', hasOwnKey: true, hasHeaders: true, batch: 0 } as const;
  return { ...ownCall, state: stateOf(state, reason), attempts, repeat, startedMs, name: { jobId, key } };
}
