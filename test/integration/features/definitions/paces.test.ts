/** How a stored pace shows: on its upstream, in `explain`, the ETA, the overview and the metrics. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { newWorker } from '../../../support/claims.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { strictly } from '../../../support/patterns.ts';
import { stopClock } from '../../../support/stopped-clock.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

const now = `${fn}.at_us(${fn}.clock_us())`;

/** With a worker that does nothing by itself, and a clock that stands still. */
async function setup(t: Test) {
  const intake = await useIntake(t, { max: 1 });
  const { database } = intake;
  const { app } = intake.app;
  const clock = await stopClock(database);
  await newWorker(database);
  const fresh = async (path: string) => {
    await database.query('delete from sluice.snapshots');
    return app.inject(path);
  };
  const secondsUntil = (at: string) => Math.round((Date.parse(at) - clock.nowMs()) / 1000);
  return {
    ...intake,
    clock,
    secondsUntil,
    read: async (path: string): Promise<Json> => (await fresh(path)).json(),
    metric: async (name: string) => (await fresh('/metrics')).body.split('\n').filter((line) => line.startsWith(name)),
    /** Replaces the pace of this scope. Its last call started `agoS` ago. */
    async pace(
      perSecond: number,
      { upstream = 'api', key = '', status = 429 as number | null, agoS = 0, forS = 600 } = {},
    ) {
      await database.query('delete from sluice.targets where name = $1 and partition_key = $2', [upstream, key]);
      await database.query(
        `insert into sluice.targets (kind, name, partition_key, per_second, pace_since, pace_status, last_start_at, pace_until, memory)
         values ('upstream', $1, $2, $3, ${now}, $4, ${now} - $5 * interval '1 second', ${now} + $6 * interval '1 second', '{}')`,
        [upstream, key, perSecond, status, agoS, forS],
      );
    },
    /** The seconds that a dry run of these items expects, and what limits them. */
    async estimate(items: readonly object[]) {
      const { eta } = (
        await app.inject({ method: 'POST', url: '/v1/batches?dry_run=true', payload: { defaults, items } })
      ).json();
      return eta && [secondsUntil(eta.at), eta.limited_by];
    },
  };
}

function itemsOf(count: number, keyOf: (n: number) => string | undefined = () => undefined, prefix = 'k') {
  return Array.from({ length: count }, (_, n) => ({ idempotency_key: `${prefix}-${n}`, partition_key: keyOf(n) }));
}

t.test('an upstream shows its paces in force, and PUT accepts them back', async (t) => {
  const { read, pace, putUpstream, app } = await setup(t);
  await putUpstream('other');

  await putUpstream('api', { pace: 'even' });
  await pace(2.5, { key: 'acme', status: null });
  await pace(18, { status: 503 });
  await pace(1, { key: 'forgotten', forS: -1 });
  const upstream = await read('/admin/upstreams/api');
  const { since } = upstream.paces[0];
  t.strictSame(upstream.paces, [
    { partition_key: null, per_second: 18, max_in_flight: null, since, status: 503 },
    { partition_key: 'acme', per_second: 2.5, max_in_flight: null, since, status: null },
  ]);
  t.same(
    (await read('/admin/upstreams')).items.map(({ paces }: Json) => paces.length),
    [2, 0],
  );
  t.equal((await app.app.inject({ method: 'PUT', url: '/admin/upstreams/api', payload: upstream })).statusCode, 200);
});

t.test('explain names the pace over a job, unless the job may start now', async (t) => {
  const { read, pace, submit, putLimit, secondsUntil } = await setup(t);
  const jobs = await submit(itemsOf(37, () => 'acme'));
  const explain = (at: number) => read(`/v1/jobs/${jobs[at]!.job_id}/explain`);
  await pace(1, { key: 'other' });
  await pace(1, { key: ' ' });
  await pace(18, { agoS: 1 });
  t.match(await explain(0), strictly({ runnable: true, waiting_on: { length: 0 } }));
  const last = await explain(36);
  const detail =
    'Calls to api are slowed to 18 per second, because the API refused faster calls. It waits behind 36 jobs of its lane.';
  t.match(
    last,
    strictly({
      runnable: false,
      waiting_on: { length: 1, 0: { kind: 'pace', name: 'api', partition_key: null, detail } },
    }),
  );
  t.equal(secondsUntil(last.waiting_on[0].until), 2);
  await pace(0.1, { key: 'acme' });
  t.same((await explain(0)).waiting_on, [], 'as in a claim, a key has no pace unless a limit counts by partition');
  await putLimit('each', { limit: 1000, per: 1, by_partition: true, upstreams: ['api'] });
  const [first] = (await explain(0)).waiting_on;
  t.match([first.kind, first.partition_key, secondsUntil(first.until)], strictly(['pace', 'acme', 10]));
});

