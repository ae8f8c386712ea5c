/**
 * Chooses the key of each line so that each upstream has its own answers. Keys are unique in a tenant, but two kinds of keys do not
 * depend on the upstream: those that users give, and those that earlier releases made for batch lines.
 */
import type { Receipt } from '../../client/index.ts';
import { inLookups, receiptsOf } from '../../files/submission/generation.ts';
import { HashIndex, hashOf } from '../../files/submission/hash-index.ts';
import { type KeyedItem, keyFor } from '../../files/submission/item-keys.ts';
import type { OwnKeys, Submission } from '../../files/submission/submission.ts';
import { keyedItems } from './keyed-items.ts';

export async function chooseOwnKeys(submission: Submission): Promise<OwnKeys> {
  const { calls, defaults } = submission;
  const items = () => keyedItems(calls.items(), defaults);
  const { upstream } = defaults;
  if (upstream !== undefined && calls.kind === 'items') return apartFromOthers(submission, upstream, items);
  if (upstream !== undefined && calls.formerKeys !== undefined) return withFormerKeys(submission, upstream, items);
  return { items, changed: 'none' };
}

type Items = () => AsyncIterable<KeyedItem>;

/** An item keeps its key, unless a call to another upstream has it. */
async function apartFromOthers(submission: Submission, upstream: string, items: Items): Promise<OwnKeys> {
  const { client, calls, signal } = submission;
  const isOwn = ownerTest(submission, upstream);
  const isApart = new Uint8Array(calls.total);
  for await (const all of inLookups(items())) {
    const group = all.filter(({ key, fields }) => key === fields.idempotency_key && key && !('upstream' in fields));
    const keys = group.map(({ key }) => key!);
    const given = await receiptsOf(client, keys, signal);
    const apart = await receiptsOf(
      client,
      keys.map((key) => keyFor(upstream, key)),
      signal,
    );
    for (const [at, { index }] of group.entries()) {
      if (apart[at] !== undefined || (given[at] !== undefined && (await isOwn(given[at])) === false))
        isApart[index] = 1;
    }
  }
  return {
    changed: isApart.includes(1) ? 'some' : 'none',
    async *items() {
      for await (const item of items()) {
        const { replaces } = item.fields;
        if (isApart[item.index] === 0) yield { ...item, replaces };
        else {
          const earlier = typeof replaces === 'string' ? keyFor(upstream, replaces) : replaces;
          yield { ...item, key: keyFor(upstream, item.key!), hasOtherKey: true, replaces: earlier };
        }
      }
    },
  };
}

/** A batch line keeps the key of an earlier release, if this upstream has a call with it, for this partition key if one is given. */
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
  const isOwn = ownerTest(submission, upstream, submission.defaults.partition_key);
  const isFormer = new Uint8Array(calls.total);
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
  // The same lines continue the same batch, which also has the answers of keys that are forgotten by now.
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

/**
 * Whether the job of a receipt went to this upstream. undefined: the job is deleted. Reads each batch once.
 * @param partitionKey the job must have it too
 */
function ownerTest({ client, signal }: Submission, upstream: string, partitionKey?: string | null) {
  const owns = new HashIndex();
  return async ({ job_id, idempotency_key }: Receipt): Promise<boolean | undefined> => {
    const hash = hashOf(job_id);
    if (owns.get(hash) === undefined) {
      const { value: found } = await client.listJobs({ idempotency_key }, { signal }).next();
      if (found === undefined) return undefined;
      for await (const job of client.listJobs({ batch_id: found.batch_id }, { signal })) {
        const isOwn = job.upstream === upstream && (!partitionKey || job.partition_key === partitionKey);
        owns.set(hashOf(job.job_id), isOwn ? 1 : 0);
      }
    }
    return owns.get(hash) !== 0;
  };
}
