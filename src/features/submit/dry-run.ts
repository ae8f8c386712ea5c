/**
 * Predicts the verdicts of a batch and when it would end. Stores nothing and reserves nothing, so the real submission can have
 * a different result.
 */

import { readClock } from '../../db/read-clock.ts';
import { keyVerdicts } from '../../engine/decisions/items/idempotency.ts';
import type { ItemVerdict, RequestKey, Submission, SubmittedItem } from '../../engine/decisions/items/submission.ts';
import { groupName, withLaneGroups } from '../../engine/io/definitions/lane-groups.ts';
import type { Verdict } from '../../engine/model/jobs/job.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { countPackedCalls, type Eta, estimateSubmission } from '../batches/estimate.ts';
import { checkItems } from './store/check-items.ts';
import { withEarlierKeys } from './store/earlier-keys.ts';
import { examineAhead } from './store/examine-ahead.ts';
import { findIgnored } from './store/find-ignored.ts';
import { markUnretryable } from './store/mark-unretryable.ts';
import { withNamedJobs } from './store/named-jobs.ts';
import { lockReplaced } from './store/replace-jobs.ts';
import { reusedKey } from './store/store-items.ts';
import { readKnownKeys } from './store/take-keys.ts';
import { checkCallback, findReplay, type SubmitDependencies } from './submit-batch.ts';

export interface DryRun {
  /** On the database's clock. */
  readonly at: Date;
  readonly correlationId: string | null;
  /** `jobId` is null if the batch itself would create the job. */
  readonly items: readonly ItemVerdict[];
  readonly eta: Eta | null;
  readonly packing: Awaited<ReturnType<typeof countPackedCalls>>;
}

/**
 * Throws a ProblemError `idempotency_key_reused` if the request key is known with another body, as a submission would. If the
 * key is known with the same body, it returns the current verdicts of the items, not the first response.
 */
export async function dryRunBatch(
  deps: SubmitDependencies,
  tenant: string,
  { correlationId, callback, items }: Submission,
  requestKey: RequestKey | null,
): Promise<DryRun> {
  const { database } = deps;
  await checkCallback(deps, callback);
  if (requestKey !== null) await findReplay(database, tenant, requestKey);
  const examined = await withEarlierKeys(database, tenant, await examineAhead(database, tenant, items));
  const { checked, groups } = await withLaneGroups(database, async (client) => {
    const indexes = [...examined.keys()];
    const found = await checkItems(client, tenant, examined, indexes);
    return { groups: found.groups, checked: (await lockReplaced(client, tenant, found.items, indexes)).items };
  });
  const keyed = checked.map(({ job, issues }) =>
    job === null ? null : { key: job.key, fingerprint: job.fingerprint, acceptable: issues.length === 0 },
  );
  const keys = [...new Set(keyed.flatMap((item) => (item === null ? [] : [item.key])))];
  const known = await readKnownKeys(
    database,
    tenant,
    keys.map((key) => [key, null]),
  );
  const nowUs = await readClock(database);
  const decided = await withNamedJobs(database, tenant, checked, keyVerdicts(keyed, known));
  const ignored = await findIgnored(database, checked, decided);
  const scheduledOf = ({ job }: SubmittedItem) => job!.runAt !== null && Date.parse(job!.runAt) * 1_000 > nowUs;
  const verdicts = decided.map((each, index): ItemVerdict => {
    const { key, keySource, issues } = checked[index]!;
    const { verdict } = each;
    const base = { index, key, keySource, verdict, jobId: null, jobState: null, ignored: null, issues: [] };
    if (verdict === 'rejected') return { ...base, issues };
    const first = 'first' in each ? each.first : index;
    const known = 'known' in each ? each.known : null;
    const jobId = known?.jobId ?? null;
    if (verdict === 'conflict') return { ...base, jobId, issues: [reusedKey(index)] };
    const jobState = known === null ? (scheduledOf(checked[first]!) ? 'scheduled' : 'ready') : known.jobState;
    return { ...base, jobId, jobState, ignored: ignored.get(index) ?? null };
  });
  const planned = {
    jobs: verdicts.flatMap(({ verdict }, index) => (verdict === 'accepted' ? [checked[index]!.job!] : [])),
    groups: new Map([...new Set(groups)].flatMap((group) => (group === undefined ? [] : [[groupName(group), group]]))),
  };
  return {
    at: new Date(Math.floor(nowUs / 1_000)),
    correlationId,
    items: await markUnretryable(database, verdicts),
    eta: await etaOf(),
    packing: await countPackedCalls(planned),
  };

  async function etaOf(): Promise<Eta | null> {
    const behind = verdicts.filter(({ verdict, jobState }) => counts(verdict) && jobState !== null);
    const unfinished = behind.filter(({ jobState }) => !isEnded(jobState!));
    // A held job has not ended, and a person decides when it does.
    if (unfinished.length === 0 || unfinished.some(({ jobState }) => jobState === 'held')) return null;
    return estimateSubmission(database, {
      tenant,
      ...planned,
      jobIds: [...new Set(unfinished.flatMap(({ jobId }) => jobId ?? []))],
      nowUs,
    });
  }
}

function counts(verdict: Verdict): boolean {
  return verdict === 'accepted' || verdict === 'duplicate';
}
