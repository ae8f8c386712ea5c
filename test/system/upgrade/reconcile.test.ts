/**
 * 3.0.0 leaves jobs of every kind at upstreams with `reconcile`, and is killed. The API applies each call that it does not
 * turn away, and knows no idempotency keys. So its log shows each double.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readMigrationFiles } from 'drizzle-orm/migrator';
import t from 'tap';
import { withOwnClient } from '../../../src/db/own-client.ts';
import { boundsDoubts } from '../../../src/engine/model/definitions/retry-time.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { insertRow, storedBy1x } from '../../support/releases/database-of-1x.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { migrateTo, releasedHashes } from '../../support/releases/restore.ts';
import { Stage } from '../../support/stage.ts';

const release = 'b18150e4';
const reconcile = { path: '/search/{key}', absent_when: [404] };
const lookup = { method: 'POST', path: '/orders', key: '/ref', get: '/search/{key}' };
const resend = { on_unknown: 'resend' };
const upstreams = {
  plain: {},
  resend,
  filed: resend,
  keyed: { idempotency_header: 'Idempotency-Key', key_ttl_s: 86_400 },
  paused: resend,
  searched: { ...resend, lookups: [lookup] },
};

/** The response to the first call or to a search of 3.0.0. `later` asks for a pause that outlasts the test. */
type Reply = number | 'reset' | 'hang' | 'later';
interface Case {
  readonly call?: Reply;
  readonly search?: Reply;
  readonly item?: object;
  /** The states before and after the upgrade. */
  readonly states: readonly [string, string];
  /** In the API's log. Default: 1. */
  readonly calls?: number;
}

const waiting = { call: 'reset', search: 'later', states: ['scheduled', 'held'] } as const;
const blocked = { states: ['ready', 'ready'], calls: 0 } as const;
const inDoubt: Record<string, Case> = {
  waiting,
  calling: { call: 'hang', states: ['running', 'held'] },
  searching: { call: 'reset', search: 'hang', states: ['running', 'held'] },
  held: { call: 'reset', search: 400, states: ['held', 'held'] },
  retried: { call: 'reset', search: 400, states: ['scheduled', 'held'] },
  'retried-searching': { call: 'reset', search: 400, states: ['running', 'held'] },
  ordered: { ...waiting, item: { ordering_key: 'a' } },
  'behind-ordered': { ...blocked, item: { ordering_key: 'a' } },
  fifo: { ...waiting, item: { queue: 'fifo' } },
  'behind-fifo': { ...blocked, item: { queue: 'fifo' } },
  found: { call: 'reset', search: 200, states: ['succeeded', 'succeeded'] },
  put: { ...waiting, item: { method: 'PUT' }, states: ['scheduled', 'succeeded'], calls: 2 },
  'put-once': { ...waiting, item: { method: 'PUT', max_attempts: 1 } },
  unsent: { item: { queue: 'backlog' }, states: ['ready', 'succeeded'] },
};
const cases: Record<keyof typeof upstreams, Record<string, Case>> = {
  plain: inDoubt,
  keyed: inDoubt,
  resend: {
    ...inDoubt,
    failing: { call: 'later', states: ['scheduled', 'held'] },
    failed: { call: 500, item: { max_attempts: 1 }, states: ['failed', 'failed'] },
    'turned-away': { call: 503, states: ['scheduled', 'succeeded'], calls: 2 },
  },
  filed: { waiting },
  paused: { waiting },
  searched: {
    waiting: { ...waiting, states: ['scheduled', 'succeeded'] },
    'other-path': { ...waiting, item: { path: '/refunds' } },
    'no-reference': { ...waiting, item: { body: { name: 'searched.no-reference' } } },
  },
};
const jobs = Object.entries(cases).flatMap(([upstream, named]) =>
  Object.entries(named).map(([name, each]) => ({ ...each, upstream, name, key: `${upstream}.${name}` })),
);

