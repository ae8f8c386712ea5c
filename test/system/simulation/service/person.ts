/** A person who does what Sluice advises, to the letter: the person looks in the API's records only if the advice says so. */
import { refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import type { Service } from './story.ts';

/** The record that the job with this label has written. */
export type FindRecord = (label: string) => object | undefined;

/** Makes one visit. true: the person has left work for another. */
export type Person = (note: (text: string) => void) => Promise<unknown>;

const maxRetries = 4;

/** Reads the overview. */
export async function followAdvice(
  service: Service,
  findRecord: FindRecord,
  note: (text: string) => void,
): Promise<void> {
  const { send, store } = service;
  await refreshSnapshot(store.database, null);
  const { problems } = await send(null, 'GET', '/admin/overview');
  for (const { needs_action, title, advice, fix, kind, tenant } of problems) {
    if (!needs_action) continue;
    note(`${title} ${advice}`);
    if (fix !== null) await send(fix.headers?.['Sluice-Tenant'] ?? null, fix.method, fix.path, fix.body ?? undefined);
    else if (kind === 'held' || kind === 'order_blocked') await decideHeld(service, tenant, advice, findRecord);
  }
}

async function decideHeld({ send }: Service, tenant: string, advice: string, findRecord: FindRecord): Promise<void> {
  for (const { job_id, idempotency_key, label } of (await send(tenant, 'GET', '/v1/jobs?state=held')).items) {
    const body = /API's records/.test(advice) ? findRecord(label) : undefined;
    if (body) await send(tenant, 'PUT', `/v1/receipts/${encodeURIComponent(idempotency_key)}`, { status: 200, body });
    else await send(tenant, 'POST', `/v1/jobs/${job_id}/${/dismiss/i.test(advice) ? 'dismiss' : 'retry'}`, {});
  }
}

/** Reads `explain` for each held job. If a redrive has not helped, the person looks in the records. Retries end with a cancel. */
export function explanationReader(
  { send }: Service,
  findRecord: FindRecord,
  beforeRetry: (advice: string) => Promise<void>,
): Person {
  const redrives = new Set<string>();
  const retries = new Map<string, number>();
  return async (note) => {
    for (const { job_id, idempotency_key, label } of (await send(null, 'GET', '/v1/jobs?state=held')).items) {
      const { state, pack, waiting_on } = await send(null, 'GET', `/v1/jobs/${job_id}/explain`);
      if (state !== 'held') continue;
      const advice = pack ?? waiting_on[0].detail;
      note(`job ${idempotency_key}: ${advice}`);
      const [, path, redrive] = /POST (\S+) with (\{.*\})/.exec(advice) ?? [];
      const body = redrive || /Look in the .*records/.test(advice) ? findRecord(label) : undefined;
      if (redrive && !redrives.has(redrive)) {
        redrives.add(redrive);
        await send(null, 'POST', path!, JSON.parse(redrive));
      } else if (body) await send(null, 'PUT', `/v1/receipts/${idempotency_key}`, { status: 200, body });
      else {
        const count = retries.get(job_id) ?? 0;
        await beforeRetry(advice);
        retries.set(job_id, count + 1);
        await send(null, 'POST', `/v1/jobs/${job_id}/${count < maxRetries ? 'retry' : 'cancel'}`, {});
        if (/one at a time/.test(advice)) return true;
      }
    }
    return false;
  };
}

/** The person has not looked at the API, so this retry is no evidence. */
export async function cancelAndRetry({ send }: Service, tenant: string): Promise<void> {
  for (const { job_id } of (await send(tenant, 'GET', '/v1/jobs?state=scheduled')).items) {
    for (const action of ['cancel', 'retry']) await send(tenant, 'POST', `/v1/jobs/${job_id}/${action}`, {});
  }
}
