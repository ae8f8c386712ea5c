/**
 * Chooses the idempotency key of each line of JSON, so that a file can be sent to a second API. Suppose that a line
 * with the key `ord-1` went to the upstream `sandbox`, and the same file now goes to `live`. Keys are unique in a
 * tenant, so the service would refuse the line as a conflict. It therefore gets the key `ord-1~to-<digest of "live">`.
 * If the two upstreams lead to the same account of the same API, the key stays, because a second call could be a second
 * payment.
 *
 * `ownKeysChooser` is the entry, and `withSuffixes` handles the case above. `withFormerKeys` is a separate case, only
 * for files in the batch formats of OpenAI and Anthropic.
 */

import { keyedItems } from '../../../in-process/items.ts';
import { type Receipt, type SluiceClient, SluiceError } from '../../../library/index.ts';
import type { Calls } from '../../calls/calls.ts';
import { HashIndex, hashOf } from '../../submission/hash-index.ts';
import { type KeyedItem, keyFor } from '../../submission/item-keys.ts';
import { inLookups, receiptsOf } from '../../submission/receipts.ts';
import type { OwnKeys, Submission } from '../../submission/submission.ts';

/** The returned function can be called for several parts of one input. It remembers what it has learned about earlier jobs. */
export function ownKeysChooser(target: Omit<Submission, 'calls'>): (calls: Calls) => Promise<OwnKeys> {
  const { client, defaults, signal } = target;
  const { upstream } = defaults;
  const known = new Map<string, readonly string[] | undefined>();
  const aliases = async (name: string) => {
    if (!known.has(name)) known.set(name, await aliasesOf(client, name, signal));
    return known.get(name);
  };
  // Whether an earlier job went to another API. If the aliases of its upstream cannot be read, it counts as the same
  // API, because a conflict costs less than a second payment.
  const wentElsewhere = jobTest(
    target,
    async (job) => job.upstream !== upstream && (await aliases(job.upstream))?.includes(upstream!) === false,
  );
  return async (calls) => {
    const submission = { ...target, calls };
    const items = () => keyedItems(calls.items(), defaults);
    if (upstream !== undefined && calls.kind === 'items') {
      const names = [upstream, ...((await aliases(upstream)) ?? [])];
      return withSuffixes(submission, names, wentElsewhere, items);
    }
    if (upstream !== undefined && calls.formerKeys !== undefined) return withFormerKeys(submission, upstream, items);
    return { items, changed: 'none' };
  };
}

type Items = () => AsyncIterable<KeyedItem>;
/** Tests the job behind a receipt. undefined: the job is deleted. */
type JobTest = (receipt: Receipt) => Promise<boolean | undefined>;

/**
 * Chooses the key of each item. For `ord-1` to `live`, the first of these cases applies:
 * 1. `ord-1` with the suffix of `live` is in use: the item gets that key again.
 * 2. The plain `ord-1` went to the same API: the key stays.
 * 3. `ord-1` with the suffix of an alias is in use: the item gets that key, so that the service reports a conflict.
 * 4. The plain `ord-1` went to another API: the item gets the suffix of `live`.
 * 5. Otherwise, the key stays.
 * @param names the upstream, and then its aliases
 */
async function withSuffixes(
  { client, calls, signal }: Submission,
  names: readonly string[],
  wentElsewhere: JobTest,
  items: Items,
): Promise<OwnKeys> {
  /** The suffix of each item's key. 0: none. 1: that of the upstream. 2 and more: that of an alias, by `names`. */
  const suffixes = new Uint32Array(calls.total);
  for await (const all of inLookups(items())) {
    // Only items that state their own key, and no upstream of their own.
    const group = all.filter(({ key, fields }) => key === fields.idempotency_key && key && !('upstream' in fields));
    const keys = group.map(({ key }) => key!);
    // Ask the service which keys are in use: as the file has them, and with the suffix of each name.
    const ofPlain = await receiptsOf(client, keys, signal);
    const ofSuffixed: Array<Array<Receipt | undefined>> = [];
    for (const name of names) {
      const suffixed = keys.map((key) => keyFor(name, key));
      ofSuffixed.push([...(await receiptsOf(client, suffixed, signal))]);
    }
    for (const [at, { index }] of group.entries()) {
      const usedSuffix = ofSuffixed.findIndex((receipts) => receipts[at] !== undefined) + 1;
      if (usedSuffix === 1 || ofPlain[at] === undefined) suffixes[index] = usedSuffix;
      else {
        const isElsewhere = await wentElsewhere(ofPlain[at]);
        if (isElsewhere !== false) suffixes[index] = usedSuffix || (isElsewhere === true ? 1 : 0);
      }
    }
  }
  return {
    changed: suffixes.some((each) => each > 0) ? 'some' : 'none',
    async *items() {
      for await (const item of items()) {
        const { replaces } = item.fields;
        const name = names[suffixes[item.index]! - 1];
        if (name === undefined) yield { ...item, replaces };
        else {
          const earlier = typeof replaces === 'string' ? keyFor(name, replaces) : replaces;
          yield { ...item, key: keyFor(name, item.key!), hasOtherKey: true, replaces: earlier };
        }
      }
    },
  };
}

