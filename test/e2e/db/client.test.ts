/** The settings of a session, including its real deadlines. */
import t, { type Test } from 'tap';
import { openDatabase } from '../../../src/db/database.ts';
import { inTransaction } from '../../../src/db/transaction.ts';
import { createTestDatabase } from '../../support/database.ts';
import { testLogger } from '../../support/log.ts';

const logger = testLogger();

/** Each with a value that would change results or cost time, and the one that Sluice relies on. */
const hostileSettings = {
  default_transaction_isolation: ['serializable', 'read committed'],
  search_path: ['nowhere', 'public'],
  datestyle: ['German', 'ISO, MDY'],
  timezone: ['Asia/Tokyo', 'UTC'],
  intervalstyle: ['sql_standard', 'postgres'],
  statement_timeout: ['20000', '30s'],
  lock_timeout: ['1', '0'],
  idle_in_transaction_session_timeout: ['1', '8s'],
  synchronous_commit: ['off', 'on'],
  extra_float_digits: ['-15', '1'],
  bytea_output: ['escape', 'hex'],
  array_nulls: ['off', 'on'],
  transform_null_equals: ['on', 'off'],
  standard_conforming_strings: ['off', 'on'],
  client_min_messages: ['error', 'notice'],
  jit: ['on', 'off'],
  enable_seqscan: ['on', 'off'],
  max_parallel_workers_per_gather: ['4', '0'],
} as const;

async function setupHostile(t: Test) {
  // The check for broken invariants does not set its own settings.
  const { connectionString, database } = await createTestDatabase(t, { breaks: 'all' });
  const name = new URL(connectionString).pathname.slice(1);
  for (const [setting, [value]] of Object.entries(hostileSettings)) {
    await database.query(`alter database ${name} set ${setting} = '${value}'`);
  }
  return connectionString;
}

for (const pooled of [false, true]) {
  t.test(`settings of the database change nothing, ${pooled ? 'behind a pooler' : 'connected directly'}`, async (t) => {
    const connectionString = await setupHostile(t);
    const database = openDatabase({ connectionString, max: 1, logger, pooled });
    t.teardown(() => database.close());
    const settings = Object.keys(hostileSettings).filter((name) => !(pooled && name.startsWith('default_')));
    const question = `select name, current_setting(name) as value from unnest($1::text[]) name
                       union all select 'isolation', current_setting('transaction_isolation')
                       union all select 'read only', current_setting('transaction_read_only')`;
    const expected = [
      ...settings.map((name) => ({ name, value: hostileSettings[name as keyof typeof hostileSettings][1] })),
      { name: 'isolation', value: 'read committed' },
      { name: 'read only', value: 'off' },
    ];
    t.same(await database.query(question, [settings]), expected);
    t.same(await inTransaction(database, (client) => client.query(question, [settings])), expected);
  });
}
