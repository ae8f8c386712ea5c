/** `POST /admin/upstreams/{name}/resume`: what it ends, what it leaves, and how many calls follow at once. */
import t, { type Test } from 'tap';
import { throttledFor, workerByHand } from '../../../support/claims.ts';
import { type Item, useIntake } from '../../../support/intake.ts';
import { strictly } from '../../../support/patterns.ts';
import { stopLaneOf } from '../../../support/stops.ts';

const day = 86_400_000;

async function setup(t: Test) {
  const intake = await useIntake(t);
  const { claim, settle } = await workerByHand(intake.database);
  const post = (path: string, payload: object = {}) => intake.request('POST', path, payload);
  return {
    ...intake,
    claim,
    post,
    settle,
    resume: (name: string, payload?: object) => post(`/admin/upstreams/${name}/resume`, payload),
  };
}

const items = (key: string, count: number, more: Item = {}): Item[] =>
  Array.from({ length: count }, (_, i) => ({ idempotency_key: `${key}${i}`, ...more }));

t.test('it ends a cooldown: one call is made at once, and each answer lets more follow', async (t) => {
  const { submit, claim, settle, resume } = await setup(t);
  await submit(items('k', 9));
  await settle(await claim(1), throttledFor(day));
  t.same(await claim(9), []);
  t.match(
    await resume('api'),
    strictly({ status: 200, body: { name: 'api', cooldowns: [{ state: 'probing', status: 429 }] } }),
  );
  const probe = await claim(9);
  t.equal(probe.length, 1);
  t.same(await claim(9), [], 'none beside it');
  await settle(probe);
  const next = await claim(9);
  t.equal(next.length, 2);
  await settle(next, throttledFor(day));
  t.same(await claim(9), [], 'a throttle closes it again');
});

t.test('with a partition key, only that partition goes on, and a pause stays', async (t) => {
  const { submit, putLimit, claim, settle, resume, post } = await setup(t);
  await putLimit('each', { limit: 100, per: 1, by_partition: true, upstreams: ['api'] });
  await submit([...items('a', 3, { partition_key: 'a' }), ...items('b', 3, { partition_key: 'b' })]);
  await settle(await claim(6), throttledFor(day));
  t.same(await claim(9), []);
  await resume('api', { partition_key: 'a' });
  t.match(await claim(9), strictly([{ partitionKey: 'a' }]));
  await post('/admin/upstreams/api/pause');
  t.match(await resume('api', { partition_key: 'b' }), strictly({ body: { paused: true } }));
  t.same(await claim(9), []);
  t.match(await resume('api'), strictly({ body: { paused: false } }));
  t.same((await claim(9)).map(({ partitionKey }) => partitionKey).sort(), ['a', 'b']);
});

t.test('a limit that shares the cooldown opens too, unless an operator has closed it', async (t) => {
  const { submit, putUpstream, putLimit, claim, settle, resume, post } = await setup(t);
  await putUpstream('mail');
  await putLimit('both', { limit: 100, per: 1, shares_cooldown: true, upstreams: ['api', 'mail'] });
  await submit([...items('k', 3), ...items('m', 3, { upstream: 'mail' })]);
  const first = await claim(6);
  await settle(
    first.filter(({ upstream }) => upstream === 'api'),
    throttledFor(day),
  );
  await settle(
    first.filter(({ upstream }) => upstream === 'mail'),
    { next: { kind: 'ready' }, outcome: null, charge: 'none', permitUnused: true },
  );
  t.same(await claim(9), [], 'both are closed');
  await resume('api');
  const probe = await claim(9);
  t.equal(probe.length, 1);
  await settle(probe);
  await post('/admin/rate-windows/both/cooldown', { seconds: 3_600 });
  await resume('api');
  t.same(await claim(9), []);
});

