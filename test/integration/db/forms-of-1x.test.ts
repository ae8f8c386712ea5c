/** A database of 1.12.0 can hold rows in the forms of all releases before it. They are rewritten, and their work goes on. */
// cspell:ignore proname pronamespace
import { randomUUID } from 'node:crypto';
import { readMigrationFiles } from 'drizzle-orm/migrator';
import pg from 'pg';
import t, { type Test } from 'tap';
import { openDatabase } from '../../../src/db/database.ts';
import { fn } from '../../../src/db/functions.ts';
import { migrate } from '../../../src/db/migrate.ts';
import { claimJobs } from '../../../src/engine/io/claim/claim-jobs.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { reap } from '../../../src/engine/worker/maintenance.ts';
import { storeCallbacks } from '../../../src/features/submit/callbacks.ts';
import { systemClock } from '../../../src/system/clock.ts';
import { newWorker } from '../../support/claims.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { testLogger } from '../../support/log.ts';

const logger = testLogger();
const migrationsOf1x = readMigrationFiles({ migrationsFolder: 'drizzle' }).slice(0, 91);
const upstreams = {
  api: {},
  reconciled: { reconcile: { path: '/orders?key={key}' } },
  searched: { lookups: [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}' }] },
};

type Row = Readonly<Record<string, unknown>>;

/** @param role owns the tables, and migrates them */
async function setup(t: Test, role?: string) {
  const url = new URL((await createEmptyDatabase(t)).connectionString);
  const client = new pg.Client({ connectionString: url.href });
  client.on('error', () => undefined);
  await client.connect();
  t.teardown(() => client.end());
  const rows = async (text: string, values?: unknown[]) => (await client.query(text, values)).rows;
  if (role !== undefined) {
    await rows(`create role ${role} login password 'secret'`);
    t.teardown(() => rows(`drop owned by ${role} cascade; drop role ${role}`));
    await rows(`grant create on database ${url.pathname.slice(1)} to ${role}; set role ${role}`);
    Object.assign(url, { username: role, password: 'secret' });
  }
  await rows(migrationsOf1x.flatMap(({ sql }) => sql).join(';\n'));
  await rows(`
    create schema sluice_migrations;
    create table sluice_migrations.__drizzle_migrations (id serial, hash text, created_at bigint);
    insert into sluice_migrations.__drizzle_migrations (created_at) values (${migrationsOf1x.at(-1)!.folderMillis});
    reset role`);

  async function insert(table: string, row: Row): Promise<Row> {
    const columns = Object.keys(row).map(pg.escapeIdentifier).join();
    const given = `jsonb_populate_record(null::sluice.${table}, $1)`;
    return (
      await rows(`insert into sluice.${table} (${columns}) select ${columns} from ${given} returning *`, [row])
    )[0];
  }
  const lanes = new Map<string, Row>();
  for (const [name, fields] of Object.entries(upstreams)) {
    const definition = { base_url: 'https://api.example.test', idempotency_header: null, paused: false, ...fields };
    await insert('upstreams', { name, definition });
    const group = await insert('lane_groups', { queue: 'default', upstream: name });
    lanes.set(name, await insert('lanes', { group_id: group.id, tenant: 'default', partition_key: '' }));
  }

  /** A batch of one job. `state` has the columns that each row of a job's state needs. */
  async function addJob(key: string, fields: Row = {}) {
    const [id, batch_id] = [randomUUID(), randomUUID()];
    const { upstream = 'api' } = fields;
    const lane = lanes.get(upstream as string)!;
    const [{ seq }] = await rows(`select nextval('sluice.job_seq') as seq`);
    const place = { lane_id: lane.id, rank: 0, seq };
    const counts = { total: 1, accepted: 1, duplicate: 0, conflict: 0, rejected: 0 };
    await insert('batches', { id: batch_id, tenant: 'default', ...counts });
    await insert('jobs', {
      ...{ id, batch_id, item_index: 0, tenant: 'default', queue: 'default', upstream, ...place },
      ...{ idempotency_key: key, key_source: 'given', method: 'POST', path: '/orders', ...fields },
    });
    return { id, batch_id, group_id: lane.group_id, state: { job_id: id, cost: 1, ...place } };
  }
  const endJob = (job_id: string) => insert('done_jobs', { job_id, state: 'succeeded', ended_at: 'now', calls: 1 });

  async function upgrade() {
    await migrate(url.href, initialQueue, logger);
    const database = openDatabase({ connectionString: url.href, max: 2, logger });
    t.teardown(() => database.close());
    return database;
  }
  const schemas = async () =>
    (await rows(`select nspname from pg_namespace where nspname like 'sluice_fn%'`)).map(({ nspname }) => nspname);
  return { rows, insert, lanes, addJob, endJob, upgrade, schemas };
}

t.test('each callback is stored once, when its batch has ended', async (t) => {
  const { rows, insert, addJob, endJob, upgrade } = await setup(t);
  const hook = { upstream: 'api', path: '/hook' };
  const [ended, unnoticed, inBoth, open] = [await addJob('a'), await addJob('b'), await addJob('c'), await addJob('d')];
  for (const { id } of [ended, unnoticed, inBoth]) await endJob(id);
  await insert('ready_jobs', { ...open.state, eligible_at: 'now' });
  const deleted = { id: null, batch_id: randomUUID() };
  for (const { id, batch_id } of [ended, inBoth, open, deleted])
    await insert('batch_callbacks', { batch_id, ...hook, waits_for: id });
  for (const { id, batch_id } of [unnoticed, inBoth])
    await insert('batch_ends', { batch_id, ...hook, events: ['ended'], state: 'waiting', waits_for: id });

  const database = await upgrade();
  const reported = async () => {
    await storeCallbacks(database, logger);
    const bodies = await rows(`select body::json from sluice.jobs where path = '/hook'`);
    return bodies.map(({ body }) => body.batch_id).sort();
  };
  const idsOf = (...jobs: Array<{ batch_id: string }>) => jobs.map(({ batch_id }) => batch_id).sort();
  t.strictSame(await reported(), idsOf(ended, unnoticed, inBoth));
  t.strictSame(await reported(), idsOf(ended, unnoticed, inBoth), 'a second round adds none');
  await rows(`select ${fn}.cancel_jobs(array[$1::uuid], now())`, [open.id]);
  t.strictSame(await reported(), idsOf(ended, unnoticed, inBoth, open));
  t.strictSame(await rows('select from sluice.batch_ends'), []);
});

t.test('a lease gets its step, so that only a call of its dead worker counts as an attempt', async (t) => {
  const { rows, insert, addJob, upgrade } = await setup(t);
  const called = { calls: 1, first_sent_at: 'now' };
  const lost = { ...called, outcome_unknown: true };
  const pack = { pack_id: randomUUID() };
  const cases: Record<string, readonly [step: string, job: Row, lease: Row]> = {
    first: ['call', { upstream: 'reconciled', asks_first: true }, {}],
    repeat: ['call', {}, lost],
    after_error: ['call', { upstream: 'reconciled' }, called],
    after_absence: ['call', { upstream: 'reconciled', asks_first: true }, called],
    'sluice-callback-1': ['call', { upstream: 'reconciled', key_source: 'derived' }, lost],
    reconcile: ['lookup', { upstream: 'reconciled' }, lost],
    asks_in_doubt: ['lookup', { asks_first: true }, lost],
    asks: ['lookup', { upstream: 'searched', asks_first: true }, called],
    replacement: ['lookup', { upstream: 'searched', asks_first: true }, { first_sent_at: 'now' }],
    probe: ['probe', {}, { ...lost, probes_path: true }],
    stored: ['call', { upstream: 'reconciled' }, { ...lost, step: 'call' }],
    poll: ['poll', { operation: {} }, { ...called, ...pack }],
    packed: ['pack', { upstream: 'reconciled' }, { ...lost, ...pack }],
    ticket: ['live', {}, { rank: 1_000_000 }],
  };
  const deadWorker = { worker_id: randomUUID(), eligible_at: 'now', admitted_at: 'now', epoch: 2 };
  for (const [key, [, fields, lease]] of Object.entries(cases)) {
    const { state, group_id } = await addJob(key, fields);
    await insert('running_jobs', { ...state, group_id, ...deadWorker, ...lease });
  }

  const database = await upgrade();
  const join = 'x join sluice.jobs j on j.id = x.job_id order by j.seq';
  t.strictSame(
    await rows(`select j.idempotency_key as key, x.step from sluice.running_jobs ${join}`),
    Object.entries(cases).map(([key, [step]]) => ({ key, step })),
  );
  // These rows lack the operation, the pack and the live lane that they stand for.
  await rows(`delete from sluice.running_jobs where step in ('poll', 'pack', 'live')`);
  await reap({ database, clock: systemClock });
  t.strictSame(await rows('select from sluice.running_jobs'), []);
  t.strictSame(
    (await rows(`select j.idempotency_key as key from sluice.attempts ${join}`)).map(({ key }) => key),
    Object.keys(cases).filter((key) => cases[key]![0] === 'call'),
  );
});

t.test('an ordering key goes on if its head has ended unnoticed, and waits if its head is held', async (t) => {
  const { rows, insert, addJob, endJob, upgrade } = await setup(t);
  const held = { state: 'held', reason: 'outcome_unknown' };
  for (const key of ['ended', 'dismissed', 'held']) {
    const fields = { ordering_key: key };
    const [head, next] = [await addJob(`${key}-1`, fields), await addJob(`${key}-2`, fields)];
    const order = await insert('ordering_keys', { id: randomUUID(), head: head.id });
    for (const { id, state } of [head, next])
      await insert('ordered_jobs', { job_id: id, order_id: order.id, position: state.seq, is_open: true });
    await insert('parked_jobs', { ...next.state, state: 'ready' });
    if (key === 'ended') await endJob(head.id);
    else await insert('parked_jobs', { ...head.state, ...held, dismissed_at: key === 'held' ? null : 'now' });
  }

  const database = await upgrade();
  await claimJobs(database, { workerId: await newWorker(database), slots: 10 });
  t.strictSame(
    await rows(`select idempotency_key as key from sluice.jobs join sluice.running_jobs on job_id = id order by 1`),
    [{ key: 'dismissed-2' }, { key: 'ended-2' }],
  );
});

t.test('tokens get their codes, and targets and live lanes lose what nothing would clear', async (t) => {
  const { rows, insert, lanes, upgrade } = await setup(t);
  const sentence = 'Sluice will ask again, because the token endpoint refused the request with 400';
  const tokens: ReadonlyArray<readonly [Row, code: string | null]> = [
    [{ error: sentence }, 'unconfirmed_refusal'],
    [{ error: sentence, error_code: 'delayed' }, 'delayed'],
    [{ error: 'other words' }, 'delayed'],
    [{ error: 'other words', refused_at: 'now' }, 'refused'],
    [{}, null],
  ];
  for (const [nth, [fields]] of tokens.entries()) {
    const account = { upstream: 'api', partition_key: String(nth) };
    await insert('accounts', account);
    await insert('tokens', { ...account, credentials_version: 1, ...fields });
  }
  await insert('targets', { kind: 'upstream', name: 'api', memory: { isolation: { calls: 3 }, unproven: [1, 2] } });
  const { group_id, id: laneOfJobs } = lanes.get('reconciled')!;
  const stopped = { group_id, partition_key: '', closed_by: 'stopped', opens_at: 'infinity' };
  const live = await insert('lanes', { tenant: 'default/live', ...stopped });
  for (const lane_id of [laneOfJobs, live.id])
    await insert('stops', { lane_id, state: 'stopped', job_id: randomUUID(), status: 401, at: 'now' });

  await upgrade();
  t.strictSame(
    (await rows('select error_code from sluice.tokens order by partition_key')).map(({ error_code }) => error_code),
    tokens.map(([, code]) => code),
  );
  t.strictSame(await rows('select memory from sluice.targets'), [{ memory: { unproven: [1, 2] } }]);
  t.strictSame(await rows('select lane_id from sluice.stops'), [{ lane_id: laneOfJobs }]);
  const ticket = { id: randomUUID(), tenant: 'default', queue: 'default', upstream: 'reconciled', cost: 1, epoch: 0 };
  await rows(`select ${fn}.post_tickets($1, '{}', '{}', 60000)`, [JSON.stringify([ticket])]);
  t.strictSame(await rows('select closed_by from sluice.lanes where id = $1', [live.id]), [{ closed_by: null }]);
});

t.test('the functions of all earlier releases go, and those of an administrator stay', async (t) => {
  const { rows, upgrade, schemas } = await setup(t);
  const body = `returns int language sql as 'select 1'`;
  for (const nth of [1, 2, 3, 4]) {
    await rows(`
      create schema sluice_fn_${nth};
      create function sluice_fn_${nth}.new_locked_window(rule sluice.rate_limits default null) ${body}`);
  }
  await rows(`
    create function sluice.insert_single(p_tenant text) ${body};
    create function sluice.ramp_room(d sluice.cooldowns) ${body};
    create function sluice.daily_report() ${body}`);

  await upgrade();
  t.strictSame(await schemas(), [fn]);
  t.strictSame(await rows(`select proname from pg_proc where pronamespace = 'sluice'::regnamespace`), [
    { proname: 'daily_report' },
  ]);
});

t.test('functions that another role owns refuse the upgrade with a remedy, and nothing changes', async (t) => {
  const role = `owner_${process.pid}`;
  const { rows, upgrade, schemas } = await setup(t, role);
  for (const nth of [1, 2, 3]) await rows(`create schema sluice_fn_${nth} authorization ${role}`);
  await rows('create schema sluice_fn_foreign');

  await t.rejects(upgrade(), { name: 'UnfitDatabaseError', message: /run DROP SCHEMA sluice_fn_foreign CASCADE as/ });
  t.equal((await schemas()).length, 4);
  t.equal((await rows('select from sluice_migrations.__drizzle_migrations')).length, 1);
  await rows('drop schema sluice_fn_foreign cascade');
  await upgrade();
  t.strictSame(await schemas(), [fn]);
});

const droppedTables = ['batch_callbacks', 'cooldowns', 'paces', 'recent_failures', 'stored_functions'];
for (const [what, source] of [
  ['column', 'sluice.parked_jobs'],
  ['function', 'sluice_fn_1.one()'],
  ...droppedTables.map((table) => ['table', `sluice.${table}`]),
]) {
  t.test(`an administrator's view of ${source} refuses the upgrade by its name, and nothing changes`, async (t) => {
    const { rows, upgrade, schemas } = await setup(t);
    await rows(`create schema sluice_fn_1; create function sluice_fn_1.one() returns int language sql as 'select 1'`);
    await rows(`create view public.report as select * from ${source}`);

    const message = new RegExp(`view (public\\.)?report depends on ${what}`);
    await t.rejects(upgrade(), { name: 'UnfitDatabaseError', message });
    t.strictSame(await schemas(), ['sluice_fn_1']);
    await rows('drop view public.report');
    await upgrade();
    t.strictSame(await schemas(), [fn]);
  });
}
