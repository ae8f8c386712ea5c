/** Asks the service what it would say to an item with an ordering key. Only an admin may read a queue, but any submitter can ask this. */
import type { LineDefaults, SluiceClient } from '../../library/index.ts';

type Lane = { readonly [Name in 'upstream' | 'queue' | 'partition_key']?: LineDefaults[Name] | undefined };

/** Stores nothing. A FIFO queue refuses the ordering key. */
export async function errorsOfOrderedSample(
  client: SluiceClient,
  { upstream, queue, partition_key }: Lane,
  signal: AbortSignal,
): Promise<ReadonlyArray<{ readonly pointer?: string | null; readonly message: string }>> {
  const sample = { idempotency_key: 'sample', ordering_key: 'sample', path: '/', upstream, queue, partition_key };
  const { items } = await client.dryRun(JSON.stringify({ items: [sample] }), { signal });
  return items[0]!.errors ?? [];
}
