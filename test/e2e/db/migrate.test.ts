import { appendFileSync, cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { readMigrationFiles } from 'drizzle-orm/migrator';
import pg from 'pg';
import t, { type Test } from 'tap';
import { checkPrivileges } from '../../../src/db/check-server.ts';
import { DatabaseUnavailableError, openDatabase } from '../../../src/db/database.ts';
import { fn, keepFunctions } from '../../../src/db/functions.ts';
import { grantsFor } from '../../../src/db/grants.ts';
import { dropUnusedFunctions, migrate } from '../../../src/db/migrate.ts';
import { programVersion } from '../../../src/db/program-version.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { readAgenda } from '../../../src/engine/io/duties/duty-loop.ts';
import { takeSnapshot } from '../../../src/features/overview/read-snapshot.ts';
import { systemClock } from '../../../src/system/clock.ts';
import type { Logger } from '../../../src/system/logger.ts';
import { version } from '../../../src/system/version.ts';
import { buildModule } from '../../support/built.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { testLogger } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';

const logger = testLogger();
const migrationLock = 7305000;
const definitionsLock = 7305001;

async function setup(t: Test) {
  const { connectionString } = await createEmptyDatabase(t);
  const client = new pg.Client({ connectionString });
  client.on('error', () => undefined);
  await client.connect();
  t.teardown(() => client.end());
  const rows = async <R extends pg.QueryResultRow>(text: string) => (await client.query<R>(text)).rows;
  return { connectionString, client, rows };
}

/** A logger whose first line resolves the promise. */
function waitForLine(): { promise: Promise<string>; listening: Logger } {
  let resolve: (line: string) => void;
  const promise = new Promise<string>((done) => {
    resolve = done;
  });
  return {
    promise,
    listening: { ...logger, info: (_fields: object, line: string) => resolve(line) } as unknown as Logger,
  };
}

t.test('five that start at once on an empty database all end well, and each migration is made once', async (t) => {
  const { connectionString, rows } = await setup(t);
  await Promise.all(Array.from({ length: 5 }, () => migrate(connectionString, initialQueue, logger)));
  const files = readdirSync('drizzle').filter((name) => name.endsWith('.sql'));
  t.same(await rows('SELECT count(*)::int AS n FROM sluice_migrations.__drizzle_migrations'), [{ n: files.length }]);
  t.test('what must always be there is there', async (t) => {
    t.same(await rows(`SELECT name, definition FROM sluice.queues`), [
      { name: 'default', definition: { paused: false, ordering: 'none' } },
    ]);
    t.same(await rows('SELECT count(*)::int AS n FROM sluice.definition_version'), [{ n: 1 }]);
  });

  t.test('every table that is written all the time is vacuumed by rules of its own', async (t) => {
    const tuned = await rows<{ name: string }>(
      `SELECT relname AS name FROM pg_class
       WHERE relnamespace = 'sluice'::regnamespace AND reloptions::text LIKE '%autovacuum_vacuum_threshold%' ORDER BY 1`,
    );
    t.same(
      tuned.map((row) => row.name),
      [
        'batch_changes',
        'batch_ends',
        'claims_ahead',
        'lane_groups',
        'lanes',
        'new_results',
        'order_checks',
        'ordered_jobs',
        'parked_jobs',
        'rate_windows',
        'ready_jobs',
        'running_jobs',
        'workers',
      ],
    );
  });

  t.test('once more changes nothing', async (t) => {
    const before = await rows('SELECT version FROM sluice.definition_version');
    await rows(`UPDATE sluice.queues SET definition = '{"paused":true,"ordering":"none"}'`);
    await migrate(connectionString, initialQueue, logger);
    t.same(await rows('SELECT count(*)::int AS n FROM sluice_migrations.__drizzle_migrations'), [{ n: files.length }]);
    t.same(await rows('SELECT version FROM sluice.definition_version'), before);
    t.same(await rows('SELECT name, definition FROM sluice.queues'), [
      { name: 'default', definition: { paused: true, ordering: 'none' } },
    ]);
  });

  t.test('the queue `default` is made again where it is missing, and replicas that run learn of it', async (t) => {
    const [before] = await rows<{ version: string }>('SELECT version FROM sluice.definition_version');
    await rows('DELETE FROM sluice.queues');
    await Promise.all([
      migrate(connectionString, initialQueue, logger),
      migrate(connectionString, initialQueue, logger),
    ]);
    t.match(
      await rows('SELECT name, definition, revision FROM sluice.queues'),
      strictly([{ name: 'default', definition: { paused: false, ordering: 'none' }, revision: -1 }]),
    );
    t.same(await rows('SELECT version FROM sluice.definition_version'), [
      { version: String(Number(before!.version) + 1) },
    ]);
  });
});

t.test('while another process migrates, it logs that it waits, and ends when it is told to stop', async (t) => {
  const { connectionString, rows } = await setup(t);
  const holder = new pg.Client({ connectionString });
  holder.on('error', () => undefined);
  await holder.connect();
  await holder.query('SELECT pg_advisory_lock($1)', [migrationLock]);

  const stop = new AbortController();
  const { promise: waiting, listening } = waitForLine();
  const stopped = migrate(connectionString, initialQueue, listening, stop.signal);
  t.equal(await waiting, 'the migration waits for a lock of another process');
  stop.abort();
  await stopped;
  t.same(await rows(`SELECT 1 FROM pg_namespace WHERE nspname = 'sluice'`), [], 'nothing is done meanwhile');

  const patient = migrate(connectionString, initialQueue, logger);
  await rows(`SELECT pg_terminate_backend(${(holder as unknown as { processID: number }).processID})`);
  await patient;
  t.same(await rows('SELECT count(*)::int AS n FROM sluice.definition_version'), [{ n: 1 }]);
});

t.test('a start that waits for the migration lock ends on SIGTERM', async (t) => {
  const { connectionString, rows } = await setup(t);
  await rows(`SELECT pg_advisory_lock(${migrationLock})`);
  const { child, said, ended } = startProgram(t, ['serve'], { env: { DATABASE_URL: connectionString, PORT: '0' } });
  await eventually('the line that it waits', () => said().includes('the migration waits for a lock'));
  child.kill('SIGTERM');
  await eventually('its end', () => child.exitCode !== null);
  t.equal((await ended).code, 0);
});

t.test(
  'while a transaction of a replica holds a table, it tries again, and others get their turn in between',
  async (t) => {
    const { connectionString, client, rows } = await setup(t);
    await migrate(connectionString, initialQueue, logger);
    await rows('DELETE FROM sluice.queues');
    await client.query('BEGIN');
    await client.query('LOCK TABLE sluice.queues IN SHARE MODE');
    const { promise: waiting, listening } = waitForLine();
    const migrated = migrate(connectionString, initialQueue, listening);
    await waiting;
    // Behind a pooler, a lock that outlasts its transaction would never be released.
    const other = new pg.Client({ connectionString, lock_timeout: 20_000 });
    await other.connect();
    await t.resolves(other.query('SELECT pg_advisory_xact_lock($1)', [migrationLock]), 'it is free between two tries');
    await other.end();
    await client.query('COMMIT');
    await migrated;
    t.same(await rows('SELECT name FROM sluice.queues'), [{ name: 'default' }]);
  },
);

t.test('a migration waits for a claim of the previous version, and holds no table meanwhile', async (t) => {
  const { connectionString, client, rows } = await setup(t);
  await client.query('SELECT pg_advisory_lock_shared($1)', [definitionsLock]);
  const migrated = migrate(connectionString, initialQueue, logger);
  const waiting = await eventually('the wait', async () => {
    const [locks] = await rows<{ exclusive: number }>(
      `SELECT count(*) FILTER (WHERE mode = 'AccessExclusiveLock')::int AS exclusive FROM pg_locks
        WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()) HAVING NOT bool_and(granted)`,
    );
    return locks ?? false;
  });
  t.same(waiting, { exclusive: 0 });
  await client.query('SELECT pg_advisory_unlock_all()');
  await migrated;
});

/** A database with the first so many migrations, whose tables a backup holds. */
async function setupBackup(t: Test, migrations: number) {
  const { connectionString, client, rows } = await setup(t);
  await rows('CREATE SCHEMA sluice_migrations');
  await rows('CREATE TABLE sluice_migrations.__drizzle_migrations (id serial, hash text, created_at bigint)');
  const earlier = readMigrationFiles({ migrationsFolder: 'drizzle' }).slice(0, migrations);
  await rows(earlier.flatMap(({ sql }) => sql).join(';\n'));
  await rows(
    `INSERT INTO sluice_migrations.__drizzle_migrations (created_at) VALUES (${earlier.at(-1)!.folderMillis})`,
  );
  await rows(`SET application_name = 'pg_dump'`);
  await rows('BEGIN');
  await rows('LOCK TABLE sluice.jobs, sluice.workers IN ACCESS SHARE MODE');
  return { connectionString, client, rows };
}

t.test('behind a backup, a migration names the backup and requests no lock until the backup has ended', async (t) => {
  const { connectionString, client, rows } = await setupBackup(t, 78);
  const lines: object[] = [];
  const migrated = migrate(connectionString, initialQueue, {
    ...logger,
    info: (fields: object) => lines.push(fields),
  } as never);
  const requests: unknown[] = [];
  await eventually('the line that it waits', async () => {
    const waiting = await rows(
      `SELECT mode FROM pg_locks WHERE NOT granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`,
    );
    requests.push(...waiting);
    return lines.length > 0;
  });
  t.same(requests, [], 'replicas would queue behind a request');
  const { processID: pid } = client as unknown as { processID: number };
  t.match(lines, strictly([{ waits_for: [{ pid, application: 'pg_dump', table: 'sluice.jobs' }] }]));
  await rows('COMMIT');
  await migrated;
  t.same(await rows('SELECT count(*)::int AS n FROM sluice_migrations.__drizzle_migrations'), [
    { n: 1 + programVersion - 78 },
  ]);
});

t.test('an empty schema `sluice` is used', async (t) => {
  const { connectionString, rows } = await setup(t);
  await rows('CREATE SCHEMA sluice');
  await migrate(connectionString, initialQueue, logger);
  t.same(await rows('SELECT name FROM sluice.queues'), [{ name: 'default' }]);
});

t.test('one of the two schemas without the other is refused with a remedy', async (t) => {
  const { connectionString, rows } = await setup(t);
  await rows('CREATE SCHEMA sluice; CREATE TABLE sluice.jobs ()');
  await t.rejects(migrate(connectionString, initialQueue, logger), {
    message: /not empty \(it has "jobs"\).*choose another database/,
  });
  await rows('DROP TABLE sluice.jobs');
  await migrate(connectionString, initialQueue, logger);
  await rows('DROP SCHEMA sluice CASCADE');
  await t.rejects(migrate(connectionString, initialQueue, logger), {
    message: /DROP SCHEMA sluice_migrations CASCADE/,
  });
  await rows('DROP SCHEMA sluice_migrations CASCADE');
  await migrate(connectionString, initialQueue, logger);
  t.same(await rows(`SELECT count(*)::int AS n FROM pg_proc WHERE proname = 'store_window'`), [{ n: 1 }]);
});

t.test('a migration grants nothing to a role that could not write jobs', async (t) => {
  const { connectionString, rows } = await setup(t);
  await migrate(connectionString, initialQueue, logger);
  const role = `reports_${process.pid}`;
  await rows(`CREATE ROLE ${role}; GRANT USAGE ON SCHEMA sluice TO ${role}`);
  t.teardown(() => rows(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  await rows(`GRANT SELECT, UPDATE ON sluice.jobs TO ${role}; GRANT ALL ON sluice.history TO ${role}`);
  const grants = () => rows(`SELECT count(*)::int AS n FROM pg_shdepend WHERE refobjid = '${role}'::regrole`);
  const before = await grants();
  await rows(`DROP SCHEMA ${fn} CASCADE`);
  await migrate(connectionString, initialQueue, logger);
  t.strictSame(await grants(), before);
});

t.test('a role without CREATE, where PUBLIC gets no privilege by default', async (t) => {
  const { connectionString, rows } = await setup(t);
  for (const objects of ['FUNCTIONS', 'TYPES'])
    await rows(`ALTER DEFAULT PRIVILEGES REVOKE ALL ON ${objects} FROM PUBLIC`);
  const role = `app "${process.pid}"`;
  await rows(`CREATE ROLE ${pg.escapeIdentifier(role)} LOGIN PASSWORD 'secret'`);
  t.teardown(async () => {
    await rows(`DROP OWNED BY ${pg.escapeIdentifier(role)}`);
    await rows(`DROP ROLE ${pg.escapeIdentifier(role)}`);
  });
  const url = new URL(connectionString);
  url.username = encodeURIComponent(role);
  url.password = 'secret';

  await t.rejects(migrate(url.href, initialQueue, logger), {
    name: 'MigrationRefusedError',
    message: new RegExp(`not ready for version ${version},.*Run \`sluice migrate\` as the owner`),
  });
  await migrate(connectionString, initialQueue, logger);
  await t.rejects(migrate(url.href, initialQueue, logger), {
    name: 'MigrationRefusedError',
    message: /--print-grants app/,
  });
  for (const grant of grantsFor(role)) await rows(grant);
  await migrate(url.href, initialQueue, logger);

  t.test('is told which privilege it has lost', async (t) => {
    const database = openDatabase({ connectionString: url.href, max: 1, logger });
    t.teardown(() => database.close());
    for (const lost of ['DELETE ON sluice.lanes', 'USAGE ON SEQUENCE sluice.job_seq', 'USAGE ON SCHEMA sluice']) {
      await checkPrivileges(database);
      await rows(`REVOKE ${lost} FROM ${pg.escapeIdentifier(role)}`);
      const words = lost.split(' ');
      const message = new RegExp(`lacks the privilege ${words[0]} on .*${words.at(-1)}; run .*--print-grants app`);
      await t.rejects(checkPrivileges(database), { message });
      for (const grant of grantsFor(role)) await rows(grant);
    }
  });

  t.test('needs no privilege on a table that an administrator has added', async (t) => {
    const database = openDatabase({ connectionString: url.href, max: 1, logger });
    t.teardown(() => database.close());
    await rows('CREATE TABLE sluice.copy_of_jobs (id serial)');
    await t.resolves(checkPrivileges(database));
    await rows('DROP TABLE sluice.copy_of_jobs');
  });

  t.test('may read the sequences, as pg_dump does', async (t) => {
    const unreadable = `SELECT relname FROM pg_class WHERE CASE WHEN relkind = 'S'
                          THEN NOT has_sequence_privilege(${pg.escapeLiteral(role)}, oid, 'SELECT') END`;
    t.strictSame(await rows(unreadable), []);
  });

  t.test('finds its duties and takes snapshots without a privilege on the sequences of identity columns', async (t) => {
    const database = openDatabase({ connectionString: url.href, max: 1, logger });
    t.teardown(() => database.close());
    await rows(`REVOKE ALL ON ALL SEQUENCES IN SCHEMA sluice FROM ${pg.escapeIdentifier(role)}`);
    await rows(`GRANT USAGE ON SEQUENCE sluice.job_seq TO ${pg.escapeIdentifier(role)}`);
    await checkPrivileges(database);
    await t.resolves(readAgenda(database, true));
    await t.resolves(takeSnapshot(database));
  });

  t.test('is granted what the next version adds', async () => {
    await rows(`DROP SCHEMA ${fn} CASCADE`);
    await migrate(connectionString, initialQueue, logger);
    await migrate(url.href, initialQueue, logger);
  });
});

t.test('a server that is not there is unavailable', async (t) => {
  await t.rejects(migrate('postgresql://u:p@127.0.0.1:1/x', initialQueue, logger), DatabaseUnavailableError);
});

t.test('a change in any file of functions gives them a new schema', async (t) => {
  const folder = t.testdir();
  const copy = join(folder, 'dist/db/functions.mjs');
  buildModule('db/functions.ts', copy);
  cpSync('sql', join(folder, 'sql'), { recursive: true });
  const files = readdirSync('sql', { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.sql'));
  const schemas = new Set([fn]);
  for (const name of files) {
    appendFileSync(join(folder, 'sql', name), 'select 1;');
    // The query makes Node load the module again.
    const changed: { fn: string } = await import(`${pathToFileURL(copy).href}?after=${schemas.size}`);
    schemas.add(changed.fn);
  }
  t.equal(schemas.size, files.length + 1);
});

t.test('the functions of another version stay as they are', async (t) => {
  const { connectionString, rows } = await setup(t);
  await migrate(connectionString, initialQueue, logger);
  await rows(`ALTER SCHEMA ${fn} RENAME TO sluice_fn_older`);
  await migrate(connectionString, initialQueue, logger);
  t.match(
    await rows(`SELECT ${fn}.clock_us() > 0 AS mine, sluice_fn_older.clock_us() > 0 AS older`),
    strictly([{ mine: true, older: true }]),
  );
});

t.test(
  'functions that no process has used for a week are dropped, those of a long-running process are not',
  async (t) => {
    const { connectionString, client, rows } = await setup(t);
    await migrate(connectionString, initialQueue, logger);
    await client.query('CREATE SCHEMA sluice_fn_unused');
    await client.query(`INSERT INTO sluice.function_schemas VALUES ('sluice_fn_unused')`);
    await client.query(`UPDATE sluice.function_schemas SET used_at = clock_timestamp() - interval '8 days'`);

    const database = openDatabase({ connectionString, max: 1, logger });
    t.teardown(() => database.close());
    const running = new AbortController();
    const sleeps = [() => {}, () => running.abort()];
    const clock = { ...systemClock, sleep: async () => sleeps.shift()?.() };
    await keepFunctions({ database, clock, logger }, running.signal);
    t.same(await rows(`SELECT name FROM sluice.function_schemas WHERE used_at > now() - interval '1 day'`), [
      { name: fn },
    ]);
    await dropUnusedFunctions(client);
    t.same(await rows('SELECT name FROM sluice.function_schemas'), [{ name: fn }]);
    t.same(await rows(`SELECT nspname FROM pg_namespace WHERE nspname LIKE 'sluice_fn%'`), [{ nspname: fn }]);
  },
);

t.test("unused functions stay while an administrator's view calls one", async (t) => {
  const { connectionString, client, rows } = await setup(t);
  await migrate(connectionString, initialQueue, logger);
  await client.query(`
    CREATE SCHEMA sluice_fn_unused;
    CREATE FUNCTION sluice_fn_unused.one() RETURNS int LANGUAGE sql AS 'SELECT 1';
    CREATE VIEW public.report AS SELECT sluice_fn_unused.one();
    INSERT INTO sluice.function_schemas VALUES ('sluice_fn_unused', now() - interval '8 days')`);
  await dropUnusedFunctions(client);
  t.same(await rows('SELECT * FROM public.report'), [{ one: 1 }]);
});
