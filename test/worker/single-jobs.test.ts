/** Batches of one item that an idle worker stores and claims at once (sql/single-job.sql). */
import t, { type Test } from 'tap';
import type { ClaimedJob } from '../../src/domain/job.ts';
import { inTransaction } from '../../src/postgres/connection/transaction.ts';
import { noticeRestore } from '../../src/postgres/definitions/restored.ts';
import { insertBatch } from '../../src/postgres/intake/insert-batch.ts';
import { type ClaimingWorker, SingleJobIntake } from '../../src/postgres/intake/single-job-intake.ts';
import { type Claims, useClaims } from '../support/claims.ts';
import { eventually } from '../support/eventually.ts';
import { faultPointsOf } from '../support/fault-points.ts';
import { submissionOf } from '../support/intake.ts';
import { useUpstream } from '../support/upstream.ts';
import { startWorker } from '../support/worker.ts';

function batchOf(key: string, item: object = {}) {
  const submission = submissionOf([{ idempotency_key: key, ...item }], { correlation_id: 'import' });
  return { ...submission, tenant: 'acme', requestKey: null };
}

/** The worker is always idle, and makes no calls. The lane group exists. */
async function setup(t: Test) {
  const store = await useClaims(t);
  const { database, workerId } = store;
  await store.putUpstream('api');
  await insertBatch(database, batchOf('first'));
  await store.settle(await store.claimAll(1));
  const leased: ClaimedJob[] = [];
  const worker: ClaimingWorker = {
    async claimIfIdle(statement) {
      const claim = await statement(database, { workerId, slots: 32 });
      leased.push(...claim.jobs);
      return claim;
    },
  };
  const intake = new SingleJobIntake(worker);
  const submit = async (key: string, item?: object, more: object = {}) => {
    const stored = await intake.insert(database, { ...batchOf(key, item), ...more });
    if (stored === null) return 'not stored';
    return stored.claimed ? 'claimed' : 'ready';
  };
  return { store, database, leased, submit };
}

t.test('the rows and the claimed job equal those of a usual intake and claim', async (t) => {
  const { store, database, leased, submit } = await setup(t);
  await store.putLimit('all', { limit: 100, per: 60, upstreams: ['api'] });
  const item = {
    method: 'PUT',
    path: '/a,b?c="d"',
    headers: { 'X-Note': '(a\\b)' },
    body_text: 'a "quote", a \\ and a \0',
    partition_key: 'NULL',
    priority: 3,
    cost: 2,
    max_attempts: 7,
    timeout_ms: 900,
    payload_version: 'v 1',
    expires_at: '2999-01-01T00:00:00Z',
  };
  t.equal(await submit('single', item), 'claimed');
  await insertBatch(database, batchOf('usual', item));
  const [usual] = await store.claimAll(1);
  const { jobId, batchId, idempotencyKey, slotWaitMs, groupSlots, about, ...same } = { about: null, ...usual! };
  t.has(leased[0], same);
  const kinds = await database.query(
    `select distinct (to_jsonb(b) || to_jsonb(k) || to_jsonb(j) || to_jsonb(r))
                     - '{id,job_id,batch_id,seq,key,idempotency_key,created_at,eligible_at,admitted_at,charged}'::text[]
       from sluice.running_jobs r join sluice.jobs j on j.id = r.job_id join sluice.batches b on b.id = j.batch_id
       join sluice.idempotency_keys k on k.job_id = j.id`,
  );
  t.equal(kinds.length, 1);
});

for (const by_partition of [false, true]) {
  t.test(`single jobs and claims share the room of a window, by_partition: ${by_partition}`, async (t) => {
    const { store, submit } = await setup(t);
    await store.putLimit('all', { limit: 4, per: 3600, by_partition, upstreams: ['api'] });
    const item = { partition_key: 'p' };
    t.equal(await submit('a', { ...item, cost: 3 }), 'claimed');
    await store.addJobs({ count: 5, partitionKey: 'p' });
    t.equal((await store.claimAll(8)).length, 1);
    t.equal(await submit('b', item), 'ready');
    t.same(await store.claimAll(8), []);
  });
}

const obstacles: Readonly<Record<string, (store: Claims) => Promise<unknown>>> = {
  'a paused upstream': (store) => store.putUpstream('api', { paused: true }),
  'a paused queue': (store) => store.putQueue('default', { paused: true }),
  'a limit of 0': (store) => store.putLimit('all', { limit: 0, upstreams: ['api'] }),
  'a limit of the process': (store) =>
    store.putLimit('own', { limit: 9, per: 1, scope: 'process', upstreams: ['api'] }),
  'a limit that corrects costs': (store) =>
    store.putLimit('all', { limit: 9, per: 1, settle_from: ['/n'], upstreams: ['api'] }),
  'a fifo queue': (store) => store.putQueue('default', { ordering: 'fifo' }),
  'slots that another queue has reserved': (store) => store.putQueue('other', { reserved_slots: 32 }),
  'an older job in the lane': (store) => store.addJobs({ count: 1, tenant: 'acme' }),
  'a scheduled job that is due': (store) => store.addJobs({ count: 1, tenant: 'acme', runAt: 'now()' }),
  'a restored database': ({ database }) => noticeRestore(database, true),
  'an expired lease': ({ database }) => database.query('update sluice.workers set lease_expires_at = now()'),
  'a limit on calls in flight': (store) => store.putLimit('all', { limit: null, max_in_flight: 9, upstreams: ['api'] }),
  "another tenant's expensive job that waits for room": (store) => waitForRoom(store, false),
  'such a job in the same partition': (store) => waitForRoom(store, true),
  'a cooldown': async (store) => {
    await store.addJobs({ count: 1 });
    await store.settle(await store.claimAll(1), { throttle: { delayMs: 600_000, header: '600' } });
  },
};

