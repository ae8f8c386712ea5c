/**
 * Gives the problems `failed`, `held` and `suspect_successes` the step that src/features/advice has chosen. It reads it once
 * for each snapshot and tenant. That may be stale, so the `fix` itself selects the jobs that are safe to retry.
 * If the read is too expensive or fails, an unread failure could come first in an order. The problem then leads to the groups.
 */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { holdsBeforeCall } from '../../system/job-values.ts';
import { catalogue } from '../advice/catalogue.ts';
import type { Problem } from '../advice/problem.ts';
import { say, type Words } from '../advice/say.ts';
import type { Snapshot } from '../advice/snapshot.ts';
import { titleOfJobs } from '../advice/titles.ts';
import { type Groups, groupFailures } from '../failures/failures.ts';
import { maxGroups } from '../failures/max-groups.ts';
import type { ProblemDependencies } from './read-problems.ts';

type Failure = Snapshot['failures'][number];

/** These bound the work for one snapshot. The groups of each tenant cost a read of all dead letters. */
const maxRead = 1_000;
const maxTenants = 20;
/** Dismissed jobs do not count towards `maxRead`, but each read has to skip them. */
const maxSkipped = 10_000;
/** The overview must also answer if a lock blocks this read. */
const maxWaitMs = 5_000;

export class NextSteps {
  readonly #deps: ProblemDependencies;
  readonly #byTenant = new Map<string, Promise<Groups | undefined>>();
  #version = '';
  #reading: Promise<unknown> = Promise.resolve();

  constructor(deps: ProblemDependencies) {
    this.#deps = deps;
  }

  /** @param snapshot null: the state of the service is not known. @param reader the tenant of the request */
  addTo(problems: readonly Problem[], snapshot: Snapshot | null, reader: string): Promise<Problem[]> {
    const advised = problems.map(async (each) => {
      if (each.is !== 'failed' && each.is !== 'held' && each.is !== 'suspects') return each;
      const failure = snapshot?.failures.find(({ job_id }) => job_id === each.job_id);
      const groups = snapshot ? await this.#causesOf(each.tenant!, snapshot) : undefined;
      const found = each.is === 'suspects' ? addRule(each, groups) : addStep(each, groups, failure);
      const header = each.tenant !== reader && `Requests need the header "Sluice-Tenant: ${each.tenant}".`;
      return { ...(found ?? each), step: say(header, found?.step ?? say(each.step, catalogue[each.is].step)) };
    });
    return Promise.all(advised);
  }

  #causesOf(tenant: string, { takenAt, jobs, failures }: Snapshot): Promise<Groups | undefined> | undefined {
    const version = JSON.stringify([takenAt, jobs, failures]);
    if (version !== this.#version) this.#byTenant.clear();
    this.#version = version;
    const tenants = this.#byTenant.size + 1;
    if (!this.#byTenant.has(tenant) && tenants <= maxTenants && tenants * jobs.held <= maxRead) {
      // One read at a time, so that a slow database costs one connection.
      const read = this.#reading
        .then(() => (version === this.#version ? this.#read(tenant, jobs, maxRead / tenants) : undefined))
        .catch(() => undefined);
      this.#reading = read;
      this.#byTenant.set(tenant, this.#deps.snapshots.within(maxWaitMs, read));
    }
    return this.#byTenant.get(tenant);
  }

  async #read(tenant: string, { failed, held }: Snapshot['jobs'], maxJobs: number): Promise<Groups> {
    const isWorthCounting = failed + held > maxJobs && failed <= maxSkipped;
    const counted = isWorthCounting ? await countFailed(this.#deps.database) : failed;
    const onlyHeld = counted + held > maxJobs;
    const groups = await groupFailures(this.#deps, tenant, null, onlyHeld);
    // The earlier failures of an ordering key are always found, but only the nearest ones of a FIFO lane.
    const isUnsure =
      groups.failures.length >= maxGroups || (onlyHeld && groups.failures.some(({ hasFifo }) => hasFifo));
    return isUnsure ? { ...groups, failures: [] } : groups;
  }
}

function addRule(found: Problem, groups: Groups | undefined): Problem | undefined {
  const ofUpstream = groups?.suspects.filter(({ upstream }) => upstream === found.upstream) ?? [];
  const group = ofUpstream.length === 1 ? ofUpstream[0] : ofUpstream.find(({ job_id }) => job_id === found.job_id);
  return group && withAdvice(found, group.advice);
}

/** A problem can cover several causes, whose messages differ. A search comes before the other steps. */
function addStep(found: Problem, groups: Groups | undefined, failure: Failure | undefined): Problem | undefined {
  const ofUpstream = (groups?.failures ?? []).filter(
    ({ state, upstream, isOvertaken }) => state === found.is && upstream === found.upstream && !isOvertaken,
  );
  // The same jobs as the filter of the fix selects.
  const causes = ofUpstream.filter(
    ({ reason, status }) => reason === (failure?.reason ?? reason) && status === (failure?.status ?? status),
  );
  const withStep = (name: string) => causes.find(({ advice }) => advice.step.is === name);
  const first =
    withStep('look_only') ?? withStep('search') ?? causes.find(({ passed }) => passed !== null) ?? causes[0];
  if (first === undefined) return undefined;
  const which = causes.length > 1 && `This is one of ${causes.length} causes in /admin/dead-letter/groups.`;
  // The title of held jobs has no cause, because its count covers all causes.
  const hold = causes.find(({ state, reason }) => state === 'held' && holdsBeforeCall.includes(reason ?? ''))?.reason;
  const title = hold ? `${found.title} ${which ? 'One' : 'The'} cause: ${hold.replaceAll('_', ' ')}.` : found.title;
  const advised = {
    ...withAdvice(found, say(`${titleOfJobs(first.jobs, first)}.`, which, first.advice)),
    title,
    stepName: first.advice.step.is,
  };
  // The retry of one cause would overtake a failure of another cause in the same order.
  const hasAllCauses = causes.length === ofUpstream.length;
  const canRetryAll = causes.every(
    ({ head, advice: { step } }) =>
      (head === null || hasAllCauses) && (step.is === 'retry' || (step.is === 'correct' && !step.freshKey)),
  );
  if (failure === undefined || !canRetryAll) return advised;
  return withRetry(advised, failure, causes.every(({ inDoubt }) => inDoubt === 0) ? { in_doubt: false } : {});
}

/** The failed jobs of all tenants that are not dismissed. The snapshot's count includes dismissed jobs. */
async function countFailed(database: Database): Promise<number> {
  const text = `select count(*)::int as jobs from ${fn}.failures() where state = 'failed'`;
  return (await database.query<{ jobs: number }>(text))[0]!.jobs;
}

function withAdvice(found: Problem, step: Words): Problem {
  const headers = { 'Sluice-Tenant': found.tenant! };
  const ofTenant = { ...step, requests: step.requests.map((request) => ({ ...request, headers })) };
  return { ...found, step: say(found.step, ofTenant) };
}

function withRetry(found: Problem, { tenant, upstream, reason, status }: Failure, only: object): Problem {
  const cause = { upstream, reason: reason ?? undefined, status: status ?? undefined };
  const filter = { state: 'failed', ...cause, ...only, safe_to_retry: true };
  const request = { method: 'POST', path: '/admin/dead-letter/redrive', headers: { 'Sluice-Tenant': tenant } } as const;
  return { ...found, fix: { label: 'Retry failed jobs', ...request, body: { filter } } };
}
