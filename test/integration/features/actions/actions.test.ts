/** Cancel, retry and dismiss by filter. */
import t from 'tap';
import { databaseNowMs, passTime } from '../../../support/counted-clock.ts';
import { hasMarker, marker } from '../../../support/marker.ts';
import { backsOff, exhausted, refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { element, lost, usePackedJobs } from '../../../support/packed-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const shop = { partition_key: 'shop' };
const post = (store, action: string, payload: object | string, headers = {}) =>
  store.app.app.inject({
    method: 'POST',
    url: `/v1/jobs/${action}`,
    payload,
    headers: { 'content-type': 'application/json', ...headers },
  });
const act = async (store, action: string, filter: object, more = {}) =>
  (await post(store, action, { filter, ...more })).json();
const statesOf = (store, ...names: string[]) => Promise.all(names.map(async (name) => (await store.job(name)).state));

t.test('a cancel ends the jobs of one customer, and a running call is not repeated', async (t) => {
  const store = await useOrderedJobs(t);
  await store.add(update('a1', shop), update('b1', shop), update('c1'));
  await store.add(update('a2', shop), update('c2'));
  await store.claim();
  for (const dry_run of [true, false]) {
    const counts = { changed: 1, skipped: 2, by_state: { ready: 1 }, next_cursor: null };
    t.strictSame(await act(store, 'cancel', shop, { dry_run }), counts);
  }
  await store.settle(['a1', 'c1'], backsOff);
  await store.settle('b1');
  t.strictSame(await statesOf(store, 'a1', 'a2', 'b1', 'c1', 'c2'), [
    'cancelled',
    'cancelled',
    'succeeded',
    'scheduled',
    'ready',
  ]);
  t.has(await act(store, 'dismiss', { ...shop, idempotency_key: 'a2' }), { changed: 1, by_state: { cancelled: 1 } });
  t.has(await act(store, 'retry', { ...shop, state: 'cancelled' }), { changed: 1, skipped: 1 });
  await passTime(store, 1_000);
  t.strictSame(await store.work(backsOff), ['a1']);
  t.strictSame(await statesOf(store, 'a1'), ['scheduled'], 'the retry has ended the cancel');
});

t.test('a mistyped or empty filter changes nothing, and neither does another tenant', async (t) => {
  const store = await useOrderedJobs(t);
  await store.add(update('a1', { metadata: { customer: { id: 1 } } }));
  const filters = [{ partition: 'x' }, { partition_key: '' }, { partition_key: null }, { queue: '\0' }, undefined];
  for (const metadata of [{}, '{}', '[1]', { customer: {} }, { customer: '' }, { id: 2 ** 60 }])
    filters.push({ metadata });
  for (const filter of filters)
    t.equal((await post(store, 'cancel', { filter })).statusCode, 400, JSON.stringify(filter));
  t.equal((await act(store, 'cancel', {})).code, 'empty_filter');
  t.has((await act(store, 'retry', shop)).errors, [{ pointer: '/filter/state' }]);
  t.has((await act(store, 'erase', { state: 'running' })).errors, [{ pointer: '/filter/state' }]);
  const ofOther = await post(store, 'cancel', { filter: { upstream: 'api' } }, { 'sluice-tenant': 'other' });
  t.has(ofOther.json(), { changed: 0, skipped: 0 });
  t.strictSame(await statesOf(store, 'a1'), ['ready']);
});

t.test('the list and the actions select by metadata and reason', async (t) => {
  const store = await useOrderedJobs(t);
  const given = [{ user: 7, note: '\0' }, { user: '7' }, { user: 7, tags: ['x', 'y'] }, undefined];
  await store.add(...given.map((metadata, nth) => update(`${nth}`, { metadata })));
  const listed = async (query: Record<string, string>) =>
    (await store.get(`/v1/jobs?${new URLSearchParams(query)}`)).body.items.map((job) => job.idempotency_key);
  t.strictSame(await listed({ metadata: '{"user":7}' }), ['2', '0']);
  t.strictSame(await listed({ metadata: '{"user":1e999999}' }), []);
  t.has(await act(store, 'cancel', { metadata: { user: 7, tags: ['y'] } }), { changed: 1 });
  t.strictSame(await listed({ reason: 'cancelled' }), ['2']);
});

t.test('a long action goes on with its cursor, keeps the order, and leaves later jobs alone', async (t) => {
  const store = await useOrderedJobs(t);
  for (let batch = 0; batch < 5; batch++)
    await store.submit(
      Array.from({ length: 801 }, (_, n) => ({ idempotency_key: `${batch}-${n}`, run_at: '2099-01-01T00:00:00Z' })),
    );
  await store.add(update('a1'));
  const filter = { upstream: 'api' };
  const first = await act(store, 'cancel', filter);
  t.strictSame([first.changed, ...(await statesOf(store, 'a1'))], [4000, 'cancelled']);
  const cursor = first.next_cursor;
  for (const [action, payload, headers] of [
    ['cancel', { filter: shop }],
    ['cancel', { filter, dry_run: true }],
    ['dismiss', { filter }],
    ['cancel', { filter }, { 'sluice-tenant': 'other' }],
  ] as const)
    t.has((await post(store, action, { ...payload, cursor }, headers)).json().errors, [{ pointer: '/cursor' }]);
  await store.add(update('a2'));
  t.has(await act(store, 'cancel', filter, { cursor }), { changed: 6, next_cursor: null });

  const retry = (cursor: string | null) => act(store, 'retry', { state: 'cancelled' }, { cursor });
  const second = await retry((await retry(null)).next_cursor);
  await passTime(store, 20_000);
  t.strictSame(await store.work(), []);
  t.has(await retry(second.next_cursor), { changed: 4006 - second.changed, next_cursor: null });
  await passTime(store, 1_000);
  t.strictSame([...(await store.work()), ...(await store.work())], ['a1', 'a2']);
});

t.test('a retry counts the jobs that are overtaken', async (t) => {
  const store = await useOrderedJobs(t);
  await store.add(update('a1'), update('a2'), update('b1'));
  await store.work(refused);
  await store.work();
  t.has(await act(store, 'retry', { state: 'failed', status: 422 }), { changed: 1, skipped: 1, overtaken: 1 });
});

t.test('a retry takes a sealed pack only as a whole', async (t) => {
  const store = await usePackedJobs(t, { retry: { max_attempts: 1 } });
  await store.add(element('a', { metadata: { user: 1 } }), element('b'));
  const calls = await store.work(lost);
  const { pack_id } = (await store.job('a')).attempts[0];
  const partly = await act(store, 'retry', { state: 'held', metadata: { user: 1 } });
  t.has(partly, { changed: 0, skipped: 1, partial_packs: [{ pack_id }] });
  t.has(await act(store, 'retry', { state: 'held', pack_id }), { changed: 2 });
  t.strictSame(await store.work(), calls);
});

t.test('a retry names no pack if the filter by that pack would skip it too', async (t) => {
  const store = await usePackedJobs(t, { retry: { max_attempts: 1 } });
  await store.add(element('a'), element('b'));
  await store.work(lost);
  await act(store, 'dismiss', { idempotency_key: 'a' });
  const counts = { changed: 0, skipped: 2, by_state: {}, next_cursor: null };
  t.strictSame(await act(store, 'retry', { state: 'held' }), counts);
});

t.test('a cancelled job can return to its sealed pack, which then keeps its key', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(element('a'), element('b'));
  const calls = await store.work(lost);
  await act(store, 'cancel', { idempotency_key: 'a' });
  await store.later();
  t.strictSame([await store.work(), await store.states()], [[], { cancelled: 'a', held: 'b' }]);
  t.has(await act(store, 'retry', { state: 'cancelled', in_doubt: true }), { changed: 1 });
  t.strictSame([await store.work(), await store.states()], [[], { held: 'ab' }]);
  await act(store, 'retry', { state: 'held' });
  t.strictSame(await store.work(), calls);
});