t.test('the ETA follows a pace that is slower than the limits', async (t) => {
  const { read, pace, post, putLimit, estimate, secondsUntil } = await setup(t);
  t.equal(await estimate(itemsOf(300)), null, 'without a limit and a pace, the speed is unknown');
  await pace(5);
  t.same(await estimate(itemsOf(300)), [60, 'api']);
  t.same(await estimate(itemsOf(300, (n) => `account-${n}`)), [60, 'api'], 'many lanes share it');
  const { batch_id } = (await post({ defaults, items: itemsOf(300) })).body;
  const { eta } = await read(`/v1/batches/${batch_id}`);
  t.same([secondsUntil(eta.at), eta.limited_by], [60, 'api']);
  t.same(await estimate(itemsOf(50, () => 'beside', 'b')), [20, 'api'], 'lanes take turns');
  await putLimit('narrow', { limit: 1, per: 1, upstreams: ['api'] });
  t.equal((await read(`/v1/batches/${batch_id}`)).eta.limited_by, 'narrow');
});

t.test('the pace of a partition delays only that partition', async (t) => {
  const { pace, putLimit, estimate } = await setup(t);
  await putLimit('each', { limit: 100, per: 1, by_partition: true, upstreams: ['api'] });
  await pace(1, { key: 'acme' });
  await pace(2, { key: ' ' });
  t.same(await estimate(itemsOf(20, () => 'acme')), [20, 'api']);
  t.same(await estimate(itemsOf(20)), [10, 'api']);
  t.same(await estimate(itemsOf(20, () => 'other')), [0, null]);
});

t.test('with "even", the ETA spreads the calls of a short limit before the first call', async (t) => {
  const { putLimit, putUpstream, estimate } = await setup(t);
  await putLimit('hour', { limit: 100, per: 3600, upstreams: ['api'] });
  await putLimit('day', { limit: 31, algorithm: 'fixed_window', per: 86_400, upstreams: ['api'] });
  await putLimit('minute', { limit: 60, per: 60, upstreams: ['api'] });
  t.same(await estimate(itemsOf(31)), [0, null]);
  await putUpstream('api', { pace: 'even' });
  t.same(await estimate(itemsOf(31)), [30, 'minute']);
});

t.test('a batch and its window name the even pace that their backlog waits for', async (t) => {
  const { read, pace, post, putLimit, putUpstream, app, database, clock } = await setup(t);
  await putUpstream('api', { pace: 'even' });
  await putLimit('all', { limit: 600, per: 60, upstreams: ['api'] });
  await putLimit('each', { limit: 6000, per: 60, by_partition: true, upstreams: ['api'] });
  const batch = `/v1/batches/${(await post({ defaults, items: itemsOf(208, () => 'acme') })).body.batch_id}`;
  await claimJobs(database, { workerId: await newWorker(database), slots: 1 });
  const conditions = async () =>
    [
      await read(batch),
      (await read('/v1/batches')).items[0],
      await read('/admin/rate-windows/all'),
      await read('/admin/rate-windows/each?partition_key=acme'),
      (await read('/admin/overview')).windows[0],
    ].map(({ condition }) => condition);
  const expected = (cause: string | null) =>
    ['processing', 'processing', 'open', 'open', 'open'].map((state) => ({ state, cause, until: null }));

  for (const { cause } of await conditions()) t.match(cause, strictly(/are spread evenly at/));
  // A poll may name the old pace for 5 s.
  await clock.pass(5_000);
  await pace(5, { status: null });
  t.strictSame(await conditions(), expected('Calls to api are spread evenly at 5 per second.'));
  t.strictSame([(await read(batch)).advice, (await read('/admin/overview')).problems], [undefined, []]);
  for (const path of ['/admin/upstreams/api', '/admin/rate-windows/each?partition_key=idle'])
    t.equal((await read(path)).condition.cause, null, path);

  await clock.pass(5_000);
  for (const key of ['', 'acme']) await pace(10, { key, status: null, agoS: 5 });
  // The overview's snapshot does not follow the stopped clock.
  t.strictSame(
    (await conditions()).slice(0, -1),
    expected(null).slice(0, -1),
    'a pace that has long allowed a call delays nothing',
  );

  await pace(10, { status: null });
  await app.app.inject({ method: 'POST', url: `${batch}/cancel` });
  t.strictSame(
    (await conditions()).filter(({ cause }) => cause !== null),
    [],
    'the backlog is gone',
  );
});