/** The window has room for the single job, but not for the waiting one. The group of the single job is at rest. */
async function waitForRoom(store: Claims, by_partition: boolean): Promise<void> {
  await store.putQueue('other', {});
  await store.putLimit('all', { limit: 5, per: 20, by_partition, upstreams: ['api'] });
  await store.claimAll(1);
  await store.addJobs({ count: 2, cost: 3, queue: 'other' });
  await store.claimAll(2);
  await store.claimAll(2);
}

t.test('the job is stored, and waits for a claim', async (t) => {
  for (const [name, build] of Object.entries(obstacles)) {
    await t.test(`behind ${name}`, async (t) => {
      const { store, submit } = await setup(t);
      await build(store);
      t.equal(await submit('a'), 'ready');
    });
  }
});

t.test('a group at rest starts the job too, unless the job has expired', async (t) => {
  const { store, database, submit } = await setup(t);
  await store.claimAll(1);
  t.same(await database.query('select closed_by from sluice.lane_groups'), [{ closed_by: 'rest' }]);
  t.equal(await submit('a', { partition_key: 'new' }), 'claimed');
  t.same(await database.query('select distinct closed_by from sluice.lanes'), [{ closed_by: 'empty' }]);
  t.equal(await submit('b', { expires_at: '2000-01-01T00:00:00Z' }), 'ready');
});

t.test('unusual batches are left to the usual intake, without a trace', async (t) => {
  const { store, database, leased, submit } = await setup(t);
  const requestKey = { key: 'request', fingerprint: '00' };
  t.equal(await submit('a', {}, { requestKey }), 'claimed');
  t.equal(await submit('b', {}, { requestKey }), 'not stored', 'a known request key');
  t.equal(await submit('a'), 'not stored', 'a known key');
  t.equal(await submit('b', { upstream: 'none' }), 'not stored');
  t.equal(await submit('b', { run_at: '2999-01-01T00:00:00Z' }), 'not stored');
  t.equal(await submit('b', { replaces: 'a' }), 'not stored');
  t.equal(await submit('b', {}, { callback: { upstream: 'api', path: '/' } }), 'not stored');
  t.equal(await submit('b', { headers: { 'Idempotency-Key': 'x' } }), 'not stored');
  await store.putLimit('all', { limit: 4, per: 1, upstreams: ['api'] });
  t.equal(await submit('b', { cost: 5 }), 'not stored', 'the remembered definitions are out of date');
  t.equal(await submit('c'), 'claimed');
  await store.settle(leased);
  await database.query('delete from sluice.lanes; delete from sluice.lane_groups');
  t.equal(await submit('b'), 'not stored', 'a failover has lost the remembered group');
  await insertBatch(database, batchOf('d', { partition_key: 'p' }));
  await inTransaction(database, async (client) => {
    await client.query(`insert into sluice.idempotency_keys values ('acme', 'b', '', gen_random_uuid())`);
    t.equal(await submit('b'), 'not stored', 'another transaction has the key');
    await client.query(`delete from sluice.idempotency_keys where key = 'b'`);
  });
  t.equal(await submit('b'), 'claimed');
});

t.test('if the result of the statement is lost, the job is called once all the same', async (t) => {
  const { store, database } = await setup(t);
  const upstream = await useUpstream(t);
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  const faultPoints = faultPointsOf('single.after=08006');
  const intake = new SingleJobIntake(await startWorker(t, { connectionString: store.connectionString, faultPoints }));
  const tryOnce = () => intake.insert(database, batchOf('lost')).catch((error: unknown) => error);
  const result = await eventually('an idle worker', async () => (await tryOnce()) ?? false);
  t.match(result, { name: 'DatabaseUnavailableError' });
  const done = () => database.query('select distinct state, calls from sluice.done_jobs where epoch > 1');
  await eventually('the job to be returned and called', async () => (await done()).length > 0);
  t.same(await done(), [{ state: 'succeeded', calls: 1 }]);
  t.equal(upstream.log.requests.length, 1);
});

t.test('single jobs that arrive together take no more than the free slots', async (t) => {
  const { store, database } = await setup(t);
  const upstream = await useUpstream(t, { rules: [{ answer: { gate: 'all' } }] });
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  const worker = await startWorker(t, { connectionString: store.connectionString, concurrency: 2 });
  const intake = new SingleJobIntake(worker);
  let sent = 0;
  const sendMany = () => Promise.all([1, 2, 3, 4].map(() => intake.insert(database, batchOf(`k${sent++}`))));
  await eventually('both slots to be used', async () => (await sendMany()) && worker.slotsUsed === 2);
  t.same(await sendMany(), [null, null, null, null]);
  t.equal((await database.query('select from sluice.running_jobs')).length, 2);
  upstream.release('all');
});
