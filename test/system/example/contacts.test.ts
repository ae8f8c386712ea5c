/**
 * The example application under load, judged by the API's log and the application's tables.
 * The test stands in for the request handlers: in each round, it saves the next version of every record.
 * EXAMPLE_RECORDS and EXAMPLE_ROUNDS set the size.
 */
import type pg from 'pg';
import t, { type Test } from 'tap';
// @ts-expect-error: the example is plain JavaScript
import { saveContact } from '../../../examples/contacts/store.mjs';
import { systemClock as clock } from '../../../src/system/clock.ts';
import { createEmptyDatabase, createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { useOwnPostgres } from '../../support/own-postgres.ts';
import { startExample } from './application.ts';
import { type Crm, startCrm } from './crm.ts';

const ids = Array.from({ length: Number(process.env.EXAMPLE_RECORDS ?? 20) }, (_, id) => String(id));
const rounds = Number(process.env.EXAMPLE_ROUNDS ?? 12);
const patienceMs = 600_000;

t.test('with 429s, 500s and kills, no record goes back, and each event gets one result', async (t) => {
  const crm = await startCrm(t, { throttles: 0.01, failures: 0.05 });
  const database = await useOwnPostgres(t);
  await database.admin('create database application');
  const APP_DATABASE_URL = new URL('/application', database.connectionString).href;
  // A wide limit leaves fewer updates to supersede, and more calls that could overtake each other.
  const options = { database, APP_DATABASE_URL, crmUrl: crm.url, callsPerSecond: 1000 };
  const { pool, killReplica, killApplication } = await startExample(t, options);
  for (let version = 1; version <= rounds; version++) {
    const before = crm.log.length;
    const hanging = version === Math.ceil(rounds / 4) ? crm.hangOnce() : undefined;
    await saveAll(pool, version);
    // The kills and the next round meet calls and results that are under way.
    await eventually('a part of the round', () => crm.log.length >= before + 7, patienceMs);
    if (hanging !== undefined) await killReplica((await hanging).key);
    if (version % 6 === 1) await killApplication();
    if (version === Math.ceil(rounds / 2)) await database.stop('killed').then(database.start);
  }
  await judge(t, crm, pool);
  t.strictSame(new Set(crm.log.map(({ status }) => status)), new Set([200, 429, 500]));
});

t.test('under a limit of 20 a second, supersede keeps the backlog as small as the number of records', async (t) => {
  const crm = await startCrm(t);
  const database = await createTestDatabase(t);
  const APP_DATABASE_URL = (await createEmptyDatabase(t)).connectionString;
  const { pool } = await startExample(t, { database, APP_DATABASE_URL, crmUrl: crm.url, callsPerSecond: 20 });
  // Spreads 20,000 updates over most of a minute. A burst would need fewer calls.
  const roundMs = ids.length * 2.8;
  const startMs = clock.monotonicMs();
  for (let version = 1; version <= rounds; version++) {
    await clock.sleep(Math.max(0, startMs + (version - 1) * roundMs - clock.monotonicMs()));
    await saveAll(pool, version);
  }
  await untilNoEvent(pool, `state = 'new' and item->>'method' = 'PUT'`);
  const before = crm.log.length;
  t.comment(`submitted in ${Math.round(clock.monotonicMs() - startMs)} ms`);
  await judge(t, crm, pool);
  const backlog = new Set(crm.log.slice(before).map(({ key }) => key));
  t.ok(backlog.size <= 3 * ids.length, 'at most a running update, a waiting update and a welcome for each record');
});

async function saveAll(pool: pg.Pool, version: number): Promise<void> {
  await Promise.all(ids.map((id) => saveContact(pool, id, { version })));
}

async function untilNoEvent(pool: pg.Pool, condition: string): Promise<void> {
  const isDone = async () => (await pool.query(`select from outbox where ${condition} limit 1`)).rowCount === 0;
  await eventually(`no event with ${condition}`, isDone, patienceMs);
}

async function judge(t: Test, { log }: Crm, pool: pg.Pool): Promise<void> {
  await untilNoEvent(pool, 'results = 0');
  const paths = ids.map((id) => `/contacts/${id}`);
  const applied = log.filter((call) => call.applied);
  const histories = paths.map((path) => applied.filter((call) => call.path === path).map(({ body }) => body.version!));
  const wentBack = histories.filter((versions) => versions.some((version, n) => version < (versions[n - 1] ?? 0)));
  t.strictSame(wentBack, [], 'no record goes back');
  t.strictSame(new Set(histories.map((versions) => versions.at(-1))), new Set([rounds]), 'each ends with its newest');
  const welcomes = new Map(applied.filter(({ path }) => path === '/welcomes').map(({ key, body }) => [key, body.to]));
  t.strictSame([...welcomes.values()].sort(), paths.sort(), 'each is welcomed under one idempotency key');

  const { rows } = await pool.query('select key, state, detail, results from outbox');
  t.equal(rows.length, ids.length * rounds + welcomes.size);
  const confirmed = new Set(log.filter(({ status }) => status === 200).map(({ key }) => key));
  const wrong = rows.filter(
    ({ key, state, detail, results }) =>
      results !== 1 || !(state === 'succeeded' ? confirmed.has(key) : detail === 'superseded'),
  );
  t.strictSame(wrong, [], 'each event has one result: a success that the API confirms, or superseded');
  const superseded = rows.filter(({ detail }) => detail === 'superseded').length;
  const count = (status: number) => `${log.filter((call) => call.status === status).length} with ${status}`;
  t.comment(`${rows.length} events, ${superseded} superseded; ${log.length} calls, ${count(429)}, ${count(500)}`);
}
