/** More failures than the overview reads. They belong to a tenant and an upstream of their own, and ended a day ago. */
import type { useIntake } from './intake.ts';

type Intake = Awaited<ReturnType<typeof useIntake>>;

export async function addBacklog(intake: Intake, kind: 'dismissed' | 'open'): Promise<void> {
  const post = async (url: string, payload: object) =>
    (await intake.app.app.inject({ method: 'POST', url, payload, headers: { 'sluice-tenant': 'archive' } })).json();
  await intake.putUpstream('archive', { tenants: ['archive'], base_url: 'https://archive.example.test' });
  await intake.putQueue('archive', {});
  const defaults = { upstream: 'archive', queue: 'archive', method: 'POST', path: '/orders', body: {} };
  for (const length of [1_000, 1]) {
    const items = Array.from({ length }, (_, nth) => ({ idempotency_key: `${nth} of ${length}` }));
    const { batch_id } = await post('/v1/batches', { defaults, items });
    await post(`/v1/batches/${batch_id}/cancel`, {});
  }
  await intake.database.query(
    `update sluice.done_jobs d
        set state = 'failed', reason = 'rejected_by_upstream', status = 422, ended_at = d.ended_at - interval '1 day',
            dismissed_at = case when $1 then d.ended_at end
       from sluice.jobs j where j.id = d.job_id and j.tenant = 'archive'`,
    [kind === 'dismissed'],
  );
}
