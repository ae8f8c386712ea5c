/** A copy by logical replication has all rows, but its sequences begin anew. */
import { randomBytes } from 'node:crypto';
import t, { type Test } from 'tap';
import { openDatabase } from '../../../../../src/db/database.ts';
import { fn } from '../../../../../src/db/functions.ts';
import { grantsFor } from '../../../../../src/db/grants.ts';
import { noticeRestore } from '../../../../../src/engine/io/definitions/restored.ts';
import { createTestApp } from '../../../../support/app.ts';
import { defaults, useIntake } from '../../../../support/intake.ts';
import { testLogger } from '../../../../support/log.ts';

const update = (key: string, account = 'old') => ({
  idempotency_key: key,
  ordering_key: 'one',
  partition_key: account,
});

/** A database with waiting updates, whose rows another program has written. */
async function useCopy(t: Test) {
  const intake = await useIntake(t, { fresh: true });
  const { database } = intake;
  const run = (text: string) => database.query(text);
  await noticeRestore(database, false);
  await intake.submit([update('first'), update('second')]);
  await run(`insert into sluice.new_results (at, job_ids) values (now(), '{}');
             insert into sluice.batch_changes (kind, ids) values ('jobs_ended', '{}');
             with old as (delete from sluice.origin returning *) insert into sluice.origin table old`);
  const sequences = () =>
    database.query<{ name: string; value: number | null }>(
      `select sequencename as name, last_value as value from pg_sequences where schemaname = 'sluice' order by 1`,
    );
  return {
    ...intake,
    run,
    sequences,
    async loseSequences() {
      for (const { name } of await sequences()) await run(`alter sequence sluice.${name} restart`);
    },
    async order() {
      const rows = await run('select idempotency_key from sluice.jobs order by seq, id desc');
      return rows.map((row) => row.idempotency_key);
    },
  };
}

t.test('a process that was running stores new updates behind the waiting ones, also for a new account', async (t) => {
  const copy = await useCopy(t);
  await copy.loseSequences();
  await copy.submit([update('third')]);
  await copy.submit([update('fourth', 'new')]);
  t.same(await copy.order(), ['first', 'second', 'third', 'fourth']);
});

t.test('the start and the resume raise every sequence, and only once', async (t) => {
  const copy = await useCopy(t);
  const before = await copy.sequences();
  const start = () => noticeRestore(copy.database, false);
  const resume = () => copy.app.app.inject({ method: 'POST', url: '/admin/resume', payload: { unfinished: 'send' } });
  await start();
  t.same(await copy.sequences(), before, 'nothing changes if none is behind');
  for (const step of [start, resume]) {
    await copy.loseSequences();
    await step();
    const after = await copy.sequences();
    t.same(
      after.filter(({ value }, nth) => (value ?? 0) < before[nth]!.value!),
      [],
    );
    await step();
    t.same(await copy.sequences(), after);
  }
});

t.test('a job that ends before the copy is noticed gets a new note', async (t) => {
  const copy = await useCopy(t);
  await copy.loseSequences();
  await copy.run(`select ${fn}.note_results(array[gen_random_uuid()], now())`);
  t.equal(await copy.count('new_results'), 2);
});

t.test('a role that may not raise them stores nothing, and names the statement for the owner', async (t) => {
  const copy = await useCopy(t);
  const url = new URL(copy.connectionString);
  url.username = `app_${randomBytes(6).toString('hex')}`;
  url.password = 'secret';
  await copy.run(`create role ${url.username} login password 'secret'; ${grantsFor(url.username).join(';')}`);
  // The test's clock lives there.
  await copy.run(
    `grant usage on schema counted to ${url.username}; grant all on all sequences in schema counted to ${url.username}`,
  );
  const database = openDatabase({ connectionString: url.href, max: 2, logger: testLogger() });
  t.teardown(() => database.close());
  const { app } = await createTestApp(t, database);
  const submit = (key: string) =>
    app.inject({ method: 'POST', url: '/v1/batches', payload: { defaults, items: [update(key)] } });
  const resume = () => app.inject({ method: 'POST', url: '/admin/resume', payload: { unfinished: 'send' } });
  await copy.loseSequences();

  t.equal(await noticeRestore(database, false), true, 'it starts');
  const [submitted, resumed] = [await submit('third'), await resume()];
  t.same([submitted.statusCode, resumed.statusCode], [503, 503]);
  t.equal(submitted.json().detail, resumed.json().detail);
  t.equal(await noticeRestore(database, false), true, 'calls stay paused');
  t.same(await copy.order(), ['first', 'second']);

  const statement = /SELECT setval.*;/.exec(resumed.json().detail)?.[0] ?? '';
  await copy.run(statement);
  t.equal((await submit('third')).statusCode, 202);
  await copy.run(statement);
  t.equal((await resume()).statusCode, 200);
  await submit('fourth');
  t.same(await copy.order(), ['first', 'second', 'third', 'fourth'], 'also if the statement has run twice');
});
