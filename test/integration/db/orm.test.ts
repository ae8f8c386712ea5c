import { inspect } from 'node:util';
import { sql } from 'drizzle-orm';
import pg from 'pg';
import t from 'tap';
import { DatabaseUnavailableError, openDatabase } from '../../../src/db/database.ts';
import { anyOf, orm } from '../../../src/db/orm.ts';
import { pauses, queues } from '../../../src/db/schema.ts';
import { inTransaction } from '../../../src/db/transaction.ts';
import { createTestDatabase } from '../../support/database.ts';
import { testLogger } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';

t.test("a refused statement throws the driver's error, without the parameters", async (t) => {
  const { database } = await createTestDatabase(t, { fresh: true, max: 1 });
  const pause = { kind: 'queue', name: 'q', reason: 'a secret' } as const;
  for (const write of [
    async () => orm(database).insert(pauses).values([pause, pause]),
    async () => orm(database).insert(pauses).values([pause, pause]).returning(),
    () => inTransaction(database, async (client) => orm(client).insert(pauses).values([pause, pause])),
  ]) {
    const error = await write().catch((thrown: unknown) => thrown);
    t.type(error, pg.DatabaseError);
    t.match(error, strictly({ code: '23505' }));
    t.notMatch(inspect(error), 'a secret');
  }
});

t.test('a statement that exceeds its time limit throws DatabaseUnavailableError', async (t) => {
  const { connectionString } = await createTestDatabase(t, { fresh: true });
  const database = openDatabase({ connectionString, max: 1, logger: testLogger(), limits: { queryMs: 20 } });
  t.teardown(() => database.close());
  const slow = async () => orm(database).select({ slept: sql`pg_sleep(1)` }).from(queues);
  t.type(await slow().catch((thrown: unknown) => thrown), DatabaseUnavailableError);
});

t.test('a named statement takes any number of values, and its texts stay as they are', async (t) => {
  const { database } = await createTestDatabase(t, { fresh: true, max: 1 });
  const names = ['NULL', 'a"\\,{}'];
  await orm(database)
    .insert(pauses)
    .values(names.map((name) => ({ kind: 'queue' as const, name })));
  for (const some of [[], names.slice(1), names]) {
    const rows = await orm(database, 'some').select().from(pauses).where(anyOf(pauses.name, some)).orderBy(pauses.name);
    t.same(
      rows.map(({ name }) => name),
      some,
    );
  }
  t.equal((await database.query(`select from pg_prepared_statements where name = 'some'`)).length, 1);
});
