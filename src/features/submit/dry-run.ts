/**
 * Predicts the verdicts of a batch and when it would end. Stores nothing and reserves nothing, so the real submission
 * can have a different result.
 */

import type { Database } from '../../db/database.ts';
import { readClock } from '../../db/read-clock.ts';
import type { ItemVerdict, SubmittedItem } from '../../engine/decisions/items/submission.ts';
import { keyVerdicts, toKeyedItem, wentElsewhere } from '../../engine/decisions/items/verdicts.ts';
import { groupName, withLaneGroups } from '../../engine/io/definitions/lane-groups.ts';
import { countPackedCalls, estimateSubmission } from '../batches/estimates/estimate.ts';
import { showEta } from '../batches/show-batch.ts';
import { checkCallback } from './check-callback.ts';
import { checkHeaders } from './overridden-headers.ts';
import type { DryRunAnswer } from './response-schemas.ts';
import { hasUnfinishedJob, showVerdicts } from './show-verdicts.ts';
import { checkItems } from './store/check-items.ts';
import { findConflictsInDoubt, reusedKey } from './store/conflicts.ts';
import { withEarlierKeys } from './store/earlier-keys.ts';
import { examineAhead } from './store/examine-ahead.ts';
import { markExpiredKeys } from './store/expired-keys.ts';
import { findIgnored } from './store/find-ignored.ts';
import type { BatchToInsert } from './store/insert-batch.ts';
import { markUnretryable } from './store/mark-unretryable.ts';
import { withNamedJobs } from './store/named-jobs.ts';
import { readReplay } from './store/read-replay.ts';
import { lockReplaced } from './store/replace-jobs.ts';
import { readKnownKeys } from './store/take-keys.ts';
import type { SubmitDependencies } from './submit-batch.ts';

/**
 * Throws a ProblemError `idempotency_key_reused` if the request key is known with another body, as a submission would.
 * If the key is known with the same body, it returns the current verdicts of the items, not the first response.
 */
export async function dryRunBatch(deps: SubmitDependencies, sent: BatchToInsert): Promise<DryRunAnswer> {
  const { database } = deps;
  const { tenant, requestKey, correlationId, items } = sent;
  await checkCallback(deps, sent);
  if (requestKey !== null) await readReplay(database, tenant, requestKey);
  const examined = await withEarlierKeys(database, tenant, await examineAhead(database, tenant, items));
  const { checked, found } = await withLaneGroups(database, async (client) => {
    const indexes = [...examined.keys()];
    const found = await checkItems(client, tenant, examined, indexes);
    return { found, checked: (await lockReplaced(client, tenant, found.items, indexes)).items };
  });
  const nowUs = await readClock(database);
  const verdicts = await predictVerdicts(database, tenant, checked, nowUs);
  const { groups } = found;
  const planned = {
    jobs: verdicts.flatMap(({ verdict }, index) => (verdict === 'accepted' ? [checked[index]!.job!] : [])),
    groups: new Map([...new Set(groups)].flatMap((group) => (group === undefined ? [] : [[groupName(group), group]]))),
  };
  const unfinished = verdicts.filter(hasUnfinishedJob);
  // A held job has not ended, and a person decides when it does.
  const canEstimate = unfinished.length > 0 && unfinished.every(({ jobState }) => jobState !== 'held');
  const jobIds = [...new Set(unfinished.flatMap(({ jobId }) => jobId ?? []))];
  const createdAt = new Date(Math.floor(nowUs / 1_000));
  const warn = await checkHeaders(deps, items);
  const shown = showVerdicts({ createdAt, correlationId, items: verdicts }, false, warn(verdicts));
  return {
    ...shown,
    dry_run: true,
    batch_id: null,
    replayed: false,
    eta: canEstimate ? showEta(await estimateSubmission(database, { tenant, ...planned, jobIds, nowUs })) : null,
    packing: (await countPackedCalls(planned)) ?? undefined,
    items: shown.items.map((item) => (item.verdict === 'rejected' ? item : { ...item, job_id: item.job_id ?? null })),
  };
}

/** `jobId` is null if the batch itself would create the job. */
async function predictVerdicts(database: Database, tenant: string, checked: readonly SubmittedItem[], nowUs: number) {
  const keyed = checked.map(toKeyedItem);
  const keys = [...new Set(keyed.flatMap((item) => (item === null ? [] : [item.key])))];
  const known = await readKnownKeys(
    database,
    tenant,
    keys.map((key) => [key, null]),
  );
  const decided = await withNamedJobs(database, tenant, checked, keyVerdicts(keyed, known));
  const ignored = await findIgnored(database, checked, decided);
  const inDoubt = await findConflictsInDoubt(database, decided);
  const isScheduled = ({ job }: SubmittedItem) => job!.runAt !== null && Date.parse(job!.runAt) * 1_000 > nowUs;
  const verdicts = decided.map((each, index): ItemVerdict => {
    const { key, keySource, issues } = checked[index]!;
    const { verdict } = each;
    const base = { index, key, keySource, verdict, jobId: null, jobState: null, ignored: null, issues: [] };
    if (verdict === 'rejected') return { ...base, issues };
    const first = 'first' in each ? each.first : index;
    const known = 'known' in each ? each.known : null;
    const jobId = known?.jobId ?? null;
    if (verdict === 'conflict')
      return { ...base, jobId, issues: [reusedKey(checked[index]!.job!, index, each, inDoubt)] };
    const jobState = known === null ? (isScheduled(checked[first]!) ? 'scheduled' : 'ready') : known.jobState;
    return { ...base, jobId, jobState, ignored: ignored.get(index) ?? null, wentElsewhere: wentElsewhere(each) };
  });
  return markUnretryable(database, await markExpiredKeys(database, tenant, verdicts));
}
