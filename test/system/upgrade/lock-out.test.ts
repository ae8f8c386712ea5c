/**
 * The migration locks the previous release out, also if an operator has left its replicas running. A start that is refused for its
 * settings does not migrate. The logs of the APIs show what became of each job, and which version has made each call.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { version } from '../../../src/system/version.ts';
import { numberedItems } from '../../support/client.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { assertOneEffectEach } from '../../support/fleet.ts';
import { serviceUrl } from '../../support/given-server.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { startNode } from '../../support/program.ts';
import { programFile } from '../../support/quick-program.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { type Member, Stage, type StartOptions } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';
import { repeat } from './repeat.ts';
import { readVersion } from './troubled-work.ts';

/** 3.0.0, the latest release that this version locks out. */
const release = 'b18150e4';
/** 1.12.0, whose config files this version can refuse. */
const releaseOf1x = 'd862c587';
const stepsBack = /has taken over the database: this process starts no more calls/;
const refusesToStart = /has taken over the database: it needs version 4\.0\.0 or later/;
const [inFlight, backlog] = [3, 20];

async function setup(t: Test, commit = release) {
  const dist = releaseFile(commit, 'dist');
  const database = await createEmptyDatabase(t);
  return { dist, database, stage: new Stage(t, database) };
}

/** The first calls take effect, and their responses wait at a gate. The other jobs wait in a paused queue. */
async function startWork(t: Test, { client }: Member, name: string, definition: object) {
  const api = await useUpstream(t, { rules: [{ answer: { gate: 'responses' } }] });
  await client.putUpstream(name, api.url, { timeout_ms: hangMs, ...definition });
  const items = numberedItems(name, inFlight + backlog).map((item, at) => ({
    ...item,
    path: `/${item.idempotency_key}`,
    queue: at < inFlight ? 'default' : 'backlog',
  }));
  const { batch_id } = await client.submit(name, items);
  await eventually(`the first calls to ${name}`, () => api.log.requests.length === inFlight);
  return { api, batchId: batch_id, keys: items.map((item) => item.idempotency_key) };
}

