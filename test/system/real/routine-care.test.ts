/**
 * What administrators do to a database needs no person afterwards, loses no job and closes no limit. Only a restore pauses calls.
 * Uses Debian's PostgreSQL and pg_repack. For pg_upgrade, `TEST_OLD_BIN` and `TEST_NEW_BIN` can name the folders of other versions.
 */
// cspell:ignore vacuumdb reindexdb createdb bindir datadir
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { ResultPage } from '../../../src/clients/library/index.ts';
import { numberedItems, type TestClient } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { addUpstream, assertOneEffectEach } from '../../support/fleet.ts';
import {
  createInstalledPostgres,
  type InstalledPostgres,
  useInstalledPostgres,
} from '../../support/installed-postgres.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { expectError } from '../../support/log.ts';
import { startService } from '../../support/service.ts';

const sql = async (server: InstalledPostgres, text: string, database = 'postgres') =>
  (await server.run('psql', '--no-align', '--tuples-only', `--dbname=${database}`, `--command=${text}`)).trim();

/** Sends one batch, and returns its keys when all its jobs have ended. */
async function send(client: TestClient, prefix: string, count = 5): Promise<string[]> {
  const items = numberedItems(prefix, count);
  const { batch_id } = await client.submit('api', items);
  await waitForEnd(client, batch_id);
  return items.map((item) => item.idempotency_key);
}

/** Asks again after a 503. */
const waitForEnd = (client: TestClient, batchId: string) =>
  eventually('the batch to end', async () => (await client.batch(batchId)).status === 'completed');

async function addDailyLimit(t: Test, client: TestClient) {
  const upstream = await addUpstream(t, client, 'api');
  await client.putRateLimit('daily', { limit: 100_000, per: 86_400, upstreams: ['api'] });
  return upstream;
}

const readLimit = (client: TestClient) =>
  client.call<{ state: string; used: number }>('GET', '/admin/rate-windows/daily');
const readFeed = (client: TestClient, cursor: string) => client.call<ResultPage>('GET', `/v1/results?cursor=${cursor}`);
const keysOf = ({ items }: ResultPage) => items.map((item) => item.idempotency_key).sort();

/**
 * pg_repack gives itself a fixed 100 ms for a lock, and exits if that timer hits its next statement, as it can on a busy machine.
 * Sluice must work after such an unfinished run too.
 */
async function maintain(t: Test, server: InstalledPostgres, program: string, ...args: string[]): Promise<void> {
  await server.run(program, ...args).catch((error) => {
    if (!/statement timeout\s+DETAIL: query was: RESET statement_timeout/.test(error.message)) throw error;
    t.comment(`${program} has stopped at its own timeout`);
  });
}

t.test('calls flow while tables and indexes are rewritten', async (t) => {
  const server = await useInstalledPostgres(t);
  await sql(server, 'create extension pg_repack');
  const { client } = await startService(t, { databaseUrl: server.connectionString });
  const upstream = await addDailyLimit(t, client);
  const keys: string[] = [];
  // REINDEX can deadlock with a transaction that reads a table and then writes it. With this setting, Sluice is the victim.
  const patient = `--dbname=dbname=postgres options='-c deadlock_timeout=20s'`;
  const commands = [
    ['vacuumdb', '--full'],
    ['reindexdb', '--schema=sluice', patient],
    ['reindexdb', '--schema=sluice', '--concurrently'],
    ['pg_repack', '--dbname=postgres'],
  ] as const;
  for (const [program, ...args] of commands) {
    await t.test([program, ...args.filter((arg) => arg !== patient)].join(' '), async (t) => {
      let isRunning = true;
      const sendMeanwhile = async () => {
        while (isRunning) keys.push(...(await send(client, `during-${keys.length}`)));
      };
      await Promise.all([sendMeanwhile(), maintain(t, server, program, ...args).finally(() => (isRunning = false))]);
      const { next_cursor } = await readFeed(client, 'now');
      const after = await send(client, `after-${keys.length}`);
      keys.push(...after);
      t.same(keysOf(await readFeed(client, next_cursor)), after);
      assertOneEffectEach(t, await upstream.log(), keys);
      const { state, used } = await readLimit(client);
      t.equal(state, 'open');
      t.ok(used >= keys.length, 'the limit has its count');
      const isOriginal = 'select written_by = xmin and written_to = tableoid from sluice.origin';
      t.equal(await sql(server, isOriginal), 't', 'version 1.0.0 sees no restore either');
    });
  }
  await assertInvariants(server.connectionString);
});

