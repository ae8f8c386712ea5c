/** The upgrade turns the jobs that 0.1.0 has held after a refused call into waiting jobs of stopped lanes. */
import { randomUUID } from 'node:crypto';
import type pg from 'pg';
import t from 'tap';
import { insertRow as insert, storedBy1x, upgradedFrom1x } from '../../support/releases/database-of-1x.ts';

const past = new Date(Date.UTC(2026, 0, 1));
const future = new Date(Date.UTC(2100, 0, 1));

interface Fused {
  readonly status?: number;
  readonly upstream?: object;
  readonly batch?: object;
  readonly stop?: object;
  /** By key. The API has refused the first one. */
  readonly jobs?: Readonly<Record<string, { readonly job?: object; readonly parked?: object }>>;
}

let seq = 0;
/** Stores a batch with its own upstream and lane. */
async function addFused(client: pg.Client, name: string, fused: Fused): Promise<void> {
  await insert(client, 'upstreams', { name, definition: storedBy1x(fused.upstream) });
  const { rows } = await client.query(
    `with g as (insert into sluice.lane_groups (queue, upstream, opens_at, closed_by)
                values ('default', $1, 'infinity', 'rest') returning id)
     insert into sluice.lanes (group_id, tenant, partition_key, opens_at, closed_by)
     select id, 'default', '', 'infinity', 'empty' from g returning id`,
    [name],
  );
  const [lane_id, batch_id] = [rows[0].id, randomUUID()];
  const counts = { total: 1, accepted: 1, duplicate: 0, conflict: 0, rejected: 0 };
  await insert(client, 'batches', { id: batch_id, tenant: 'default', ...counts, ...fused.batch });
  const ids = [];
  for (const [key, { job, parked }] of Object.entries(fused.jobs ?? { [name]: {} })) {
    const id = randomUUID();
    const place = { lane_id, rank: 0, seq: ++seq, cost: 1 };
    const call = { upstream: name, idempotency_key: key, key_source: 'given', method: 'POST', path: '/' };
    await insert(client, 'jobs', { id, tenant: 'default', batch_id, queue: 'default', ...place, ...call, ...job });
    await insert(client, 'parked_jobs', { job_id: id, state: 'held', reason: 'fuse', ...place, ...parked });
    ids.push(id);
  }
  const refusal = { job_id: ids[0], at: past };
  await insert(client, 'blown_fuses', { batch_id, state: 'held', status: fused.status ?? 401, ...refusal });
  if (fused.stop) await insert(client, 'stops', { lane_id, status: 402, ...refusal, ...fused.stop });
}

const upgraded = (t: Parameters<typeof upgradedFrom1x>[0], batches: Record<string, Fused>) =>
  upgradedFrom1x(t, async (client) => {
    for (const [name, fused] of Object.entries(batches)) await addFused(client, name, fused);
  });

t.test('each lane is stopped, with the probe that its refusal has today', async (t) => {
  const database = await upgraded(t, {
    plain: { jobs: { refused: {}, unsent: {} } },
    forbidden: { status: 403, upstream: { fuse: { statuses: [401, 403] } } },
    ruled: { status: 403, upstream: { rules: [{ status: 403, then: 'stop' }], rule_probes: [600] } },
    resumed: { stop: { state: 'resumed' } },
    asking: { stop: { state: 'asking', last_seq: 0 } },
    cancelled: { batch: { cancelled_at: past } },
  });
  const stops = await database.query(
    `select g.upstream, s.state, s.status, s.probe_s, s.probe_at > now() as is_ahead,
            s.last_seq = (select max(r.seq) from sluice.ready_jobs r where r.lane_id = l.id) as covers_all,
            l.closed_by is null and g.closed_by is null and greatest(l.opens_at, g.opens_at) < now() as is_awake
       from sluice.stops s join sluice.lanes l on l.id = s.lane_id join sluice.lane_groups g on g.id = l.group_id
      order by l.id`,
  );
  const stopped = { state: 'stopped', covers_all: true, is_awake: true };
  t.strictSame(stops, [
    { ...stopped, upstream: 'plain', status: 401, probe_s: 60, is_ahead: true },
    { ...stopped, upstream: 'forbidden', status: 403, probe_s: null, is_ahead: null },
    { ...stopped, upstream: 'ruled', status: 403, probe_s: 600, is_ahead: true },
    { ...stopped, upstream: 'resumed', status: 401, probe_s: 60, is_ahead: true },
    { ...stopped, upstream: 'asking', status: 402, probe_s: null, is_ahead: null },
  ]);
});

t.test('a job keeps its times and its doubt, and stays held if a person has given it up', async (t) => {
  const inDoubt = { parked: { calls: 2, outcome_unknown: true, first_sent_at: past } };
  const database = await upgraded(t, {
    api: {
      jobs: {
        refused: { parked: { calls: 1 } },
        expiring: { job: { expires_at: future } },
        later: { job: { run_at: future, expires_at: future } },
        dismissed: { parked: { dismissed_at: past } },
        unknown: { parked: { reason: 'outcome_unknown' } },
      },
    },
    searched: { upstream: { reconcile: { path: '/search/{key}', absent_when: [404] } }, jobs: { doubted: inDoubt } },
    cancelled: { batch: { cancelled_at: past }, jobs: { cancelled: {}, retried: { job: { retried_at: future } } } },
  });
  const jobs = await database.query<object>(
    `select j.idempotency_key, x.state, x.calls, extract(year from x.expires_at at time zone 'UTC')::int, x.asks
       from (select job_id, 'ready' as state, calls, expires_at, outcome_unknown and question_rank = 0 as asks from sluice.ready_jobs
              union all
             select job_id, state, calls, expires_at, false from sluice.parked_jobs) x
       join sluice.jobs j on j.id = x.job_id order by j.seq`,
  );
  t.strictSame(jobs.map(Object.values), [
    ['refused', 'ready', 1, null, false],
    ['expiring', 'ready', 0, 2100, false],
    ['later', 'scheduled', 0, 2100, false],
    ['dismissed', 'held', 0, null, false],
    ['unknown', 'held', 0, null, false],
    // `reconcile` is gone, so the first claim holds this job, as it does the other waiting jobs in doubt.
    ['doubted', 'ready', 2, 1970, true],
    ['cancelled', 'held', 0, null, false],
    ['retried', 'ready', 0, null, false],
  ]);
});