t.test('it ends stops, with one call for each partition; others of the upstream go on as before', async (t) => {
  const { database, submit, claim, settle, resume } = await setup(t);
  const verdicts = await submit([
    ...items('a', 3, { partition_key: 'a' }),
    ...items('b', 3, { partition_key: 'b' }),
    ...items('c', 3, { partition_key: 'c' }),
  ]);
  for (const place of [0, 3]) await stopLaneOf(database, { jobId: verdicts[place]!.job_id! });
  await settle(await claim(1));
  t.match(await resume('api'), strictly({ status: 200 }));
  t.same((await claim(9)).map(({ partitionKey }) => partitionKey).sort(), ['a', 'b', 'c', 'c']);
  t.same(await database.query('select distinct state from sluice.stops'), [{ state: 'resumed' }]);
});

t.test('after a pause alone all go on at once; an unknown upstream is a 404', async (t) => {
  const { submit, claim, resume, post } = await setup(t);
  await submit(items('k', 4));
  await post('/admin/upstreams/api/pause');
  t.same(await claim(9), []);
  t.match(await resume('api'), strictly({ status: 200, body: { paused: false, cooldowns: [] } }));
  t.equal((await claim(9)).length, 4);
  t.match(await resume('nope'), strictly({ status: 404, body: { code: 'not_found' } }));
  t.match(await resume('nope', { partition_key: 'a' }), strictly({ status: 404 }));
  t.match(await resume('api', { partition: 'a' }), strictly({ status: 400 }));
});

t.test('the resume of a paused upstream leaves its cooldown, and a second resume ends that', async (t) => {
  const { submit, claim, settle, resume, post } = await setup(t);
  await submit(items('k', 3));
  await settle(await claim(1), throttledFor(600_000));
  await post('/admin/upstreams/api/pause');
  const { body } = await resume('api');
  t.match(body, strictly({ paused: false, cooldowns: [{ state: 'cooling' }] }));
  t.match(body.warnings?.[0], /for [56]\d\d s more.*resume again/);
  t.same(await claim(9), []);
  t.equal((await resume('api')).body.warnings, undefined);
  t.equal((await claim(9)).length, 1);
});

t.test('the resume of a paused upstream leaves a cooldown that a limit shares', async (t) => {
  const { submit, putUpstream, putLimit, claim, settle, resume, post } = await setup(t);
  await putUpstream('mail');
  await putLimit('both', { limit: 100, per: 1, shares_cooldown: true, upstreams: ['api', 'mail'] });
  await submit(items('m', 1, { upstream: 'mail' }));
  await settle(await claim(1), throttledFor(600_000));
  await submit(items('k', 1));
  await post('/admin/upstreams/api/pause');
  t.match((await resume('api')).body.warnings?.[0], /s more/);
  t.same(await claim(9), []);
});

t.test('the resume of a paused upstream ends its stops and its outage', async (t) => {
  const { database, submit, claim, settle, resume, post } = await setup(t);
  const [first] = await submit(items('k', 3));
  await settle(await claim(1), throttledFor(day));
  await database.query(`update sluice.targets set reason = 'outage', outage_since = at`);
  await stopLaneOf(database, first.job_id);
  await post('/admin/upstreams/api/pause');
  t.equal((await resume('api')).body.warnings, undefined);
  t.equal((await claim(9)).length, 1);
});

t.test('the resume of a paused upstream leaves the wait that its token endpoint has asked for', async (t) => {
  const { database, resume, post } = await setup(t);
  await database.query(`insert into sluice.accounts (upstream, partition_key) values ('api', '')`);
  await database.query(
    `insert into sluice.tokens (upstream, partition_key, credentials_version, retry_at, status, error, error_code)
     values ('api', '', 1, now() + interval '1 hour', 429, 'too many', 'throttled')`,
  );
  const waits = async () => (await database.query('select 1 from sluice.tokens where retry_at is not null')).length;
  await post('/admin/upstreams/api/pause');
  t.match((await resume('api')).body.warnings?.[0], /s more/);
  t.equal(await waits(), 1);
  await resume('api');
  t.equal(await waits(), 0);
});
