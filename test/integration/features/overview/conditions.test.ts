/** Every route gives the same condition for an upstream, its limit and a batch that waits for it. */
import t, { type Test } from 'tap';
import { createTestApp } from '../../../support/app.ts';
import { heldUnknown, stoppedLane, throttledFor, useApiClaims } from '../../../support/claims.ts';
import { refused } from '../../../support/ordered-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

const open = { state: 'open', cause: null, until: null };

/** The upstream `api` under the limit `quota`. */
async function setup(t: Test, limit: object = {}) {
  const store = await useApiClaims(t);
  await store.putLimit('quota', { limit: 100, per: 3_600, upstreams: ['api'], ...limit });
  const { app } = await createTestApp(t, store.database);
  const send = async (method: 'GET' | 'POST' | 'PUT', url: string, payload?: object): Promise<Json> => {
    const answer = await app.inject({ method, url, ...(payload && { payload }) });
    if (answer.statusCode >= 300) throw new Error(`${url} answered ${answer.statusCode}: ${answer.body}`);
    return answer.json();
  };
  const get = (url: string) => send('GET', url);
  const overview = async () => {
    await store.database.query('delete from sluice.snapshots');
    return get('/admin/overview');
  };
  /** The one value that all these reads give. */
  const agreed = (what: string, ...rows: Json[]) => {
    for (const row of rows.slice(1)) t.same(row.condition, rows[0].condition, `${what}: ${rows[0].condition.state}`);
    return rows[0].condition;
  };
  const listed = async (id: string) => (await get('/v1/batches')).items.find((each: Json) => each.batch_id === id);
  return {
    ...store,
    send,
    get,
    overview,
    listed,
    async submit(count: number, fields: object = {}, prefix = 'k'): Promise<string> {
      const items = Array.from({ length: count }, (_, n) => ({ idempotency_key: `${prefix}${n}`, ...fields }));
      return (await send('POST', '/v1/batches', { defaults: { upstream: 'api', path: '/' }, items })).batch_id;
    },
    answer: async (count: number, fields: Parameters<typeof store.settle>[1] = {}) =>
      store.settle((await store.claim(count)).jobs, fields),
    upstream: async () =>
      agreed(
        'upstream',
        await get('/admin/upstreams/api'),
        (await get('/admin/upstreams')).items[0],
        ...(await overview()).upstreams,
      ),
    limit: async () =>
      agreed(
        'limit',
        await get('/admin/rate-windows/quota'),
        ...(await get('/admin/rate-windows')).items,
        ...(await overview()).windows,
      ),
    batch: async (id: string) => agreed('batch', await get(`/v1/batches/${id}`), await listed(id)),
  };
}

t.test('an obstacle of an upstream is also the condition of its limit and its batch', async (t) => {
  const s = await setup(t);
  const id = await s.submit(20);
  const everywhere = async (state: string, cause: RegExp) => {
    const condition = await s.upstream();
    t.equal(condition.state, state);
    t.match(condition.cause, strictly(cause));
    t.same([await s.limit(), await s.batch(id)], [condition, condition]);
    return condition;
  };
  t.same([await s.upstream(), await s.limit(), await s.batch(id)], [open, open, { ...open, state: 'processing' }]);

  await s.answer(1, throttledFor(900_000));
  const cooling = await everywhere('cooling', /^api is cooling until .* \(429, Retry-After 900: ok\)\.$/);
  t.equal(cooling.until, (await s.get('/admin/upstreams/api')).cooldowns[0].until);
  t.equal((await s.overview()).problems[0].title, cooling.cause);

  await s.send('POST', '/admin/upstreams/api/pause');
  await everywhere('paused', /^The upstream api is paused\.$/);
  await s.send('POST', '/admin/upstreams/api/resume');
  await everywhere('cooling', /^api is cooling/);
  await s.send('POST', '/admin/upstreams/api/resume');
  await everywhere('probing', /^Calls to api start again step by step/);

  await s.database.query(`update sluice.targets set reason = 'outage'`);
  await everywhere('outage', /^api is down/);

  await s.database.query('delete from sluice.targets');
  for (let i = 0; i < 3; i += 1) await s.answer(1, { ...stoppedLane, excerpt: '{"error":"Invalid API key"}' });
  await everywhere('stopped', /^api refuses all calls \(401.*\)\.$/);
});