t.test('the time of a failure selects the jobs of an old batch, in each list and each action', async (t) => {
  const store = await useOrderedJobs(t);
  const [{ job_id }] = await store.add(...['early', 'during', 'held', 'late', 'waiting'].map((name) => update(name)));
  const { batch_id } = (await store.get(`/v1/jobs/${job_id}`)).body;
  await store.claim();
  const inAnHour = async () => {
    await passTime(store, 3_600_000);
    return new Date(await databaseNowMs(store)).toISOString();
  };
  await store.settle('early', exhausted);
  const ended_since = await inAnHour();
  await passTime(store, 1_000);
  await store.settle('during', exhausted);
  await store.settle('held', { ...exhausted, next: { kind: 'held', reason: 'outcome_unknown' } });
  await store.settle('waiting', { ...backsOff, next: { ...backsOff.next, delayMs: 86_400_000 } });
  const ended_until = await inAnHour();
  await passTime(store, 1_000);
  await store.settle('late', exhausted);

  const period = { ended_since, ended_until };
  for (const path of ['/v1/jobs', '/admin/dead-letter']) {
    const listed = async (query: Record<string, string>) =>
      (await store.get(`${path}?${new URLSearchParams(query)}`)).body.items?.map((job) => job.idempotency_key);
    t.strictSame(await listed(period), ['held', 'during'], path);
    t.strictSame(await listed({ ended_since }), ['late', 'held', 'during']);
    t.strictSame(await listed({ ended_until }), ['held', 'during', 'early']);
    t.equal((await store.get(`${path}?ended_since=noon`)).status, 400);
    const swapped = new URLSearchParams({ ended_since: ended_until, ended_until: ended_since });
    t.equal((await store.get(`${path}?${swapped}`)).status, 400, 'swapped times');
  }
  for (const url of ['/admin/dead-letter/redrive', `/v1/batches/${batch_id}/retry`]) {
    const response = await store.app.app.inject({ method: 'POST', url, payload: { filter: period, dry_run: true } });
    t.hasStrict(response.json(), { by_state: { failed: 1 }, skipped: 1, in_doubt: 1 }, url);
  }
  t.has(await act(store, 'retry', { state: 'failed', ...period }), { changed: 1 });
  t.strictSame(await statesOf(store, 'early', 'during', 'late'), ['failed', 'ready', 'failed']);
});