t.test('a restored dump pauses calls', async (t) => {
  const server = await useInstalledPostgres(t);
  const first = await startService(t, { databaseUrl: server.connectionString });
  const upstream = await addDailyLimit(t, first.client);
  const keys = await send(first.client, 'before');
  await first.stop();
  const dump = join(server.data, '..', 'sluice.dump');
  await server.run('pg_dump', '--format=custom', '--schema=sluice', '--schema=sluice_migrations', `--file=${dump}`);
  await server.run('createdb', 'restored');
  await server.run('pg_restore', '--dbname=restored', dump);
  // Two restores into new servers can give the table the same oid.
  const inRestored = (text: string) => sql(server, text, 'restored');
  await inRestored(`update sluice.origin set written_to = tableoid`);
  await inRestored('create extension pg_repack');
  const databaseUrl = server.connectionString.replace(/postgres$/, 'restored');
  const { client } = await startService(t, { databaseUrl });
  const isPaused = async () => {
    const { problems } = await client.call<{ problems: { kind: string }[] }>('GET', '/admin/overview');
    return problems.some(({ kind }) => kind === 'paused');
  };
  await eventually('the pause', isPaused);

  await maintain(t, server, 'pg_repack', '--dbname=restored', '--table=sluice.origin');
  const { batch_id, items } = await client.submit('api', numberedItems('after', 1));
  const explained = await client.call<object>('GET', `/v1/jobs/${items[0]!.job_id}/explain`);
  t.match(JSON.stringify(explained), /restored/, 'pg_repack does not end the pause');
  assertOneEffectEach(t, await upstream.log(), keys);

  await client.admin.resume({ unfinished: 'send' });
  await client.waitForBatch(batch_id);
  assertOneEffectEach(t, await upstream.log(), [...keys, 'after-0001']);
});

t.test('a new password in the files of both URLs is used when the old sessions end', async (t) => {
  const server = await useInstalledPostgres(t);
  await sql(server, `create role app login password 'first'`);
  await sql(server, 'create database jobs owner app');
  const folder = t.testdir();
  const env = { DATABASE_URL_FILE: join(folder, 'url'), SLUICE_DIRECT_URL_FILE: join(folder, 'direct') };
  const { host } = new URL(server.connectionString);
  const writeUrls = (password: string) =>
    Promise.all(Object.values(env).map((path) => writeFile(path, `postgresql://app:${password}@${host}/jobs\n`)));
  await writeUrls('first');
  const { client, waitForLine } = await startService(t, { env });
  const upstream = await addUpstream(t, client, 'api', { perSecond: 20 });
  const items = numberedItems('flowing', 60);
  const { batch_id } = await client.submit('api', items);

  expectError(t, /password authentication failed|terminating connection/);
  await sql(server, `alter role app password 'second'`);
  await sql(server, `select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'`);
  await waitForLine((line) => /password authentication failed/.test(JSON.stringify(line)));
  await writeUrls('second');

  await waitForEnd(client, batch_id);
  const keys = items.map((item) => item.idempotency_key);
  assertOneEffectEach(t, await upstream.log(), keys);
  const listeners = `select count(*) from pg_stat_activity where application_name = 'sluice listen'`;
  await t.resolves(eventually('notifications', async () => (await sql(server, listeners)) === '1'));
});

t.test(
  'after pg_upgrade of a server that was once promoted, a limit has its count and a cursor continues',
  async (t) => {
    const old = await useInstalledPostgres(t, { bin: process.env.TEST_OLD_BIN });
    await old.stop();
    await writeFile(join(old.data, 'standby.signal'), '');
    await old.start();
    await old.run('pg_ctl', 'promote');
    const { client } = await startService(t, { databaseUrl: old.connectionString });
    const upstream = await addDailyLimit(t, client);
    const read = await send(client, 'read');
    const { next_cursor } = await readFeed(client, 'now');
    const unread = await send(client, 'unread');
    const { used } = await readLimit(client);
    t.equal(await sql(old, 'select timeline from sluice.origin'), '2');

    // The service keeps running.
    await old.stop();
    const upgraded = await createInstalledPostgres(t, { bin: process.env.TEST_NEW_BIN, replaces: old });
    const folders = [`--old-bindir=${old.bin}`, `--old-datadir=${old.data}`, `--new-datadir=${upgraded.data}`];
    await upgraded.run('pg_upgrade', ...folders, `--new-bindir=${upgraded.bin}`, '--no-sync');
    await upgraded.start();
    t.comment(await sql(upgraded, 'select version()'));

    await eventually('a claim', async () => (await sql(upgraded, 'select timeline from sluice.origin')) === '1');
    const limit = await eventually('a response', () => readLimit(client));
    t.same([limit.state, limit.used], ['open', used]);
    const after = await send(client, 'after');
    t.same(keysOf(await readFeed(client, next_cursor)), [...after, ...unread]);
    assertOneEffectEach(t, await upstream.log(), [...read, ...unread, ...after]);
  },
);