t.test('no call is doubled after an upgrade of upstreams with reconcile', needsCommit(release), async (t) => {
  const searches = new Map(jobs.map(({ key, search }) => [key, search]));
  const countCalls = (key: string): number => api.seen.filter(({ body }) => body.includes(`"${key}"`)).length;
  let isUpgraded = false;
  const api = await startRecordingApi(t, (response, { method, url, body }) => {
    const { key, call } = jobs.find(({ key }) => url === `/search/${key}` || body.includes(`"${key}"`))!;
    const reply = isUpgraded ? 200 : ((method === 'GET' ? searches.get(key) : call) ?? 200);
    if (reply === 'reset') response.destroy();
    else if (reply === 'later') sendJson(response, 500, {}, { 'retry-after': '3600' });
    else if (reply !== 'hang') sendJson(response, reply, { ref: key });
  });
  const retry = { base_ms: 1, cap_ms: 1, max_throttles: 1 };
  const common = { base_url: api.url, allow_private_addresses: true, idempotency_header: null, timeout_ms: hangMs };
  const definitionOf = (name: string) => ({ ...common, outage: null, pace: 'off', retry, ...upstreams[name] });
  const file = join(t.testdir(), 'sluice.json');
  const withFile = (more: object) => {
    writeFileSync(file, JSON.stringify({ upstreams: { filed: { ...definitionOf('filed'), ...more } } }));
    return { SLUICE_CONFIG: file };
  };
  const database = await createEmptyDatabase(t);
  const stage = new Stage(t, database);
  const old = await stage.add({ dist: releaseFile(release, 'dist'), env: withFile({ reconcile }), onLine: () => {} });
  const put = (path: string, body: object) => stage.client.call('PUT', `/admin/${path}`, { body });
  await put('queues/fifo', { ordering: 'fifo' });
  await put('queues/backlog', { paused: true });
  for (const name of Object.keys(upstreams).filter((name) => name !== 'filed'))
    await put(`upstreams/${name}`, { ...definitionOf(name), reconcile });
  const rules = (rule: object) => ({ rules: [{ then: 'retry', ...rule }] });
  const repeating = [{ retry_statuses: [502] }, rules({ status: ['5xx'] }), rules({ status: 500, method: 'POST' })];
  const harmless = [{}, rules({ status: 409 }), rules({ status: 500, method: 'PUT' }), rules({ contains: 'again' })];
  for (const [at, fields] of [...repeating, ...harmless].entries())
    await put(`upstreams/idle-${at}`, { ...common, ...resend, ...fields, reconcile });
  await put('upstreams/untouched', { ...common, ...resend });
  const saved = await stage.client.admin.upstreams.get('untouched');

  const ids = new Map<string, string>();
  const readStates = async () =>
    Object.fromEntries(await Promise.all([...ids].map(async ([key, id]) => [key, (await stage.client.job(id)).state])));
  const statesAt = (moment: 0 | 1) => Object.fromEntries(jobs.map(({ key, states }) => [key, states[moment]]));
  const reach = (key: string, state: string, searches = 0) =>
    stage.client.waitForJob(
      ids.get(key)!,
      hangMs,
      (job) => job.state === state && job.reconciliations.length >= searches,
    );
  const countSearches = (key: string): number => api.seen.filter(({ url }) => url === `/search/${key}`).length;
  for (const { upstream, name, key, item, call, search, states } of jobs) {
    // A 503 with Retry-After would pause the whole upstream.
    if (call === 503)
      await put(`upstreams/${upstream}`, {
        ...definitionOf(upstream),
        reconcile,
        retry: { base_ms: 3_600_000, cap_ms: 3_600_000 },
      });
    const batch = await stage.client.submit(upstream, [
      { idempotency_key: key, path: '/orders', body: { ref: key }, ...item },
    ]);
    ids.set(key, batch.items[0]!.job_id!);
    if (name.startsWith('retried')) {
      const { reconciliations } = await reach(key, 'held');
      searches.set(key, name === 'retried' ? 'later' : 'hang');
      await stage.client.retryJob(ids.get(key)!);
      await eventually(`the search of ${key}`, () => countSearches(key) > reconciliations.length);
    }
    if (call !== undefined) await eventually(`the call of ${key}`, () => countCalls(key) === 1);
    if (search !== undefined) await eventually(`the search of ${key}`, () => countSearches(key) > 0);
    await reach(key, states[0], search === 'later' ? 1 : 0);
  }
  await stage.client.admin.upstreams.pause('paused');
  t.strictSame(await readStates(), statesAt(0));
  await stage.kill(old);
  isUpgraded = true;

  await t.rejects(
    stage.add({ env: withFile({ reconcile }), onLine: () => {} }),
    /upstreams\/filed\/reconcile.*"lookups"/,
    'a file with reconcile is refused',
  );
  t.equal(
    (await stage.query(`select from sluice.upstreams where definition ? 'reconcile'`)).length,
    14,
    'before the migration',
  );
  const lines: string[] = [];
  // As the changelog says, the file gets `lookups` before the first start. Its job must not be treated as an expired one.
  const { client } = await stage.add({ env: withFile({ lookups: [lookup] }), onLine: (line) => lines.push(line) });
  const isDecided = ({ state }: { state: string }) => !['scheduled', 'ready', 'running'].includes(state);
  await stage.query(
    `update sluice.parked_jobs set due_at = now() where job_id = '${ids.get('filed.waiting')}' and state = 'scheduled'`,
  );
  t.equal((await client.waitForJob(ids.get('filed.waiting')!, hangMs, isDecided)).state, 'held');
  await reach('paused.waiting', 'held');
  await reach('plain.waiting', 'held');
  // As if the pauses had passed.
  await stage.query(`update sluice.parked_jobs set due_at = now() where state = 'scheduled'`);
  await client.call('POST', '/admin/queues/backlog/resume');
  for (const { key, states } of jobs) await reach(key, states[1]);
  const assertNoDouble = (moment: string) =>
    t.strictSame(
      Object.fromEntries(jobs.map(({ key }) => [key, countCalls(key)])),
      Object.fromEntries(jobs.map(({ key, calls = 1 }) => [key, calls])),
      `only harmless calls are repeated ${moment}`,
    );
  assertNoDouble('after the upgrade');

  await t.test('the definitions lose reconcile and resend, and the log names each', async (t) => {
    const stored = await stage.query('select name, definition, bounds_doubts from sluice.upstreams order by name');
    const named = lines.flatMap((line) => /The upstream (\S+) has lost/.exec(line)?.[1] ?? []);
    t.strictSame(named, stored.map(({ name }) => name).slice(0, -1));
    for (const { name, definition, bounds_doubts } of stored) {
      const expected = [false, { untouched: 'resend', keyed: 'hold' }[name] ?? null, boundsDoubts(definition)];
      t.strictSame(['reconcile' in definition, definition.on_unknown, bounds_doubts], expected, name);
    }
    t.equal(stored.filter((row) => row.bounds_doubts).length, repeating.length + 1);
    t.strictSame(await stage.query(`select from sluice.filed_definitions f where f::text like '%reconcile"%:%'`), []);
    t.match(
      lines.join('\n'),
      /filed differs from the config file: on_unknown is \W+resend\W+ in the file and null in use/,
    );
    t.equal(saved.reconcile, null);
    await put('upstreams/untouched', saved);
  });

  await t.test('old searches stay readable, and the feed reports the new holds', async (t) => {
    t.has(await client.job(ids.get('plain.found')!), {
      evidence: 'reconciled',
      reconciliations: [{ verdict: 'applied' }],
    });
    t.has(await client.job(ids.get('resend.waiting')!), {
      reason: 'outcome_unknown',
      in_doubt: true,
      expires_at: null,
    });
    const { items } = await client.call<{ items: { job_id: string }[] }>('GET', '/v1/results?limit=1000');
    t.ok(items.some(({ job_id }) => job_id === ids.get('paused.waiting')));
  });

  for (const key of ['resend.waiting', 'resend.held', 'resend.failing', 'resend.failed']) {
    const { batch_id } = await client.job(ids.get(key)!);
    t.has(await client.call('POST', `/v1/batches/${batch_id}/retry`), { in_doubt: 1 }, `a batch's retry skips ${key}`);
  }
  for (const upstream of ['plain', 'resend', 'keyed']) {
    await client.call('PATCH', `/admin/upstreams/${upstream}`, { body: { lookups: [lookup] } });
    const own = jobs.filter((job) => job.upstream === upstream && job.name !== 'put-once');
    for (const { key, states } of own)
      if (states[1] === 'held' || states[1] === 'failed') await client.retryJob(ids.get(key)!, { lookOnly: true });
    for (const { key } of own) await reach(key, 'succeeded');
  }
  const behind = jobs.filter(({ calls }) => calls === 0);
  for (const job of behind) job.calls = 1;
  assertNoDouble('after a retry with lookups');
  await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
  await assertInvariants(database.connectionString);
});

