/**
 * Gives the problems `failed` and `held` the step that src/features/advice has chosen for their dead letters. It reads them once
 * for each snapshot and tenant. If that is too expensive or fails, the `fix` itself selects the jobs that are safe to retry.
 */
import { mayFollowEffect } from '../../engine/decisions/outcome/redirect.ts';
import { type Groups, groupFailures } from '../failures/failures.ts';
import { problem } from './problem-of.ts';
import { seeGroups } from './problems.ts';
import type { ProblemDependencies } from './read-problems.ts';
import type { Snapshot } from './read-snapshot.ts';
import type { Problem } from './schemas.ts';

type Causes = Groups['failures'];
type Failure = Snapshot['failures'][number];

/** These bound the work for one snapshot. The groups of each tenant cost a read of all dead letters. */
const maxRead = 20_000;
const maxTenants = 20;
/** The overview must also answer if a lock blocks this read. */
const maxWaitMs = 5_000;

export class NextSteps {
  readonly #deps: ProblemDependencies;
  readonly #byTenant = new Map<string, Promise<Causes | undefined>>();
  #version = '';
  #reading: Promise<unknown> = Promise.resolve();

  constructor(deps: ProblemDependencies) {
    this.#deps = deps;
  }

  /** @param reader the tenant of the request */
  addTo(problems: readonly Problem[], snapshot: Snapshot, reader: string): Promise<Problem[]> {
    const advised = problems.map(async (each) => {
      if (!each.advice.endsWith(seeGroups)) return each;
      const failure = snapshot.failures.find(({ job_id }) => job_id === each.job_id);
      const causes = ((await this.#causesOf(each.tenant!, snapshot)) ?? []).filter(
        ({ state, upstream, isOvertaken }) => state === each.kind && upstream === each.upstream && !isOvertaken,
      );
      const withStep = addStep(each, causes, failure);
      if (each.tenant === reader) return withStep;
      return { ...withStep, advice: `Requests need the header "Sluice-Tenant: ${each.tenant}". ${withStep.advice}` };
    });
    return Promise.all(advised);
  }

  #causesOf(tenant: string, { takenAt, jobs, failures }: Snapshot): Promise<Causes | undefined> | undefined {
    const version = JSON.stringify([takenAt, jobs, failures]);
    if (version !== this.#version) this.#byTenant.clear();
    this.#version = version;
    const tenants = this.#byTenant.size + 1;
    if (!this.#byTenant.has(tenant) && tenants <= maxTenants && tenants * (jobs.failed + jobs.held) <= maxRead) {
      // One read at a time, so that a slow database costs one connection.
      const read = this.#reading
        .then(() => (version === this.#version ? groupFailures(this.#deps, tenant, null) : undefined))
        .then((groups) => groups?.failures)
        .catch(() => undefined);
      this.#reading = read;
      this.#byTenant.set(tenant, this.#deps.snapshots.within(maxWaitMs, read));
    }
    return this.#byTenant.get(tenant);
  }
}

/** A problem can cover several causes, whose messages differ. A search comes before the other steps. */
function addStep(found: Problem, ofUpstream: Causes, failure: Failure | undefined): Problem {
  // The same jobs as the filter of the fix selects.
  const causes = ofUpstream.filter(
    ({ reason, status }) => reason === (failure?.reason ?? reason) && status === (failure?.status ?? status),
  );
  const first = causes.find(({ advice }) => advice.step.is === 'search') ?? causes[0];
  if (first === undefined) {
    if (failure === undefined || mayFollowEffect(failure.status ?? 0)) return found;
    const advice = `Correct the cause, then retry them. The retry leaves out the jobs for which it is unsafe. ${found.advice}`;
    return withRetry({ ...found, advice }, failure, { safe_to_retry: true });
  }
  const which = causes.length > 1 ? `This is one of ${causes.length} causes in /admin/dead-letter/groups. ` : '';
  const advice = found.advice.slice(0, -seeGroups.length) + which + first.advice.text;
  const advised = { ...found, advice, step: first.advice.step.is };
  // The retry of one cause would overtake a failure of another cause in the same ordering key.
  const hasAllCauses = causes.length === ofUpstream.length;
  const canRetryAll = causes.every(
    ({ head, advice: { step } }) =>
      (head === null || hasAllCauses) && (step.is === 'retry' || (step.is === 'correct' && !step.freshKey)),
  );
  if (failure === undefined || !canRetryAll) return { ...advised, cure: found.cure && { ...found.cure, advice } };
  return withRetry(advised, failure, {
    ...(causes.every(({ inDoubt }) => inDoubt === 0) && { in_doubt: false }),
    // The job ahead may be held, or have another upstream.
    ...(causes.some(({ advice }) => advice.stepJobId !== undefined) && { safe_to_retry: true }),
  });
}

function withRetry(
  { cure: _, ...fields }: Problem,
  { tenant, upstream, reason, status }: Failure,
  only: object,
): Problem {
  const filter = { state: 'failed', upstream, reason: reason ?? undefined, status: status ?? undefined, ...only };
  const request = { method: 'POST', path: '/admin/dead-letter/redrive', headers: { 'Sluice-Tenant': tenant } } as const;
  return problem({ ...fields, fix: { label: 'Retry failed jobs', ...request, body: { filter } } });
}