t.test('an untrusted certificate is the cause everywhere, before it counts as an outage', async (t) => {
  const s = await setup(t);
  const id = await s.submit(1);
  const next = { kind: 'scheduled', delayMs: 60_000, reason: null } as const;
  await s.answer(1, { next, outcome: 'not_sent', status: null, error: 'DEPTH_ZERO_SELF_SIGNED_CERT' });
  const condition = await s.upstream();
  t.match(condition, strictly({ state: 'outage', cause: /^Sluice cannot connect to api: .*certificate/ }));
  t.same([await s.limit(), await s.batch(id)], [condition, condition]);
});

t.test('an upstream is slowed only while it has calls to make', async (t) => {
  const s = await setup(t);
  const id = await s.submit(1);
  await s.database.query(
    `insert into sluice.targets (kind, name, per_second, pace_since, pace_status, pace_until, memory)
     values ('upstream', 'api', 18, now(), 429, now() + interval '1 hour', '{}')`,
  );
  const slowed = await s.upstream();
  t.match(slowed, strictly({ state: 'slowed', cause: /^Calls to api are slowed to 18 per second/ }));
  t.same([await s.limit(), await s.batch(id)], [slowed, slowed]);
  await s.send('POST', '/admin/upstreams/api/pause');
  t.match((await s.overview()).problems, strictly({ length: 1, 0: { kind: 'paused' } }));
  await s.send('POST', '/admin/upstreams/api/resume');
  await s.send('POST', `/v1/batches/${id}/cancel`);
  t.same([await s.upstream(), await s.limit(), (await s.overview()).problems], [open, open, []]);
});

t.test('a batch says which limit, queue or worker it waits for', async (t) => {
  const s = await setup(t, { limit: 2 });
  const id = await s.submit(5);
  await s.answer(2);
  const used = await s.limit();
  t.match(used, strictly({ state: 'exhausted', cause: /^The quota of quota is used up until/, until: String }));
  t.same([await s.batch(id), await s.upstream()], [used, open]);

  await s.database.query(`update sluice.workers set lease_expires_at = now() - interval '1 second'`);
  t.match(await s.batch(id), strictly({ state: 'waiting', cause: /^No worker is running/ }));

  await s.send('POST', '/admin/rate-windows/quota/pause', {});
  const paused = { state: 'paused', cause: 'The rate limit quota is paused.', until: null };
  t.same([await s.limit(), await s.batch(id)], [paused, paused]);
  await s.send('POST', '/admin/rate-windows/quota/resume', {});
  await s.putLimit('quota', { limit: 0, per: 60, upstreams: ['api'] });
  const zero = { ...paused, cause: 'The rate limit quota is paused, because its limit is 0.' };
  t.same([await s.limit(), await s.batch(id)], [zero, zero]);

  await s.putLimit('quota', { limit: 100, per: 60, upstreams: ['api'] });
  await s.send('POST', '/admin/queues/default/pause');
  t.match(await s.batch(id), strictly({ state: 'paused', cause: 'The queue default is paused.' }));
});

t.test('the cooldown of one account leaves the batches and windows of others alone', async (t) => {
  const s = await setup(t, { by_partition: true });
  const first = await s.submit(2, { partition_key: 'a' }, 'a');
  await s.answer(1, throttledFor(900_000));
  const second = await s.submit(2, { partition_key: 'b' }, 'b');
  const cooling = await s.upstream();
  t.match(cooling.cause, /^api is cooling for a until/);
  const window = async (key: string) => (await s.get(`/admin/rate-windows/quota?partition_key=${key}`)).condition;
  t.same([await s.batch(first), await window('a'), (await s.overview()).windows[0].condition], Array(3).fill(cooling));
  t.same([(await s.batch(second)).state, await window('b')], ['processing', open]);
});

t.test('an account that is down and one that is throttled each have their own cause', async (t) => {
  const s = await setup(t, { by_partition: true });
  for (const key of ['a', 'b']) {
    await s.submit(2, { partition_key: key }, key);
    await s.answer(1, throttledFor(900_000));
  }
  await s.database.query(`update sluice.targets set reason = 'outage' where partition_key = 'a'`);
  t.match((await s.upstream()).cause, /^api is down for a:/);
  const titles = (await s.overview()).problems.map((problem: Json) => problem.title);
  t.match(titles.toSorted(), strictly([/^api is cooling for b until/, /^api is down for a:/]));
});