t.test('replicas of 3.0.0 that are left running do no harm', needsCommit(release), async (t) => {
  const { dist, database, stage } = await setup(t);
  const lines: string[] = [];
  const [oldWorker, oldApi] = await Promise.all([
    stage.add({ dist, env: { SLUICE_LEASE_SECONDS: '15' }, onLine: (line) => lines.push(line) }),
    stage.add({ dist, env: { SLUICE_ROLES: 'api' }, onLine: () => undefined }),
  ]);
  await oldWorker.client.call('PUT', '/admin/queues/backlog', { body: { paused: true } });
  const keyed = await startWork(t, oldWorker, 'keyed', {});
  const keyless = await startWork(t, oldWorker, 'keyless', { idempotency_header: null });

  // No new worker runs yet, so only the old one could take the backlog.
  const { client } = await stage.add({ env: { SLUICE_ROLES: 'api' } });
  await client.call('POST', '/admin/queues/backlog/resume');
  for (const { api } of [keyed, keyless]) api.release('responses');
  await eventually('the old worker notices the migration', () => lines.some((line) => stepsBack.test(line)));

  await t.test('a replica without workers accepts nothing, and changes nothing', async (t) => {
    const lists = ['/v1/batches', '/v1/jobs', '/admin/upstreams', '/admin/rate-limits', '/admin/queues'];
    const readStored = async () => {
      const pages = await Promise.all(lists.map((path) => client.call<{ items: object[] }>('GET', path)));
      return pages.map(({ items }) => items.map((item) => ['state', 'revision'].map((name) => item[name])));
    };
    const before = await readStored();
    const items = [{ upstream: 'keyed', path: '/late', idempotency_key: 'late' }];
    const requests: Array<[method: string, path: string, body?: object]> = [
      ['POST', '/v1/batches', { items }],
      ['POST', `/v1/batches/${keyed.batchId}/cancel`],
      ['PUT', '/admin/upstreams/late', { base_url: keyed.api.url, allow_private_addresses: true }],
      ['PATCH', '/admin/upstreams/keyed', { timeout_ms: 1234 }],
      ['POST', '/admin/upstreams/keyless/pause'],
      ['PUT', '/admin/rate-limits/late', { limit: 1, per: 3600, upstreams: ['keyed'] }],
      ['PUT', '/admin/queues/late', {}],
    ];
    for (const [method, path, body] of requests) {
      const { status } = await oldApi.client.send(method, path, { body });
      t.ok(status >= 500, `${method} ${path} gets ${status}`);
    }
    t.strictSame(await readStored(), before);
  });

  await stage.add();
  await t.test('this version makes all later calls, and no job is lost or doubled', async (t) => {
    const ends = [];
    for (const { api, batchId, keys } of [keyed, keyless]) {
      const { jobs } = await client.waitForBatch(
        batchId,
        hangMs,
        ({ jobs }) => jobs.succeeded! + jobs.held! === keys.length,
      );
      ends.push([jobs.succeeded, jobs.held]);
      t.strictSame([...new Set(api.log.requests.slice(inFlight).map(readVersion))], [version]);
    }
    const expected = [
      [inFlight + backlog, 0],
      [backlog, inFlight],
    ];
    t.strictSame(ends, expected, 'only the calls in flight without a key need a person');
    assertOneEffectEach(t, keyed.api.log, keyed.keys);
    const arrived = keyless.api.log.requests.map(({ path }) => path.slice(1));
    t.strictSame(arrived.sort(), keyless.keys, 'each call without a key has arrived once');
  });

  t.equal(lines.filter((line) => stepsBack.test(line)).length, 1, 'the old worker logs the cause once');
  for (const roles of ['api', 'worker']) {
    const start = stage.add({ dist, env: { SLUICE_ROLES: roles }, onLine: () => undefined });
    await t.rejects(start, refusesToStart, `3.0.0 refuses to start with the role ${roles}`);
  }
  await Promise.all([oldWorker, oldApi].map((replica) => stage.kill(replica)));
  await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
  await assertInvariants(database.connectionString);
});

t.test('a migration beside a busy worker of 3.0.0 loses and doubles no job', needsCommit(release), async (t) => {
  const { dist, database, stage } = await setup(t);
  const old = await stage.add({ dist, onLine: () => undefined });
  const api = await useUpstream(t, { rules: [{ answer: { delayMs: 100 } }] });
  await old.client.putUpstream('keyless', api.url, { idempotency_header: null, timeout_ms: hangMs });
  const accepted: string[] = [];
  const stopLoad = repeat(t, 20, async (turn) => {
    const items = numberedItems(`busy-${turn}`, 5).map((item) => ({ ...item, path: `/${item.idempotency_key}` }));
    // From the migration on, the old replica refuses them.
    const batch = await old.client.submit('keyless', items).catch(() => undefined);
    if (batch) accepted.push(...items.map((item) => item.idempotency_key));
  });
  await eventually('the first calls', () => api.log.requests.length > 0);
  const { client } = await stage.add();
  await stopLoad();

  const jobs = await eventually('the ends', async () => {
    const all = [];
    for await (const job of client.listJobs()) all.push(job);
    return all.every(({ state }) => state === 'succeeded' || state === 'held') && all;
  });
  await stage.kill(old);
  const arrived = api.log.requests.map(({ path }) => path.slice(1));
  t.equal(new Set(arrived).size, arrived.length, 'no call is repeated');
  const held = jobs.filter(({ state }) => state === 'held').map((job) => job.idempotency_key);
  const lost = accepted.filter((key) => !arrived.includes(key) && !held.includes(key));
  t.strictSame(lost, [], `each of ${accepted.length} jobs has arrived, or is one of ${held.length} held jobs`);
  await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
  await assertInvariants(database.connectionString);
});