const hashes = readMigrationFiles({ migrationsFolder: 'drizzle' }).map(({ hash }) => hash);

for (const [server, create] of Object.entries({
  'the server of the tests': createEmptyDatabase,
  "Debian's PostgreSQL": useInstalledPostgres,
})) {
  t.test(`the default header of 1.x repeats no lost call after the upgrade, on ${server}`, async (t) => {
    const api = await startRecordingApi(t, (response, { method, body }) => {
      const isFirst = method !== 'GET' && api.seen.filter((call) => call.body === body).length === 1;
      if (isFirst) response.destroy();
      else sendJson(response, 200, { ref: 'searched' });
    });
    const keyed = { base_url: api.url, allow_private_addresses: true, idempotency_header: 'Idempotency-Key' };
    const stored = {
      plain: [{ reconcile }, 'held', 1],
      resend: [{ reconcile, ...resend }, 'held', 1],
      searched: [{ reconcile, lookups: [lookup] }, 'succeeded', 1],
      untouched: [{}, 'succeeded', 2],
    } as const;
    const database = await create(t);
    await withOwnClient(database.connectionString, 'test', async (client) => {
      await migrateTo(client, hashes.slice(0, 91));
      for (const [name, [fields]] of Object.entries(stored))
        await insertRow(client, 'upstreams', { name, definition: storedBy1x({ ...keyed, ...fields }) });
    });
    const lines: string[] = [];
    const stage = new Stage(t, database);
    const replica = await stage.add({ onLine: (line) => lines.push(line) });
    for (const [name, [, state, calls]] of Object.entries(stored)) {
      const { items } = await stage.client.submit(name, [
        { idempotency_key: name, path: '/orders', body: { ref: name } },
      ]);
      const job = await stage.client.waitForJob(items[0]!.job_id!, hangMs, ({ state }) =>
        ['held', 'succeeded'].includes(state),
      );
      t.strictSame([job.state, api.seen.filter(({ body }) => body.includes(name)).length], [state, calls], name);
    }
    t.equal(
      lines.filter((line) => /has lost.*hold.*all methods.*PUT.*set \W+on_unknown\W+ to null/.test(line)).length,
      3,
    );
    await stage.stop(replica);
  });
}

t.test('a database opens that has the first released text of this migration', async (t) => {
  const database = await createEmptyDatabase(t);
  const released = hashes.map((hash, at) => releasedHashes.get(at) ?? hash);
  await withOwnClient(database.connectionString, 'test', (client) => migrateTo(client, released));
  const stage = new Stage(t, database);
  const replica = await stage.add();
  const applied = await stage.query('select hash from sluice_migrations.__drizzle_migrations order by id');
  t.strictSame(
    applied.map(({ hash }) => hash),
    released,
  );
  await stage.stop(replica);
});
