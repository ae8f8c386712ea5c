/** The cancel of a batch during a call, and an expiry, leave a job its lookup, but no further call. */
import t from 'tap';
import { reap } from '../../../../../../src/engine/worker/maintenance.ts';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { databaseNowMs } from '../../../../../support/counted-clock.ts';
import { created, findsAll, listing, lookup, order, useLookedUpJobs } from '../../../../../support/looked-up-jobs.ts';
import { elements, lost, response } from '../../../../../support/packed-jobs.ts';

async function setup(t, cause, upstream = {}) {
  const store = await useLookedUpJobs(t, upstream);
  const { database, add, claim, job, send, ids } = store;
  const batchUrl = async () => `/v1/batches/${(await job([...ids.keys()][0])).batch_id}`;
  const cancelBatch = async () => send(`${await batchUrl()}/cancel`);
  return {
    ...store,
    cancelBatch,
    status: async () => (await store.get(await batchUrl())).body.status,
    /** The worker dies in the calls of these jobs. Their batch is cancelled before that, or they expire a second later. */
    async interrupt(...items) {
      const expires_at = new Date((await databaseNowMs(store)) + 1000).toISOString();
      await add(...items.map((item) => ({ ...item, ...(cause === 'expired' && { expires_at }) })));
      await claim();
      if (cause === 'cancelled') await cancelBatch();
      await database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
      await reap({ database, clock: systemClock });
      await database.query(`update sluice.workers set lease_expires_at = 'infinity'`);
    },
  };
}

for (const [cause, undecided] of [
  ['cancelled', 'cancelled'],
  ['expired', 'held'],
]) {
  t.test(`${cause}: the jobs of a sealed pack look for their records, and are not sent again`, async (t) => {
    const lookups = [{ ...lookup, path: '/bulk/*', key: '/inputs/0/id', record_key: '/ref' }];
    const { interrupt, repeat, states } = await setup(t, cause, { idempotency_header: 'Key', lookups });
    await interrupt(...elements('ab'));
    const requests = await repeat(3, ({ names }) => (names === 'a' ? listing('a') : listing()));
    t.same(requests, ['GET /orders?ref=a', 'GET /orders?ref=b']);
    t.same(await states(), { succeeded: 'a', [cause]: 'b' });
  });

  t.test(`${cause}: a record decides, and an absence ends the job without a call`, async (t) => {
    const { interrupt, after, repeat, states, job, status, act } = await setup(t, cause);
    await interrupt(order('a'), order('b'), order('c', { max_attempts: 1 }));
    t.equal((await after(20, ({ names }) => (names === 'a' ? listing('a') : listing()))).length, 3);
    t.same(await states(), { succeeded: 'a', scheduled: 'bc' }, 'it is too early for an absence');
    t.notMatch(await status(), /cancelled|completed/);
    t.same(await repeat(2, listing()), ['GET /orders?ref=b', 'GET /orders?ref=c']);
    t.same(await states(), { succeeded: 'a', [cause]: 'bc' });
    t.equal((await job('b')).in_doubt, false);
    t.equal(await status(), cause === 'cancelled' ? 'cancelled' : 'completed');
    await act('b', 'retry');
    t.same(await after(0, created), ['POST /orders']);
  });

  t.test(`${cause}: after unclear lookups, the job is ${undecided}, and its retry looks again`, async (t) => {
    const { interrupt, repeat, job, act, states } = await setup(t, cause);
    await interrupt(order('a'));
    t.same(await repeat(12, listing('other')), Array(10).fill('GET /orders?ref=a'));
    t.has(await job('a'), { state: undecided, in_doubt: true });
    await act('a', 'retry');
    t.same(await repeat(1, findsAll), ['GET /orders?ref=a']);
    t.same(await states(), { succeeded: 'a' });
  });

  for (const [obstacle, arise] of Object.entries({
    'a pause': ({ define }) => define({ paused: true }),
    'a limit of 0': ({ putLimit }) => putLimit('none', { limit: 0, per: 60, upstreams: ['api'] }),
    'a removed entry': ({ define }) => define({ lookups: [] }),
    'a full window for most of a day': async ({ putLimit, after }) => {
      await putLimit('weekly', { limit: 1, per: 604_800, upstreams: ['api'] });
      await after(1, listing());
      await after(80_000, findsAll);
    },
    async 'a stop'({ add, work }) {
      await add(order('x'), order('y'), order('z'));
      for (const _ of 'xyz') await work(response(418), 1);
    },
  })) {
    t.test(`${cause}: behind ${obstacle}, the job is ${undecided}`, async (t) => {
      const store = await setup(t, cause, { rules: [{ status: 418, then: 'stop' }] });
      await store.interrupt(order('a'));
      await store.after(2, response(429, {}, { 'retry-after': '1' }));
      await store.after(2, listing());
      t.match((await store.job('a')).state, /scheduled|ready/);
      await arise(store);
      t.same(await store.repeat(2, findsAll), []);
      t.has(await store.job('a'), { state: undecided, in_doubt: true });
    });
  }

  t.test(`${cause}: each job of a pack has its lookup`, async (t) => {
    const lookups = [{ ...lookup, path: '/bulk/*', key: '/inputs/0/id', record_key: '/ref' }];
    const { interrupt, repeat, states } = await setup(t, cause, { lookups });
    await interrupt(...elements('ab'));
    const asked = await repeat(2, ({ names }) => (names === 'a' ? listing('a') : listing()));
    t.same(asked.sort(), ['GET /orders?ref=a', 'GET /orders?ref=b']);
    t.same(await states(), { succeeded: 'a', [cause]: 'b' });
  });

  for (const fields of [{ ordering_key: 'record' }, { queue: 'line' }]) {
    t.test(`${cause}: the next job of the ${Object.keys(fields)} waits for the lookup`, async (t) => {
      const { interrupt, add, after, app } = await setup(t, cause);
      await app.app.inject({ method: 'PUT', url: '/admin/queues/line', payload: { ordering: 'fifo' } });
      await interrupt(order('a', fields));
      await add(order('b', fields));
      for (const seconds of [10, 100]) t.same(await after(seconds, listing()), ['GET /orders?ref=a']);
      t.same(await after(1, created), ['POST /orders']);
    });
  }

  t.test(`${cause}: a lookup takes the place of a repeat under the same key`, async (t) => {
    const { interrupt, repeat, states } = await setup(t, cause, { idempotency_header: 'Idempotency-Key' });
    await interrupt(order('a'));
    t.same(await repeat(2, findsAll), ['GET /orders?ref=a']);
    t.same(await states(), { succeeded: 'a' });
  });
}

t.test('a second cancel of the batch leaves the lookup, but the cancel of the job and an erasure end it', async (t) => {
  const { interrupt, cancelBatch, act, send, repeat, states } = await setup(t, 'cancelled');
  await interrupt(order('a'), order('b'), order('c', { partition_key: 'gone' }));
  await cancelBatch();
  await act('b', 'cancel');
  await send('/v1/jobs/erase', { filter: { partition_key: 'gone' } });
  t.same(await repeat(1, findsAll), ['GET /orders?ref=a']);
  t.same(await states(), { succeeded: 'a', cancelled: 'bc' });
});

t.test('a job that already waits for its lookup is cancelled with its batch', async (t) => {
  const { add, work, cancelBatch, job } = await setup(t, 'cancelled');
  await add(order('a'));
  await work(lost);
  await cancelBatch();
  t.has(await job('a'), { state: 'cancelled', in_doubt: true });
});
