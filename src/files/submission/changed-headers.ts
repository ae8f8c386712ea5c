/**
 * The key of a row or batch line has only the cells of its headers, but the service compares whole requests. So after a change of
 * `--header`, a known key would be a conflict. This finds the calls that were submitted with other headers.
 */
import { type Receipt, SluiceError } from '../../client/index.ts';
import { patiently } from '../../client/patience.ts';
import { withKey } from './item-keys.ts';
import type { Submission } from './submission.ts';

export interface KnownItem {
  readonly index: number;
  readonly text: string;
  readonly receipt: Receipt;
}

/** Characters in one dry run. A JSON batch has at most 16 MiB. */
const mostCharacters = 1_000_000;

/** Returns their indexes. */
export async function withOtherHeaders(submission: Submission, known: readonly KnownItem[]): Promise<Set<number>> {
  const { client, calls, defaults, signal } = submission;
  const indexes = new Set<number>();
  // Users choose the keys of items, so a conflict there is theirs to see.
  if (calls.kind === 'items') return indexes;
  const start = JSON.stringify({ defaults: { upstream: defaults.upstream } }).slice(0, -1);
  for (const group of bySize(known)) {
    const items = group.map(({ text, receipt }) => withKey(text, receipt.idempotency_key, undefined));
    const batch = `${start},"items":[${items.join(',')}]}`;
    const verdicts = await patiently(() => client.dryRun(batch, { signal }), { signal }).catch((error: unknown) => {
      // The submission reports what the service refuses.
      if (error instanceof SluiceError && error.status < 500) return undefined;
      throw error;
    });
    for (const { index, verdict } of verdicts?.items ?? [])
      if (verdict === 'conflict') indexes.add(group[index]!.index);
  }
  return indexes;
}

function* bySize(known: readonly KnownItem[]): Generator<KnownItem[]> {
  let [group, characters] = [[] as KnownItem[], 0];
  for (const item of known) {
    if (group.length > 0 && characters + item.text.length > mostCharacters) {
      yield group;
      [group, characters] = [[], 0];
    }
    group.push(item);
    characters += item.text.length;
  }
  if (group.length > 0) yield group;
}