t.test('a limit stays open while one of its upstreams is', async (t) => {
  const s = await setup(t);
  await s.putUpstream('other');
  await s.putLimit('quota', { limit: 100, per: 60, upstreams: ['api', 'other'] });
  await s.send('POST', '/admin/upstreams/api/pause');
  t.same(await s.limit(), open);
  await s.send('POST', '/admin/upstreams/other/pause');
  t.match(await s.limit(), strictly({ state: 'paused' }));
});

t.test('a batch names its held, scheduled and failed jobs, also those behind duplicates', async (t) => {
  const s = await setup(t);
  const id = await s.submit(5);
  await s.answer(2, refused);
  await s.answer(3);
  const failed = { state: 'completed_with_failures', cause: '2 jobs failed.', until: null };
  t.same(await s.batch(id), failed);
  t.match(await s.listed(id), strictly({ status: 'completed', failed_jobs: 2 }));
  t.same(await s.batch(await s.submit(5)), failed, 'more duplicates than failed jobs');
  t.match(await s.batch(await s.submit(1)), strictly({ cause: '1 job failed.' }), 'fewer');

  const good = await s.submit(1, {}, 'good');
  await s.answer(1);
  t.same(await s.batch(good), { ...open, state: 'completed' });
  const held = await s.submit(1, {}, 'held');
  await s.answer(1, heldUnknown);
  t.same(await s.batch(held), { state: 'held', cause: '1 job needs your decision.', until: null });
  const later = await s.submit(1, { run_at: new Date(Date.now() + 3_600_000).toISOString() }, 'later');
  t.match(await s.batch(later), strictly({ state: 'waiting', cause: /start time, the next attempt .* of 1 job/ }));
});

t.test("a pace that outlasts its cooldown keeps the API's words", async (t) => {
  const s = await setup(t);
  const id = await s.submit(5);
  await s.answer(1, { ...throttledFor(1_000), excerpt: 'Daily quota spent' });
  await s.database.query(
    `update sluice.targets set until = 'epoch', per_second = 10, pace_status = 429, pace_since = at, pace_until = at + interval '1 hour'`,
  );
  t.match(await s.batch(id), strictly({ state: 'slowed', cause: /slowed to .*\(429: Daily quota spent\)/ }));
});

t.test('a notice comes after every problem that needs action', async (t) => {
  const s = await setup(t);
  for (const upstream of ['one', 'two']) {
    await s.putUpstream(upstream);
    await s.submit(1, { upstream }, upstream);
    await s.answer(1, refused);
  }
  await s.submit(2);
  await s.answer(1, throttledFor(900_000));
  t.same(
    (await s.overview()).problems.map(({ kind }: Json) => kind),
    ['failed', 'failed', 'cooling'],
  );
});

t.test('an old snapshot shows neither an old condition nor a problem that has ended', async (t) => {
  const s = await setup(t);
  await s.send('POST', '/admin/upstreams/api/pause');
  t.match((await s.overview()).problems, strictly([{ kind: 'paused' }]));
  await s.database.query(`update sluice.snapshots set taken_at = now() + interval '1 hour'`);
  await s.send('POST', '/admin/upstreams/api/resume');
  const { status, problems, upstreams } = await s.get('/admin/overview');
  t.same([status, problems, upstreams], ['ok', [], []]);
  await s.send('PUT', '/admin/upstreams/api', await s.get('/admin/upstreams/api'));
});

t.test('an old snapshot shows no stop of an upstream that was resumed and cools down', async (t) => {
  const s = await setup(t);
  await s.submit(20);
  for (let i = 0; i < 3; i += 1) await s.answer(1, stoppedLane);
  t.match((await s.overview()).problems, strictly([{ kind: 'stopped' }]));
  await s.database.query(`update sluice.snapshots set taken_at = now() + interval '1 hour'`);
  await s.send('POST', '/admin/upstreams/api/resume');
  await s.answer(1, throttledFor(900_000));
  const { problems, upstreams } = await s.get('/admin/overview');
  t.same([problems.map(({ kind }: Json) => kind), upstreams[0].condition.state], [['cooling'], 'cooling']);
});
