/** The limit for a slow API in the real claims and settles. test/system/simulation/overload tries the rule against whole APIs. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../../src/db/functions.ts';
import type { CallTiming } from '../../../../../../src/engine/decisions/outcome/outages/call-timing.ts';
import { heldUnknown } from '../../../../../../src/engine/decisions/outcome/settlement.ts';
import { claimJobs } from '../../../../../../src/engine/io/claim/claim-jobs.ts';
import { postTickets } from '../../../../../../src/engine/io/live/ticket-store.ts';
import type { ClaimedJob } from '../../../../../../src/engine/model/jobs/job.ts';
import { newWorker } from '../../../../../support/claims.ts';
import { countOf, useSteppedClaims } from '../../../../../support/stepped-claims.ts';

const timeout: CallTiming = { is: 'timeout', tookMs: 15_000, timeoutMs: 15_000, isEven: false };
const slower: CallTiming = { is: 'long', tookMs: 5000, timeoutMs: 15_000, quickestMs: 1000, isEven: false };

async function setup(t: Test, { fresh = false } = {}) {
  const store = await useSteppedClaims(t, { fresh });
  const { database } = store;
  const limits = async () => {
    const rows = await database.query<{ scope: string; calls: number | null }>(
      `select t.partition_key as scope, ${fn}.overload_limit(t, ${fn}.at_us(${fn}.clock_us())) as calls from sluice.targets t`,
    );
    return Object.fromEntries(rows.filter(({ calls }) => calls !== null).map(({ scope, calls }) => [scope, calls]));
  };
  /** Four of 32 calls time out. Returns the others, which still run. */
  const overload = async (partitionKey?: string): Promise<ClaimedJob[]> => {
    await store.addJobs({ count: 100, ...(partitionKey && { partitionKey }) });
    const { jobs } = await store.claim(32);
    await store.wait(15);
    await store.settle(jobs.slice(0, 4), { timing: timeout });
    return jobs.slice(4);
  };
  const claimed = async (workerId?: string) => {
    await store.wait(1);
    return (await store.claim(32, workerId)).jobs;
  };
  return { ...store, limits, overload, claimed };
}

t.test('the limit counts the calls that were already in flight, and holds for all workers', async (t) => {
  const s = await setup(t);
  const running = await s.overload();
  t.same(await s.limits(), { '': 4 });
  t.equal((await s.claimed()).length, 0);
  await s.settle(running.slice(1));
  t.equal((await s.claimed(await newWorker(s.database))).length, 3);
  t.equal((await s.claimed()).length, 0);
});

t.test('under "auto", slower calls begin no limit, and store nothing', async (t) => {
  const s = await setup(t);
  await s.addJobs({ count: 32 });
  await s.settle((await s.claim(32)).jobs.slice(0, 8), { timing: slower });
  t.same(await s.database.query('select from sluice.targets'), []);
});

t.test('sudden timeouts begin a limit only if they hold their jobs', async (t) => {
  const s = await setup(t);
  await s.addJobs({ count: 32 });
  const { jobs } = await s.claim(32);
  const timing = { ...timeout, isSudden: true };
  await s.settle(jobs.slice(0, 8), { timing, next: { kind: 'ready' } });
  t.same(await s.limits(), {});
  await s.settle(jobs.slice(8, 12), { timing, next: heldUnknown, outcome: 'unknown', outcomeUnknown: true });
  t.same(await s.limits(), { '': 3 });
});

t.test('slower calls begin a limit under a steady even pace, which otherwise needs no controller', async (t) => {
  const s = await setup(t);
  await s.putUpstream('api', { pace: 'even' });
  await s.putLimit('quota', { limit: 60, per: 60, upstreams: ['api'] });
  await s.addJobs({ count: 100 });
  await s.run(40, 0.5);
  const running: ClaimedJob[] = [];
  while (running.length < 11) running.push(...(await s.claimed()));
  const end = (job: ClaimedJob) =>
    s.settle([job], { timing: { ...slower, isEven: true }, pacedWrite: { lateMs: 0, gapMs: 1000 } });
  for (const job of running.slice(0, 3)) await end(job);
  t.same(await s.limits(), {}, 'three are too few');
  await end(running[3]!);
  t.same(await s.limits(), { '': 2 });
});