t.test('a `metadata` filter may have 4,096 characters, as an object and as text', async (t) => {
  const store = await useOrderedJobs(t);
  const ofLength = (length: number) => `{"a":"${'x'.repeat(length - 8)}"}`;
  const nested = (depth: number) => `{"a":${'['.repeat(depth)}1${']'.repeat(depth)}}`;
  const cancel = (metadata: object | string) => act(store, 'cancel', { metadata });
  for (const metadata of [ofLength(4_096), JSON.parse(ofLength(4_096)), nested(2_000)])
    t.has(await cancel(metadata), { changed: 0 });
  for (const metadata of [ofLength(4_097), JSON.parse(ofLength(4_097)), nested(50_000)])
    t.match(await cancel(metadata), strictly({ status: 400, detail: /metadata.*4,?096/ }));
});

t.test('each action that changes jobs logs one line, without the texts of requests', async (t) => {
  const store = await useOrderedJobs(t);
  const metadata = { email: marker };
  await store.add(update(marker, { ...shop, metadata, path: `/${marker}` }));
  const { id, key } = (
    await store.app.app.inject({
      method: 'POST',
      url: '/admin/api-keys',
      payload: { name: 'support', scopes: ['submit', 'erase'] },
    })
  ).json();
  const linesBefore = store.app.logLines().length;
  const filter = { ...shop, metadata, path_contains: marker, idempotency_key: marker };
  const steps = [['cancel'], ['retry', 'cancelled'], ['cancel'], ['dismiss'], ['erase']] as const;
  for (const [action, state] of steps) {
    for (const dry_run of [true, false, false])
      await post(store, action, { filter: { ...filter, state }, dry_run }, { authorization: `Bearer ${key}` });
  }
  const lines = store.app.logLines().slice(linesBefore);
  const shown = lines.filter(({ level }) => level >= 30);
  t.strictSame(
    shown.map(({ action }) => action),
    steps.map(([action]) => action),
  );
  t.hasStrict(shown[0], {
    key_id: id,
    tenant: 'default',
    changed: 1,
    skipped: 0,
    by_state: { ready: 1 },
    filter: { ...shop, metadata: true, path_contains: true, idempotency_key: true },
  });
  t.notOk(hasMarker(JSON.stringify(lines)));
});

t.test('the actions on a batch and on dead letters log that line too', async (t) => {
  const store = await useOrderedJobs(t);
  const routes = ['batch/retry', 'batch/dismiss', 'dead-letter/redrive', 'dead-letter/dismiss'];
  for (const route of routes) {
    const name = route.replaceAll(/\W/g, '');
    const [{ job_id }] = await store.add(update(name, { ordering_key: name }));
    const { batch_id } = (await store.get(`/v1/jobs/${job_id}`)).body;
    await store.claim();
    await store.settle(name, exhausted);
    const ofBatch = route.startsWith('batch');
    const url = ofBatch ? route.replace('batch', `/v1/batches/${batch_id}`) : `/admin/${route}`;
    const filter = { state: 'failed', ...(!ofBatch && { batch_id }) };
    const linesBefore = store.app.logLines().length;
    for (const dry_run of [true, false, false])
      await store.app.app.inject({ method: 'POST', url, payload: { filter, dry_run } });
    const lines = store.app.logLines().slice(linesBefore);
    const logged = lines.filter(({ msg }) => msg === 'action by filter');
    t.equal(logged.length, 1, route);
    const action = route.endsWith('dismiss') ? 'dismiss' : 'retry';
    t.hasStrict(logged[0], { action, tenant: 'default', changed: 1, filter: { state: 'failed', batch_id } });
  }
});
