/**
 * Applies the present rules of upstreams to the stored responses of jobs, in steps. No call is made.
 *
 * Invariants:
 * - No lock is held while responses are judged. A job that has changed since it was read stays as it is.
 * - A job that becomes held owns its key and has a lane, like a job that is retried. Otherwise it stays as it is.
 */

import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';
import { inDecision } from '../../engine/io/jobs/person-decision.ts';
import type { SettingsByUpstream } from '../../engine/model/definitions/run-settings.ts';
import { codeOf } from '../../system/error-code.ts';
import { asAscii, storableJson, untranslatableCharacter } from '../../system/storable-text.ts';
import { requireBatch } from '../batches/get-batch.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import type { JudgedState, Verdict } from '../judgement/judge-answer.ts';
import { judgeResponses } from '../judgement/judge-responses.ts';
import { lanesToReturnTo, type ReturningJob } from './retry-jobs.ts';

/** How many jobs have changed to each state. `unclear`: how many responses are not stored well enough to be judged. */
export type Judged = Record<JudgedState | 'unclear', number>;

const nothingJudged: Readonly<Judged> = { succeeded: 0, failed: 0, held: 0, unclear: 0 };

export interface JudgeRequest {
  readonly tenant: string;
  /** Only counts. */
  readonly dryRun: boolean;
  readonly runSettings?: SettingsByUpstream;
}

/** The number of jobs in one transaction. */
const stepSize = 200;

/** Throws a ProblemError `not_found`. */
export async function judgeBatch(deps: JobDependencies, batchId: string, request: JudgeRequest): Promise<Judged> {
  const { database } = deps;
  const { total } = (await requireBatch(database, request.tenant, batchId)).counts;
  async function* jobIds() {
    for (let from = 0; from < total; from += stepSize) {
      yield await selectValue<string[]>(database, `to_json(${fn}.jobs_of_items($1, $2, $3))`, [
        batchId,
        from,
        from + stepSize,
      ]);
    }
  }
  return judgeJobs(deps, jobIds(), request);
}

/** @param groups a job is in a group at most once */
export async function judgeJobs(
  { database, notifyWorkers }: JobDependencies,
  groups: AsyncIterable<readonly string[]>,
  request: JudgeRequest,
): Promise<Judged> {
  const judged = { ...nothingJudged };
  const settingsOf = (upstream: string) => request.runSettings?.get(upstream);
  for await (const group of groups) {
    for (let at = 0; at < group.length; at += stepSize) {
      const results = await judgeResponses(database, request.tenant, group.slice(at, at + stepSize), settingsOf);
      const verdicts = results.filter((each) => typeof each === 'object');
      const stored =
        request.dryRun || verdicts.length === 0 ? verdicts : await storeInAnyEncoding(database, request, verdicts);
      judged.unclear += results.filter((each) => each === 'unclear').length;
      for (const { from, to } of stored) judged[to] += Number(from !== to);
      // A FIFO lane may have waited for a held job.
      if (stored.some(({ from }) => from === 'held')) notifyWorkers?.();
    }
  }
  return judged;
}

/** The encoding of the database may lack a character of a message. */
function storeInAnyEncoding(
  database: Database,
  request: JudgeRequest,
  verdicts: readonly Verdict[],
): Promise<Verdict[]> {
  return store(database, request, verdicts).catch((error: unknown) => {
    if (codeOf(error) !== untranslatableCharacter) throw error;
    return store(database, request, JSON.parse(asAscii(storableJson(verdicts))) as Verdict[]);
  });
}

/** Returns the verdicts that were stored. */
function store(database: Database, { tenant }: JudgeRequest, verdicts: readonly Verdict[]): Promise<Verdict[]> {
  const byJob = new Map(verdicts.map((verdict) => [verdict.jobId, verdict]));
  return inDecision(database, async (client) => {
    const locked = await client.query<ReturningJob>(`select * from ${fn}.lock_judged($1)`, [storableJson(verdicts)]);
    const toHold = locked.filter(({ id }) => byJob.get(id)!.to === 'held');
    const lanes = await lanesToReturnTo(client, tenant, toHold, new Map());
    const going = locked
      .map(({ id }) => ({ ...byJob.get(id)!, laneId: lanes.get(id) }))
      .filter(({ to, laneId }) => to !== 'held' || laneId !== undefined);
    await client.query(`select ${fn}.store_judged($1)`, [storableJson(going)]);
    return going;
  });
}
