/** What people do to the jobs of a scenario, and what they can read afterwards. They know only Sluice's HTTP API. */
import type { Person } from '../../service/person.ts';
import type { Service, StoryAct } from '../../service/story.ts';
import { type Operation, recordOf } from './api.ts';
import type { OperationScenario } from './scenario.ts';

export function actsOf({ send }: Service, { jobs, tenants }: OperationScenario): StoryAct[] {
  return jobs.flatMap(({ atS, shop, act }, job) => {
    if (act === undefined) return [];
    const step = (action: string, laterS: number, state?: string) => ({
      atS: atS + act.afterS + laterS,
      what: `${action} job ${job}`,
      async run() {
        const filter = { metadata: { label: String(job) }, state };
        const { skipped } = await send(tenants[shop]!, 'POST', `/v1/jobs/${action}`, { filter });
        return action === 'erase' && skipped > 0;
      },
    });
    return [step(act.kind, 0), ...(act.kind === 'cancel' ? [step('retry', act.retriesAfterS!, 'cancelled')] : [])];
  });
}

/**
 * Retries a held job without a look at the API if `explain` calls that safe. If that has not helped, and for any other held
 * job, the records decide. The person cancels a job that is held for the third time.
 */
export function personOf({ send }: Service, { tenants }: OperationScenario, operations: readonly Operation[]): Person {
  const visits = new Map<string, number>();
  async function decide(tenant: string, { job_id, idempotency_key, label, reason }, note: (text: string) => void) {
    const { state, waiting_on } = await send(tenant, 'GET', `/v1/jobs/${job_id}/explain`);
    if (state !== 'held') return;
    const visit = (visits.get(job_id) ?? 0) + 1;
    visits.set(job_id, visit);
    const isSafe = /does not repeat the call/.test(waiting_on[0].detail);
    const hasRecord = !(isSafe && visit === 1) && operations.some(({ applied }) => applied.includes(Number(label)));
    const action = visit < 3 ? 'retry' : 'cancel';
    note(`job ${label} is held with ${reason}: ${hasRecord ? 'receipt' : action}`);
    const receipt = { status: 200, body: recordOf(Number(label)) };
    if (hasRecord) await send(tenant, 'PUT', `/v1/receipts/${idempotency_key}`, receipt);
    else await send(tenant, 'POST', `/v1/jobs/${job_id}/${action}`, {});
  }
  return async (note) => {
    for (const tenant of new Set(tenants)) {
      for (const job of (await send(tenant, 'GET', '/v1/jobs?state=held')).items) await decide(tenant, job, note);
    }
  };
}

/** Each job as its tenant sees it, in the order of the scenario. */
export async function readJobs({ send }: Service, { tenants }: OperationScenario) {
  const jobs = [];
  for (const tenant of new Set(tenants)) {
    for (const { job_id, idempotency_key } of (await send(tenant, 'GET', '/v1/jobs')).items)
      jobs[Number(idempotency_key.split('-')[1])] = await send(tenant, 'GET', `/v1/jobs/${job_id}`);
  }
  return jobs;
}
