/** 3.0.0 has stored its default `retry` as numbers. After the upgrade, only a config file that states them gets them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import t from 'tap';
import { migrate } from '../../../src/db/migrate.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { deriveColumns } from '../../../src/engine/io/definitions/write-definitions.ts';
import { upstream } from '../../support/claimed-job.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { drawRules } from '../../support/drawn-rules.ts';
import { hangMs } from '../../support/eventually.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { testLogger } from '../../support/log.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { restore } from '../../support/releases/restore.ts';
import { Stage } from '../../support/stage.ts';

const release = 'b18150e4';
/** `calls`: after how many calls a job that always gets a 500 fails. null: it goes on. */
const cases = {
  usual: { put: {}, calls: null },
  'put-five': { put: { max_attempts: 5, max_throttles: 100 }, calls: null },
  'put-four': { put: { max_attempts: 4 }, calls: 4 },
  filed: { file: {}, calls: null },
  'filed-five': { file: { max_attempts: 5, max_throttles: 100 }, calls: 5 },
  'patched-five': { file: { max_attempts: 3 }, patch: { max_attempts: 5 }, calls: null },
};

t.test('no job gives up sooner, unless its config file states the 5', needsCommit(release), async (t) => {
  const api = await startRecordingApi(t, (response, { url }) => {
    if (url.endsWith('/held')) response.destroy();
    else sendJson(response, url.endsWith('/failing') ? 500 : 200, {});
  });
  const common = { base_url: api.url, allow_private_addresses: true, idempotency_header: null, timeout_ms: hangMs };
  const backoff = { base_ms: 86_400_000, cap_ms: 86_400_000 };
  const define = (retry: object) => ({ ...common, outage: null, pace: 'off', retry: { ...backoff, ...retry } });
  const all = Object.entries(cases);
  const upstreams = Object.fromEntries(all.flatMap(([name, { file }]) => (file ? [[name, define(file)]] : [])));
  const env = { SLUICE_CONFIG: join(t.testdir(), 'sluice.json') };
  writeFileSync(env.SLUICE_CONFIG, JSON.stringify({ upstreams }));
  const database = await createEmptyDatabase(t);
  const stage = new Stage(t, database);
  const old = await stage.add({ dist: releaseFile(release, 'dist'), env, onLine: () => {} });
  await old.client.call('PUT', '/admin/queues/backlog', { body: { paused: true } });
  const ids = {};
  for (const [name, { put, patch }] of all) {
    if (put) await old.client.call('PUT', `/admin/upstreams/${name}`, { body: define(put) });
    if (patch) await old.client.call('PATCH', `/admin/upstreams/${name}`, { body: { retry: patch } });
    const items = Object.entries({ failing: { method: 'PUT' }, held: {}, waiting: { queue: 'backlog' } });
    const batch = await old.client.submit(
      name,
      items.map(([kind, item]) => ({ idempotency_key: `${name}-${kind}`, path: `/${name}/${kind}`, ...item })),
    );
    ids[name] = batch.items.map(({ job_id }) => job_id);
    await old.client.waitForBatch(batch.batch_id, hangMs, ({ jobs }) => jobs.held === 1 && jobs.scheduled === 1);
  }
  await stage.stop(old);

  const lines: string[] = [];
  const { client } = await stage.add({ env, onLine: (line) => lines.push(line) });
  const warned = lines.filter((line) => line.includes('tries a failing job 5 times'));
  t.strictSame(
    warned.map((line) => JSON.parse(line).upstream),
    ['filed-five'],
  );
  await client.call('POST', '/admin/queues/backlog/resume');
  for (const [name, { calls }] of all) {
    const [failing, held, waiting] = ids[name];
    await client.waitForJob(waiting, hangMs, ({ state }) => state === 'succeeded');
    await client.call('PATCH', `/admin/upstreams/${name}`, { body: { retry: { base_ms: 1, cap_ms: 1 } } });
    await stage.query(`update sluice.parked_jobs set due_at = now() where job_id = '${failing}'`);
    const job = await client.waitForJob(
      failing,
      hangMs,
      ({ state, attempts }) => state === 'failed' || attempts.length > 6,
    );
    const count = (kind: string) => api.seen.filter(({ url }) => url === `/${name}/${kind}`).length;
    t.strictSame(
      [
        job.state === 'failed' ? count('failing') : null,
        (await client.job(held)).state,
        count('held'),
        count('waiting'),
      ],
      [calls, 'held', 1, 1],
      name,
    );
  }
  await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
  await assertInvariants(database.connectionString);
});

for (const [server, create] of [
  ['the embedded PostgreSQL', createEmptyDatabase],
  ["Debian's PostgreSQL", useInstalledPostgres],
] as const) {
  t.test(`the migration derives the columns that a write would, on ${server}`, async (t) => {
    const { connectionString } = await create(t);
    await restore(release, connectionString, 'https://api.example.test');
    const client = new pg.Client({ connectionString });
    await client.connect();
    try {
      for (const [at, rules] of (await drawRules(500)).entries()) {
        const retry = { max_attempts: 4 + (at % 2), max_throttles: 99 + (at % 3), for_s: 0 };
        const values = [`drawn-${at}`, { ...upstream({ retry }), rules }];
        await client.query('insert into sluice.upstreams (name, definition) values ($1, $2)', values);
      }
      await migrate(connectionString, initialQueue, testLogger());
      const { rows } = await client.query(
        `select definition, max_attempts as "maxAttempts", max_throttles as "maxThrottles", retry_for_s as "retryForSeconds",
                bounds_doubts as "boundsDoubts", holds_puts as "holdsPuts", retried_errors as "retriedErrors"
           from sluice.upstreams`,
      );
      const noErrors = { GET: [], POST: [], PUT: [], PATCH: [], DELETE: [] };
      t.ok(rows.some((row) => row.holdsPuts) && rows.some((row) => row.retriedErrors.POST), 'the control');
      t.strictSame(
        rows.map(({ definition: _, ...row }) => ({ ...row, retriedErrors: { ...noErrors, ...row.retriedErrors } })),
        rows.map(({ definition }) => deriveColumns(definition)),
      );
    } finally {
      await client.end();
    }
  });
}
