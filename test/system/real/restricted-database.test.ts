/** The service on a database as production may have it: a role without CREATE, few connections, and unusual settings. */
import t from 'tap';
import { grantsFor } from '../../../src/db/grants.ts';
import { keysOf, numberedItems } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { assertOneEffectEach } from '../../support/fleet.ts';
import { startReplicas } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { startPgBouncer } from './pgbouncer.ts';

const settings = {
  default_transaction_isolation: 'serializable',
  search_path: 'nowhere',
  DateStyle: 'German',
  TimeZone: 'Asia/Tokyo',
  IntervalStyle: 'sql_standard',
  lock_timeout: '1ms',
  extra_float_digits: '-15',
  bytea_output: 'escape',
  array_nulls: 'off',
  transform_null_equals: 'on',
  standard_conforming_strings: 'off',
};

for (const route of ['directly', 'through PgBouncer']) {
  t.test(`two replicas that connect ${route} keep a limit and finish a batch`, async (t) => {
    const { connectionString, database } = await createTestDatabase(t, { fresh: true });
    const role = new URL(connectionString).pathname.slice(1);
    await database.query(`create role ${role} login password 'secret' connection limit 20`);
    for (const grant of grantsFor(role)) await database.query(grant);
    for (const [name, value] of Object.entries(settings))
      await database.query(`alter role ${role} set ${name} = '${value}'`);
    const direct = Object.assign(new URL(connectionString), { username: role, password: 'secret' }).href;
    const databaseUrl = route === 'directly' ? direct : await startPgBouncer(t, direct, 'pool_mode = transaction');
    const { client } = (await startReplicas(t, 2, { databaseUrl }))[0]!;

    const upstream = await useUpstream(t, {
      rules: [
        { key: 'job-0190', times: 1, answer: { status: 429, headers: [['retry-after', '1']] } },
        { key: 'job-0191', times: 1, answer: { reset: 'after_effect' } },
      ],
    });
    const allow = (limit: number) => client.putRateLimit('api', { limit, per: 3_600, upstreams: ['api'] });
    await client.putUpstream('api', upstream.url, { timeout_ms: 60_000 });
    await allow(100);
    const items = numberedItems('job', 200);
    const batch = await client.submit('api', items);
    await client.waitForBatch(batch.batch_id, hangMs, ({ jobs }) => jobs.succeeded! >= 100);
    t.equal((await client.submit('api', items)).counts.duplicate, 200);
    t.equal(upstream.log.requests.length, 100);

    await allow(1_000);
    t.equal((await client.waitForBatch(batch.batch_id)).jobs.succeeded, 200);
    assertOneEffectEach(t, upstream.log, keysOf(items));
    const { attempts } = await client.job(batch.items[0]!.job_id!);
    t.ok(Math.abs(Date.parse(attempts[0]!.started_at) - Date.now()) < 3_600_000, 'the time zone does not shift times');
  });
}