t.test('a slow account does not limit the others', async (t) => {
  const s = await setup(t);
  await s.putLimit('each', { limit: null, by_partition: true, upstreams: ['api'] });
  await s.overload('slow');
  await s.addJobs({ count: 100, partitionKey: 'quick' });
  t.same(await s.limits(), { slow: 4 });
  const jobs = await s.claimed();
  t.ok(jobs.length > 4, `${jobs.length} calls`);
  t.same(new Set(jobs.map(({ partitionKey }) => partitionKey)), new Set(['quick']));
});

t.test('live calls neither wait for the limit nor count in it', async (t) => {
  const s = await setup(t);
  const running = await s.overload();
  const ids = Array.from({ length: 6 }, () => crypto.randomUUID());
  const route = { tenant: 'default', queue: 'default', upstream: 'api', routedFrom: undefined, partitionKey: null };
  const added = ids.map((id) => ({ id, epoch: 1, ...route, cost: 1, costs: null }));
  await postTickets(s.database, { added, renewed: [], withdrawn: [] }, 60_000);
  const { jobs } = await claimJobs(s.database, { workerId: s.workerId, slots: 32, tickets: () => ids });
  t.same(
    jobs.map(({ step }) => step),
    ids.map(() => 'live'),
  );
  await s.settle(running);
  t.equal((await s.claimed()).length, 4);
});

const ends: Record<string, (s: Awaited<ReturnType<typeof setup>>) => Promise<unknown>> = {
  'ten minutes without a call': (s) => s.wait(600),
  'a resume': (s) => s.database.query(`select ${fn}.resume_upstream('api', null, false)`),
  'a new address': (s) => s.putUpstream('api', { base_url: 'https://other.example.test' }),
  '"pace": "off"': (s) => s.putUpstream('api', { pace: 'off' }),
};

for (const [name, end] of Object.entries(ends)) {
  t.test(`the limit ends with ${name}`, async (t) => {
    const s = await setup(t);
    await s.settle(await s.overload());
    t.same(await s.limits(), { '': 4 });
    await end(s);
    t.same(await s.limits(), {});
    const jobs = await s.claimed();
    t.equal(jobs.length, 32);
    await s.settle(jobs);
    t.same(await s.database.query('select from sluice.targets where overload_until is not null'), []);
  });
}

const twenty = [...'abcdefghijklmnopqrst'];

for (const [accounts, ownJobs, limit] of [
  [['a', 'b'], 0, null],
  [['a', 'b'], 200, null],
  [[...'abcdef'], 0, null],
  [twenty, 400, null],
  // The account with its own host soon is more than two windows ahead.
  [twenty, 400, 3],
] as const) {
  t.test(
    `${accounts.length} accounts take turns, beside one with its own host and ${ownJobs} jobs, under a limit of ${limit}`,
    async (t) => {
      // In a database that other tests have used, the turns differ from run to run.
      const s = await setup(t, { fresh: true });
      await s.database.query(
        `insert into sluice.accounts (upstream, partition_key, base_url) values ('api', 'own', 'https://own.example.test')`,
      );
      await s.database.query(
        `insert into sluice.targets (kind, name, overload_in_flight, overload_until, overload_memory)
       values ('upstream', 'api', 1, ${fn}.at_us(${fn}.clock_us()) + interval '10 minutes', $1)`,
        [{ state: { is: 'holding', round: { limit: 1 } }, callMs: 30 }],
      );
      if (limit !== null) await s.putLimit('quota', { limit, per: 1, upstreams: ['api'] });
      for (const partitionKey of accounts) await s.addJobs({ count: 60, partitionKey });
      if (ownJobs > 0) await s.addJobs({ count: ownJobs, partitionKey: 'own' });
      const shared: ClaimedJob[] = [];
      for (let round = 0; round < Math.max(60, 8 * accounts.length); round += 1) {
        const { jobs } = await s.claim(3);
        shared.push(...jobs.filter(({ partitionKey }) => partitionKey !== 'own'));
        await s.wait(limit === null ? 0.03 : 1.1);
        await s.settle(jobs);
      }
      t.ok(shared.length >= 50, `${shared.length} calls`);
      const calls = accounts.map((partitionKey) => countOf(shared, { partitionKey }));
      t.ok(Math.max(...calls) - Math.min(...calls) <= 3, `the accounts have ${calls.join()} calls`);
      if (limit === null) return;
      // Without the bound, they would later keep the other account waiting for all the calls that it has made meanwhile.
      const [lanes] = await s.database.query('select max(virtual_time) - min(virtual_time) as lag from sluice.lanes');
      t.ok(lanes!.lag <= (accounts.length + 2) * limit, `a lag of ${lanes!.lag}`);
    },
  );
}
