/** The overview says that all is well only with fresh evidence, and each problem stands once, with its cure. */
import { createHash } from 'node:crypto';
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { inTransaction } from '../../../../src/db/transaction.ts';
import { noticeRestore } from '../../../../src/engine/io/definitions/restored.ts';
import { createTestApp } from '../../../support/app.ts';
import { stoppedLane, throttledFor, useClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { expectError } from '../../../support/log.ts';
import { recordingServer } from '../../../support/vault-api.ts';
import { startWorker } from '../../../support/worker.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

const refused = (status: number) =>
  ({
    next: { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'response' },
    outcome: 'rejected',
    status,
  }) as const;

async function setup(t: Test, unwritten = () => 0) {
  const store = await useClaims(t);
  const { database } = store;
  await store.putUpstream('api');
  const processLevels = () => ({ slots: 0, slotsUsed: 0, unwritten: unwritten() });
  const { app } = await createTestApp(t, database, { processLevels });
  const read = async (query = ''): Promise<Json> => {
    await database.query('delete from sluice.snapshots');
    return (await app.inject(`/admin/overview${query}`)).json();
  };
  return {
    ...store,
    app,
    read,
    kinds: async (query = '') => (await read(query)).problems.map(({ kind }: Json) => kind),
    /** An account with one job, whose grant the token endpoint has refused. */
    async revoke(key: string) {
      await database.query(
        `insert into sluice.accounts (upstream, partition_key, credentials_type, credentials) values ('api', $1, 'oauth2_refresh_token', 'x')`,
        [key],
      );
      await database.query(`select ${fn}.credentials_changed('api', $1)`, [key]);
      await database.query(
        `update sluice.tokens set refused_at = now(), status = 400, error = 'The account needs new consent' where partition_key = $1`,
        [key],
      );
      await store.addJobs({ count: 1, partitionKey: key });
      await store.claimAll(8);
    },
    /** Submits rows as `sluice run` does without a key column. Rows that begin with "bad" fail. */
    async runTable(name: string, rows: string[], prefix = 'row-') {
      const items = rows.map((row) => ({
        idempotency_key: prefix + createHash('sha256').update(row).digest('hex').slice(0, 32),
        path: `/${row}`,
      }));
      await app.inject({ method: 'POST', url: '/v1/batches', payload: { name, defaults: { upstream: 'api' }, items } });
      for (const job of await store.claimAll(8)) await store.settle([job], /^\/bad/.test(job.path) ? refused(422) : {});
    },
  };
}

t.test('outcomes that another replica cannot write are a problem while its lease lasts', async (t) => {
  const s = await setup(t);
  await s.database.query('update sluice.workers set unwritten = 7');
  const { status, problems } = await s.read();
  t.same([status, problems.length, problems[0]?.kind, problems[0]?.jobs], ['action', 1, 'unwritten_outcomes', 7]);
  await s.database.query('update sluice.workers set lease_expires_at = now()');
  t.same(await s.kinds(), ['no_workers']);
});

t.test('a real worker whose outcome is refused shows in the overview of another process', async (t) => {
  expectError(t, /the store refuses the outcome of a job/);
  const s = await setup(t);
  await s.putUpstream('api', { base_url: (await recordingServer(t)).url, allow_private_addresses: true });
  await s.database.query('alter table sluice.done_jobs add constraint refuse check (false)');
  await s.addJobs({ count: 1 });
  await startWorker(t, { connectionString: s.connectionString, leaseSeconds: 4, awake: true });
  await eventually('the problem', async () => (await s.kinds()).includes('unwritten_outcomes'));
  await s.database.query('alter table sluice.done_jobs drop constraint refuse');
  await eventually('its end', async () => (await s.kinds()).length === 0);
  t.equal((await s.read()).jobs.succeeded, 1);
});

t.test('outcomes that this process cannot write are a problem before it can store their number', async (t) => {
  let unwritten = 3;
  const s = await setup(t, () => unwritten);
  t.same(await s.kinds(), ['unwritten_outcomes']);
  unwritten = 0;
  t.same(await s.kinds(), []);
});

t.test('a snapshot that nobody can renew is a problem, and the overview still answers', async (t) => {
  const s = await setup(t);
  await s.read();
  const stored = async (seconds: number) => {
    await s.database.query(`update sluice.snapshots set taken_at = now() - $1 * interval '1 second'`, [seconds]);
    return (await s.app.inject('/admin/overview')).json();
  };
  t.equal((await stored(300)).status, 'ok', 'a reader renews it');
  await inTransaction(s.database, async (other) => {
    await other.query(`select ${fn}.try_lock_snapshot()`);
    t.equal((await stored(12)).status, 'ok');
    const { status, summary, problems } = await stored(300);
    t.same([status, problems.map(({ kind }: Json) => kind)], ['action', ['stale']]);
    t.notMatch(summary, /is waiting/);
    t.equal((await s.read()).status, 'ok', 'without a stored one, it takes its own');
  });
});

t.test('one revoked grant is one problem of one account, and its cure is the form of that account', async (t) => {
  const s = await setup(t);
  await s.revoke('acme');
  const overview = await s.read();
  const [{ kind, partition_key, cure, fix }] = overview.problems;
  t.same(
    [overview.problems.length, kind, partition_key, cure?.action, fix],
    [1, 'stopped', 'acme', 'account_credentials', null],
  );
  t.notMatch(cure?.advice, /PUT|PATCH|\/admin/);
  const [{ state, condition, stopped_accounts }] = overview.upstreams;
  t.same([state, condition.state, stopped_accounts], ['open', 'open', 1]);
  await s.revoke('other');
  const { problems } = await s.read();
  t.same([problems.length, problems[0].partition_key, problems[0].cure?.action], [1, null, 'accounts']);
});

t.test('failed rows are no problem after their table was corrected and run again', async (t) => {
  const s = await setup(t);
  const failed = async () => (await s.read()).problems.map(({ jobs }: Json) => jobs);
  await s.runTable('a.csv', ['one', 'bad1', 'bad2', 'bad3']);
  await s.runTable('other.csv', ['x1', 'x2', 'x3', 'x4']);
  t.same(await failed(), [3], 'another table corrects nothing');
  await s.runTable('result.csv', ['one', 'good1', 'bad2', 'bad4']);
  t.same(await failed(), [2], 'one row is as it was, and one has failed anew');
  await s.runTable('result.csv', ['one', 'good1', 'good2', 'good3']);
  t.same(await failed(), []);
  await s.runTable('b.csv', ['bad5']);
  await s.runTable('b.csv', ['good5']);
  t.same(await failed(), [], 'all rows had failed');
  await s.runTable('sync', ['one', 'bad6'], 'own-');
  await s.runTable('sync', ['one', 'new'], 'own-');
  t.same(await failed(), [1], 'batches of an application may overlap');
});

t.test('a failover that may have lost commits is a notice with its time, for a day', async (t) => {
  const s = await setup(t);
  await noticeRestore(s.database, false);
  const promote = async (synchronous: boolean) => {
    await s.database.query(
      'update sluice.origin set timeline = timeline - 1, synchronous = $1, written_by = pg_current_xact_id()::xid',
      [synchronous],
    );
    await noticeRestore(s.database, false);
  };
  await promote(true);
  t.same(await s.kinds(), []);
  const beforeMs = Math.floor((await s.clockUs()) / 1000);
  await promote(false);
  const { status, problems } = await s.read();
  t.same([status, problems.length, problems[0]?.kind], ['notice', 1, 'failover']);
  t.ok(Date.parse(problems[0]?.since) >= beforeMs);
  t.match(problems[0]?.title, /\d\d:\d\d UTC/);
  await s.database.query(
    `update sluice.origin set failover_at = failover_at - interval '1 day', written_by = pg_current_xact_id()::xid`,
  );
  t.same(await s.kinds(), []);
});

t.test('old problems do not hide an outage, and all problems can be reached', async (t) => {
  const s = await setup(t);
  for (const status of [400, 404, 409, 410, 415, 422]) {
    await s.addJobs({ count: 1 });
    await s.settle(await s.claimAll(1), refused(status));
  }
  for (let n = 0; n < 5; n += 1) {
    await s.putUpstream(`old${n}`);
    await s.addJobs({ count: 4, upstream: `old${n}` });
    for (let i = 0; i < 3; i += 1) await s.settle((await s.claim(1)).jobs, stoppedLane);
  }
  await s.putUpstream('down');
  await s.addJobs({ count: 1, upstream: 'down' });
  await s.database.query(
    `insert into sluice.targets (kind, name, until, ramp, reason, at) values ('upstream', 'down', now() + interval '1 minute', 1, 'outage', now())`,
  );
  const first = await s.read();
  t.same([first.problems.length, first.more_problems], [5, 7]);
  t.ok(first.problems.some(({ upstream }: Json) => upstream === 'down'));
  const all = await s.read('?problems=1000');
  t.same([all.problems?.length, all.more_problems], [12, 0]);
  const rest = await s.read('?problems=2&skip=5');
  t.same([rest.problems, rest.more_problems, rest.status], [all.problems?.slice(5, 7), 5, 'action']);
});

t.test('the time of a cooldown does not count against the workers after a resume', async (t) => {
  const s = await setup(t);
  await s.addJobs({ count: 6 });
  await s.settle(await s.claimAll(8), throttledFor(1_800_000));
  await s.claimAll(8);
  await s.database.query(`
    update sluice.ready_jobs set eligible_at = eligible_at - interval '2 minutes';
    update sluice.lanes set opens_at = opens_at - interval '2 minutes';
    update sluice.lane_groups set opens_at = opens_at - interval '2 minutes'`);
  await s.app.inject({ method: 'POST', url: '/admin/upstreams/api/resume', payload: {} });
  t.same(await s.kinds(), []);
  for (let round = 0; round < 3; round += 1) {
    const jobs = await s.claimAll(8);
    t.same(await s.kinds(), []);
    await s.settle(jobs);
    t.same(await s.kinds(), []);
  }
});

t.test('an outage is dated from its start, not from its last probe', async (t) => {
  const s = await setup(t);
  await s.addJobs({ count: 1 });
  await s.database.query(
    `insert into sluice.targets (kind, name, until, ramp, reason, at, outage_since)
     values ('upstream', 'api', now() + interval '1 minute', 1, 'outage', now(), '2026-01-01T00:00:00Z')`,
  );
  t.equal((await s.read()).problems[0]?.since, '2026-01-01T00:00:00.000Z');
});