/**
 * Earlier releases made the keys of OpenAI's and Anthropic's batch lines without the upstream. A line gets that former
 * key if a call with it went to this upstream, so that the line is not sent again. If the run has a partition key, the
 * call must have it too.
 */
async function withFormerKeys(submission: Submission, upstream: string, items: Items): Promise<OwnKeys> {
  const { client, calls, signal } = submission;
  async function* paired() {
    const formerKeys = calls.formerKeys!()[Symbol.asyncIterator]();
    try {
      for await (const item of items()) yield { item, former: (await formerKeys.next()).value as string | null };
    } finally {
      await formerKeys.return?.();
    }
  }
  const { partition_key: account } = submission.defaults;
  const isOwn = jobTest(submission, (job) => job.upstream === upstream && (!account || job.partition_key === account));
  const isFormer = new Uint8Array(calls.total);
  // Whether all lines may take their former keys.
  let allFit = true;
  for await (const all of inLookups(paired())) {
    const group = all.filter(({ item, former }) => item.key !== null && former !== null);
    const formers = await receiptsOf(
      client,
      group.map(({ former }) => former!),
      signal,
    );
    const currents = await receiptsOf(
      client,
      group.map(({ item }) => item.key!),
      signal,
    );
    if (group.length < all.length) allFit = false;
    for (const [at, { item }] of group.entries()) {
      const former = formers[at];
      if (currents[at] !== undefined || (former !== undefined && (await isOwn(former)) === false)) allFit = false;
      else if (former !== undefined) isFormer[item.index] = 1;
    }
  }
  if (!isFormer.includes(1)) return { items, changed: 'none' };
  // Usually, no line has been sent under its current key, and no former key went elsewhere. Then all lines take their
  // former keys, also those that the service does not know. The upload then equals the earlier one and continues its
  // batch, which also has the answers of keys that have expired since.
  if (allFit) isFormer.fill(1);
  return {
    changed: allFit ? 'former' : 'some',
    async *items() {
      for await (const { item, former } of paired()) {
        yield isFormer[item.index] === 1 ? { ...item, key: former, hasOtherKey: true } : item;
      }
    },
  };
}

/** Applies a test to the job of a receipt. It lists each batch once, and remembers the results by job as 1 or 0. */
function jobTest(
  { client, signal }: Pick<Submission, 'client' | 'signal'>,
  test: (job: { readonly upstream: string; readonly partition_key: string | null }) => boolean | Promise<boolean>,
): JobTest {
  const results = new HashIndex();
  const readBatches = new Set<string>();
  return async ({ job_id, idempotency_key }) => {
    const hash = hashOf(job_id);
    if (results.get(hash) === undefined) {
      const { value: found } = await client.listJobs({ idempotency_key }, { signal }).next();
      if (found === undefined) return undefined;
      // One listing tests all jobs of the batch. A batch from a pipe can grow afterwards, so a later job is tested
      // alone.
      const jobs = readBatches.has(found.batch_id)
        ? [found]
        : client.listJobs({ batch_id: found.batch_id }, { signal });
      for await (const job of jobs) results.set(hashOf(job.job_id), Number(await test(job)));
      readBatches.add(found.batch_id);
    }
    const result = results.get(hash);
    return result === undefined ? undefined : result === 1;
  };
}

/**
 * The other upstreams that lead to the same account of the same API. undefined: the upstream is deleted, or the API key
 * may not read or use it.
 */
async function aliasesOf(client: SluiceClient, name: string, signal: AbortSignal): Promise<string[] | undefined> {
  try {
    return await client.upstreamAliases(name, { signal });
  } catch (error) {
    if (error instanceof SluiceError && [403, 404].includes(error.status)) return undefined;
    throw error;
  }
}
