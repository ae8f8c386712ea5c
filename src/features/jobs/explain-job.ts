/** Explains why a job has not run. Reads the job, its windows, cooldowns and definitions for `src/features/jobs/explain.ts`. */
import { validate as isUuid } from 'uuid';
import { readAccounts } from '../../engine/io/accounts/stored-accounts.ts';
import { type JobDefinitions, readDefinitionsOfJob } from '../../engine/io/definitions/stored-definitions.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { type Advice, adviseOnJob } from '../advice/advise.ts';
import { type Explanation, explainFailing, explainWait, type WaitFacts } from './explain.ts';
import { explainPack } from './explain-pack.ts';
import { type JobDependencies, unknownJob } from './jobs.ts';
import { readWait } from './read-waits.ts';

export interface JobExplanation extends Explanation {
  readonly jobId: string;
  readonly state: JobState;
  readonly failing: string | null;
  readonly advice: Advice | null;
  readonly pack: string | null;
  readonly isCancelledInDoubt: boolean;
  readonly isKeyless: boolean;
}

/** Only reads. Throws a ProblemError `not_found`, also for a job of another tenant. */
export async function explainJob(
  { database }: JobDependencies,
  tenant: string,
  jobId: string,
): Promise<JobExplanation> {
  const read = async (id: string, definitions: JobDefinitions): Promise<WaitFacts | null> => {
    const facts = await readWait(database, { tenant, jobId: id }, definitions);
    if (facts !== null && (facts.state === 'held' || isEnded(facts.state)))
      return { ...facts, advice: await adviseOnJob(database, id) };
    if (facts?.partitionKey == null || !facts.obstacles.some(({ is }) => is === 'stop')) return facts;
    const [account] = await readAccounts(database, facts.upstream, [facts.partitionKey]);
    return { ...facts, writtenBy: account?.writtenBy };
  };
  if (!isUuid(jobId)) throw unknownJob(jobId);
  const definitions = await readDefinitionsOfJob(database, jobId);
  const facts = await read(jobId, definitions);
  if (facts === null) throw unknownJob(jobId);
  const aheadId = facts.blocker?.jobId;
  const ahead = aheadId === undefined ? null : await read(aheadId, await readDefinitionsOfJob(database, aheadId));
  // If the blocker has moved on between the two reads, its waits say nothing about this job.
  const waitingOn = ahead && ahead.state === facts.blocker?.state ? explainWait(ahead).waitingOn : [];
  const blocker = facts.blocker && { ...facts.blocker, waitingOn };
  const { state, reason } = facts;
  const pack = explainPack(state, reason, facts.pack);
  const isCancelledInDoubt = state === 'cancelled' && facts.doubt?.isRetryUnsafe === true;
  return {
    // Only the wait for a blocker has an advice in its text. The job's own advice is a member.
    ...explainWait({ ...facts, blocker, advice: null }),
    jobId,
    state,
    failing: explainFailing(facts),
    pack,
    advice: facts.advice ?? null,
    isCancelledInDoubt,
    isKeyless: definitions.upstream?.idempotency_header === null,
  };
}
