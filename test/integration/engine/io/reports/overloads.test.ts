/** All views name the limit on the calls in flight at an API that becomes slow, and none takes it for trouble. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import type { Obstacle } from '../../../../../src/engine/decisions/reports/obstacle.ts';
import { readLaneObstacles } from '../../../../../src/engine/io/reports/read-obstacles.ts';
import { getBatch } from '../../../../../src/features/batches/get-batch.ts';
import { takeSnapshot } from '../../../../../src/features/overview/read-snapshot.ts';
import { createTestApp } from '../../../../support/app.ts';
import { useClaims } from '../../../../support/claims.ts';
import { findProblems } from '../../../../support/overview-problems.ts';

const sentence = (subject: string, calls = 4) =>
  `Calls to ${subject} are limited to ${calls} at a time, because the API becomes slow with more (a call takes about 7.5 s).`;

async function setup(t: Test, limit: object = {}) {
  const store = await useClaims(t);
  const { database } = store;
  const { app } = await createTestApp(t, database);
  const get = async (url: string) => (await app.inject({ url })).json();
  await store.putUpstream('api');
  await store.putLimit('quota', { limit: 1000, per: 60, upstreams: ['api'], ...limit });
  const submit = async (partition_key?: string): Promise<string> => {
    const items = Array.from({ length: 80 }, (_, n) => ({ idempotency_key: `${partition_key}-${n}` }));
    const payload = { defaults: { upstream: 'api', path: '/', partition_key }, items };
    return (await app.inject({ method: 'POST', url: '/v1/batches', payload })).json().batch_id;
  };
  const overload = ({ calls = 4 as number | null, scope = '', lasts = '10 minutes' } = {}) =>
    database.query(
      `insert into sluice.targets (kind, name, partition_key, overload_in_flight, overload_until, overload_memory)
       values ('upstream', 'api', $1, $2, now() + $3::interval, '{"callMs": 7480.4}')
       on conflict (name, partition_key, kind) do update
         set overload_in_flight = $2, overload_until = excluded.overload_until, overload_memory = excluded.overload_memory`,
      [scope, calls, lasts],
    );
  const explainLast = async () => {
    const [job] = await database.query<{ job_id: string }>('select job_id from sluice.ready_jobs order by seq desc');
    return get(`/v1/jobs/${job!.job_id}/explain`);
  };
  const poll = (id: string) => getBatch({ database }, 'default', id);
  const problems = async () => {
    const snapshot = await takeSnapshot(database);
    return findProblems(snapshot, snapshot.takenAt);
  };
  return { ...store, app, get, submit, overload, explainLast, poll, problems };
}

t.test('the poll, explain and the upstream show the limit in one sentence, and keep their states', async (t) => {
  const s = await setup(t);
  const id = await s.submit();
  await s.overload();
  await s.claim(4);

  const batch = await s.get(`/v1/batches/${id}`);
  t.strictSame(batch.condition, { state: 'processing', cause: sentence('api'), until: null });
  t.notOk(batch.advice);
  t.equal(batch.eta.limited_by, 'api');
  // 76 calls of 7.48 s, four at a time.
  t.equal(Math.round((Date.parse(batch.eta.at) - (await s.clockUs()) / 1000) / 20_000), 7);
  t.strictSame(
    (await s.explainLast()).waiting_on.map(({ kind, detail }: Record<string, string>) => [kind, detail]),
    [['pace', sentence('api')]],
  );
  t.strictSame(await s.problems(), []);

  const upstream = await s.get('/admin/upstreams/api');
  t.strictSame(upstream.condition, { state: 'open', cause: sentence('api'), until: null });
  t.strictSame(upstream.overloads, [{ partition_key: null, max_in_flight: 4, call_ms: 7480 }]);
  t.strictSame(upstream.paces, []);
  const put = await s.app.inject({ method: 'PUT', url: '/admin/upstreams/api', payload: upstream });
  t.equal(put.statusCode, 200, 'a PUT accepts what the GET returned');
});

t.test('the cause calls the API slow only after the search has ended', async (t) => {
  const s = await setup(t);
  const id = await s.submit();
  await s.overload();
  const causeWhile = async (is: string) => {
    await s.database.query('update sluice.targets set overload_memory = overload_memory || $1', [{ state: { is } }]);
    return (await s.poll(id)).condition.cause;
  };
  const testing =
    'Calls to api are limited to 4 at a time, while Sluice tests how many the API can handle (a call takes about 7.5 s).';
  for (const is of ['draining', 'searching']) t.equal(await causeWhile(is), testing);
  t.equal(await causeWhile('holding'), sentence('api'));
});

t.test('a row without a limit, an expired limit and "pace": "off" show nothing', async (t) => {
  const s = await setup(t);
  const id = await s.submit();
  const shown = async () => [(await s.poll(id)).condition.cause, (await s.get('/admin/upstreams/api')).overloads];
  await s.overload({ calls: null });
  t.strictSame(await shown(), [null, []]);
  await s.overload({ lasts: '-1 second' });
  t.strictSame(await shown(), [null, []]);
  await s.overload();
  await s.putUpstream('api', { pace: 'off' });
  t.strictSame(await shown(), [null, []]);
});

t.test("an account's limit is shown for that account only", async (t) => {
  const s = await setup(t, { by_partition: true });
  const [slow, quick] = [await s.submit('slow'), await s.submit('quick')];
  await s.overload({ scope: 'slow' });
  t.equal((await s.poll(slow)).condition.cause, sentence('api for slow'));
  t.equal((await s.get(`/v1/batches/${slow}`)).eta.limited_by, 'api');
  t.equal((await s.poll(quick)).condition.cause, null);
  t.not((await s.get(`/v1/batches/${quick}`)).eta.limited_by, 'api');

  await s.overload({ scope: 'slower', calls: 2 });
  const { condition, overloads } = await s.get('/admin/upstreams/api');
  t.equal(condition.cause, sentence('api for the slowest account', 2));
  t.strictSame(overloads, [
    { partition_key: 'slow', max_in_flight: 4, call_ms: 7480 },
    { partition_key: 'slower', max_in_flight: 2, call_ms: 7480 },
  ]);
  t.strictSame(await s.problems(), []);
});

t.test("another tenant's jobs wait for the limit, and live calls do not", async (t) => {
  const s = await setup(t);
  await s.addJobs({ count: 8, tenant: 'acme' });
  await s.overload();
  await s.database.query(`update sluice.targets set ramp = 16, until = now() - interval '1 minute', reason = 'outage'`);
  await s.claim(4);
  const [lane] = await s.database.query<{ id: number }>('select id from sluice.lanes');
  const { obstacles } = await readLaneObstacles(s.database, [lane!.id]);
  t.equal(obstacles.find((each) => each.is === 'probing')?.room, 12, 'the ramp is not blamed');
  t.ok(obstacles.some(({ is }) => is === 'overload'));

  const [live] = await s.database.query<{ obstacles: Obstacle[] }>(
    `select ${fn}.obstacles(array[${fn}.planned_lane('default', 'api', '', 'acme/live')], 'acme', now()) as obstacles`,
  );
  t.strictSame(
    live!.obstacles.map(({ is }) => is),
    ['probing'],
  );
});

t.test('no view asks for more slots while the limit is in force', async (t) => {
  const s = await setup(t);
  const id = await s.submit();
  await s.settle((await s.claim(2)).jobs, { endedAfterMs: 20_000 });
  await s.claim(32);
  await s.database.query(`update sluice.ready_jobs set eligible_at = now() - interval '1 hour'`);
  for (const table of ['lanes', 'lane_groups'])
    await s.database.query(`update sluice.${table} set opens_at = to_timestamp(0)`);
  const views = async () => [(await s.poll(id)).condition, await s.explainLast(), await s.problems()];
  for (const view of await views()) t.match(JSON.stringify(view), /SLUICE_CONCURRENCY/);

  await s.overload({ calls: 40 });
  for (const view of await views()) t.notMatch(JSON.stringify(view), /SLUICE_CONCURRENCY/);
  t.equal((await s.poll(id)).condition.cause, sentence('api', 40));
});

t.test('jobs that have waited for the limit for an hour are no problem', async (t) => {
  const s = await setup(t);
  await s.submit();
  await s.overload();
  await s.database.query(`update sluice.ready_jobs set eligible_at = now() - interval '1 hour'`);
  t.equal((await s.claimAll(32)).length, 4);
  t.strictSame(await s.problems(), []);
  t.equal((await s.explainLast()).runnable, false);
});