for (const [limit, cause] of [
  [30, '1 call is in flight, as many as max_in_flight of the rate limit all.'],
  [1, 'Calls to api are spread evenly at 58 per minute.'],
] as const) {
  t.test(`under max_in_flight and an even pace of ${limit} a second, the cause names the tighter bound`, async (t) => {
    const { read, post, putLimit, putUpstream, database, clock } = await setup(t);
    await putUpstream('api', { pace: 'even' });
    await putLimit('all', { limit, per: 1, max_in_flight: 1, upstreams: ['api'] });
    const batch = `/v1/batches/${(await post({ defaults, items: itemsOf(208) })).body.batch_id}`;
    await claimJobs(database, { workerId: await newWorker(database), slots: 8 });
    await clock.pass(200);
    for (const path of [batch, '/admin/rate-windows/all']) t.equal((await read(path)).condition.cause, cause, path);
  });
}

t.test('the overview has a notice for a pace after a refusal, and none for an even pace', async (t) => {
  const { read, pace, submit } = await setup(t);
  await submit(itemsOf(2));
  await pace(20, { status: null });
  t.match(await read('/admin/overview'), strictly({ status: 'ok', upstreams: [{ upstream: 'api', state: 'open' }] }));
  await pace(0.5, { key: 'acme' });
  const title = 'Calls to api for acme are slowed to 30 per minute, because the API refused faster calls.';
  t.match(
    await read('/admin/overview'),
    strictly({
      status: 'notice',
      problems: [{ kind: 'slowed', needs_action: false, title, upstream: 'api', partition_key: 'acme', fix: null }],
      upstreams: [{ upstream: 'api', state: 'slowed' }],
    }),
  );
});

t.test('a paced upstream is down only until a call has a response again', async (t) => {
  const { read, pace, database, submit } = await setup(t);
  await submit(itemsOf(1));
  await pace(18, { status: 503 });
  await database.query(
    `update sluice.targets set until = ${now} - interval '1 second', ramp = 1, in_row = 1, reason = 'outage', at = ${now}`,
  );
  t.match(await read('/admin/overview'), strictly({ summary: /^api is down/, upstreams: [{ state: 'probing' }] }));
  await database.query('update sluice.targets set ramp = 2');
  t.match(
    await read('/admin/overview'),
    strictly({ summary: /^Calls to api are slowed/, upstreams: [{ state: 'slowed' }] }),
  );
});

t.test('many paced partitions make one series, one notice and a bounded list', async (t) => {
  const { read, metric, database, submit } = await setup(t);
  await submit(itemsOf(1));
  t.same(await metric('sluice_pace_per_second'), []);
  await database.query(
    `insert into sluice.targets (kind, name, partition_key, per_second, pace_since, pace_status, pace_until, memory)
     select 'upstream', 'api', 'account-' || n, n + 2, ${now}, 429, ${now} + interval '1 hour', '{}' from generate_series(1, 1500) n`,
  );
  t.same(await metric('sluice_pace_per_second'), ['sluice_pace_per_second{upstream="api"} 3']);
  t.match(
    (await read('/admin/overview')).problems,
    strictly({
      length: 1,
      0: { title: /slowest account are slowed to 3 per/, partition_key: null },
    }),
  );
  t.equal((await read('/admin/upstreams/api')).paces.length, 1000);
});

t.test('jobs that wait for the pace are throttled, until no worker takes them', async (t) => {
  for (const table of ['lanes', 'lane_groups']) {
    const { read, submit, database } = await setup(t);
    await submit(itemsOf(2));
    const waitsAs = async (opensInMs: number) => {
      await database.query(
        `update sluice.${table} set closed_by = 'pace', closed_name = 'api', opens_at = ${now} + $1 * interval '1 millisecond'`,
        [opensInMs],
      );
      const [queue] = (await read('/admin/overview')).queues;
      return ['eligible', 'throttled'].filter((kind) => queue[`oldest_${kind}_age_seconds`] !== null).join();
    };
    t.same(
      [await waitsAs(50), await waitsAs(-50), await waitsAs(-2000)],
      ['throttled', 'throttled', 'eligible'],
      table,
    );
  }
});
