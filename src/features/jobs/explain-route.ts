/** The route that says why a job has not run. */

import type { FastifyInstance } from 'fastify';
import { validate as isUuid } from 'uuid';
import type { z } from 'zod';
import { readAccounts } from '../../engine/io/accounts/stored-accounts.ts';
import { type JobDefinitions, readDefinitionsOfJob } from '../../engine/io/definitions/stored-definitions.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { jobParameter } from '../../http/schemas.ts';
import { type Advice, adviseOnJob } from '../advice/advise.ts';
import { showAdvice } from '../advice/say.ts';
import { type Explanation, explainFailing, explainWait, type WaitFacts, withLastTime } from './explain.ts';
import { explainPack } from './explain-pack.ts';
import { explanationSchema } from './explain-schemas.ts';
import { type JobDependencies, unknownJob } from './jobs.ts';
import { readWait } from './read-waits.ts';

interface JobExplanation extends Explanation {
  readonly jobId: string;
  readonly state: JobState;
  readonly failing: string | null;
  readonly advice: Advice | null;
  readonly pack: string | null;
  readonly isCancelledInDoubt: boolean;
  readonly isKeyless: boolean;
}

export function explainRoute(app: FastifyInstance, deps: JobDependencies): void {
  app.get(
    '/v1/jobs/:job_id/explain',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'explainJob',
        summary: 'Explain a job',
        description:
          'Shows what the job waits for, until when, and its position in its lane. Uses the current windows, cooldowns, paces and definitions.',
        tags: ['jobs'],
        params: jobParameter,
        response: { 200: explanationSchema.describe('The current state') },
      },
    },
    async (request) => showExplanation(await explainJob(deps, request.principal.tenant, request.params.job_id)),
  );
}

/**
 * Reads the job, its windows, cooldowns and definitions for `explain.ts`.
 * Only reads. Throws a ProblemError `not_found`, also for a job of another tenant.
 */
async function explainJob({ database }: JobDependencies, tenant: string, jobId: string): Promise<JobExplanation> {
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

function showExplanation({
  jobId,
  state,
  runnable,
  position,
  waitingOn,
  failing,
  pack,
  advice,
  isCancelledInDoubt,
  isKeyless,
}: JobExplanation): z.output<typeof explanationSchema> {
  return {
    job_id: jobId,
    state,
    runnable,
    position,
    failing,
    pack,
    ...(advice && { step: advice.step.is, step_job_id: advice.stepJobId, ...showAdvice(advice) }),
    ...(isCancelledInDoubt && { cancelled_in_doubt: true }),
    ...(isKeyless && advice && { keyless: true }),
    waiting_on: withLastTime(waitingOn).map(({ kind, name, partitionKey, untilUs, detail }) => ({
      kind,
      name,
      partition_key: partitionKey,
      until: untilUs === null ? null : untilText(untilUs),
      detail,
    })),
  };
}

/** The last millisecond that RFC 3339 can write. */
const lastMs = Date.UTC(9999, 11, 31, 23, 59, 59, 999);

/** Rounds up to the millisecond. Returns null after the year 9999, which a long backlog can reach. */
function untilText(us: number): string | null {
  const ms = Math.ceil(us / 1000);
  return ms > lastMs ? null : new Date(ms).toISOString();
}