t.test(
  'a start that is refused for its settings leaves the database to 1.12.0',
  needsCommit(releaseOf1x),
  async (t) => {
    const { dist, database, stage } = await setup(t, releaseOf1x);
    const api = await useUpstream(t);
    const file = join(t.testdir(), 'sluice.json');
    const withFile = (content: object | string, env?: StartOptions['env']) => {
      writeFileSync(file, typeof content === 'string' ? content : JSON.stringify(content));
      return { SLUICE_CONFIG: file, DATABASE_URL: serviceUrl(database.connectionString), ...env };
    };
    const start = (content: object | string, { env, ...options }: StartOptions = {}) =>
      stage.add({ ...options, env: withFile(content, env) });
    const migrate = (main: string, content: object | string, env?: StartOptions['env']) =>
      startNode(t, [main, 'migrate'], { env: withFile(content, env) }).ended;
    const sendOne = async ({ client }: Member, key: string) => {
      const { batch_id } = await client.submit('shop', [{ idempotency_key: key }]);
      return (await client.waitForBatch(batch_id)).jobs.succeeded;
    };
    const countMigrations = async () =>
      (await stage.query('select from sluice_migrations.__drizzle_migrations')).length;

    // `sluice check` refuses the header `none`, and `burst` in a sliding window.
    const common = { base_url: api.url, allow_private_addresses: true };
    const stopRules = { rules: [{ status: 403, then: 'stop' }] };
    const fileWith = (shop: object, stops: object = stopRules, burst = 5) => ({
      upstreams: { shop: { ...common, ...shop }, stopping: { ...common, idempotency_header: 'none', ...stops } },
      rate_limits: { all: { limit: 1000, per: 1, burst, queues: ['default'] } },
    });
    // 1.12.0 shows `fuse` in each GET, so files have it.
    const [header, fuse] = [{ idempotency_header: 'Idempotency-Key' }, { fuse: { statuses: [401, 403] } }];
    const [applied, stated] = [fileWith({}, fuse), fileWith(header)];
    const mended = fileWith({ ...header, key_ttl_s: 86_400 }, { ...stopRules, idempotency_header: null }, 0);
    const running = await start(applied, { dist });
    const migrations = await countMigrations();

    const refusals: Array<[name: string, content: object | string, message: RegExp, env?: StartOptions['env']]> = [
      ['a bad variable', mended, /SLUICE_LEASE_SECONDS/, { SLUICE_LEASE_SECONDS: 'soon' }],
      ['a malformed file', '{"upstreams": {', /sluice\.json/],
      ['the field fuse', fileWith(header, fuse), /upstreams\/stopping\/fuse/],
      ['an upstream without idempotency_header', fileWith({}), /upstreams\/shop\/idempotency_header/],
      ['a header without key_ttl_s', stated, /upstreams\/shop\/key_ttl_s/],
    ];
    for (const [name, content, message, env] of refusals) {
      await t.rejects(start(content, { env, onLine: () => undefined }), message, `serve refuses ${name}`);
      const { code, stderr } = await migrate(programFile(), content, env);
      t.not(code, 0, `migrate refuses ${name}`);
      t.ok(message.test(stderr), 'it names the cause', { stderr });
      t.equal(await countMigrations(), migrations, 'no migration has run');
    }
    t.equal(await sendOne(running, 'running'), 1, 'a replica of 1.12.0 runs on');
    await stage.stop(running);
    const { code, stderr } = await migrate(join(dist, 'main.js'), applied);
    t.equal(code, 0, 'migrate of 1.12.0 succeeds', { stderr });
    const old = await start(applied, { dist });
    t.equal(await sendOne(old, 'restarted'), 1, '1.12.0 starts again');
    await stage.stop(old);

    const lines: string[] = [];
    const upgraded = await start(mended, { onLine: (line) => lines.push(line) });
    const { rules } = await upgraded.client.admin.upstreams.get('stopping');
    t.strictSame(rules, [{ status: 403, then: 'stop' }], 'the corrected file applies');
    t.notMatch(lines.join('\n'), /differs from a definition|"level":[56]0/, 'it logs no difference and no error');
    t.equal(await sendOne(upgraded, 'upgraded'), 1, 'the new version sends');
    t.strictSame(
      api.log.requests.map(({ key }) => key),
      ['running', 'restarted', 'upgraded'],
    );
  },
);
