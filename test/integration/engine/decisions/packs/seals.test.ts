import t from 'tap';
import { markUncalled } from '../../../../../src/engine/io/claim/leases.ts';
import { reap } from '../../../../../src/engine/worker/maintenance.ts';
import { retryJobs } from '../../../../../src/features/failures/retry-jobs.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { element, elements, lost, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

/** The pack `abc` has got a 502, and `d` waits behind it. */
async function sealed(t, upstream = {}, entry = {}) {
  const store = await usePackedJobs(t, { pace: 'off', ...upstream }, entry);
  await store.add(...elements('abc'));
  const [first] = await store.work(response(502));
  await store.add(element('d'));
  await store.later();
  return { store, first };
}

t.test('a sealed pack is repeated as it was, also after a throttle and as a probe', async (t) => {
  const { store, first } = await sealed(t);
  t.strictSame(await store.work(response(429), 1), [first]);
  await store.later();
  t.strictSame(await store.work(lost, 1), [first]);
  await store.later();
  t.strictSame(await store.names(undefined, 1), ['d'], 'its retry has failed, so it yields');
  t.strictSame(await store.work(undefined, 1), [first]);
  t.strictSame(await store.states(), { succeeded: 'abcd' });
});

t.test('a stop tries a job that is not in the refused pack', async (t) => {
  const { store } = await sealed(t);
  t.strictSame(await store.names(response(401), 1), ['abc']);
  t.strictSame(await store.names(undefined, 1), ['d']);
});

t.test('a throttled element in the probe of a stop leaves the other jobs their results', async (t) => {
  const { store } = await sealed(t);
  await store.act('d', 'cancel');
  await store.work(response(401), 1);
  await store.database.query(`update sluice.stops set probe_at = clock_timestamp()`);
  await store.later();
  const errors = [
    { id: 'b', message: 'no such field' },
    { id: 'c', message: 'slow down' },
  ];
  await store.work(response(200, { results: [{ id: 'a' }], errors }), 1);
  t.strictSame(await store.states(), { succeeded: 'a', failed: 'b', ready: 'c', cancelled: 'd' });
});

t.test('a 503 seals nothing', async (t) => {
  const store = await usePackedJobs(t, { pace: 'off' });
  await store.add(...elements('abc'));
  const [first] = await store.work(response(503));
  await store.add(element('d'));
  await store.later();
  const [next] = await store.work();
  t.equal(next!.names, 'abcd');
  t.not(next!.key, first!.key);
});

t.test('results end the seal, so an element that was not applied gets a new key', async (t) => {
  const { store, first } = await sealed(t);
  await store.work(response(200, { results: [{ id: 'a' }, { id: 'c' }], errors: [{ id: 'b', message: 'locked' }] }), 1);
  await store.later();
  const [next] = await store.work();
  t.equal(next!.names, 'bd');
  t.not(next!.key, first!.key);
});

const breaks = {
  'a job is cancelled': (store) => store.act('a', 'cancel'),
  'a receipt ends a job': (store) => store.app.app.inject({ method: 'PUT', url: '/v1/receipts/a', payload: {} }),
  'the entry changes': (store) => store.define({}, { max_items: 5 }),
  'the entry is removed': (store) => store.define({ packs: [] }),
  'the queue becomes FIFO': (store) => store.putQueue('default', { ordering: 'fifo' }),
  'the pack no longer fits a limit': (store) =>
    store.putLimit('items', { limit: 2, per: 3600, per_item: true, upstreams: ['api'] }),
  'the API may have forgotten the key': async (store) => {
    await store.database.query(`update sluice.parked_jobs set first_sent_at = first_sent_at - interval '2 days'`);
  },
};

for (const [cause, happen] of Object.entries(breaks)) {
  t.test(`if ${cause}, the other jobs of a sealed pack are held`, async (t) => {
    const { store } = await sealed(t);
    await happen(store);
    t.notMatch((await store.names()).join(), /[abc]/);
    t.match((await store.states()).held, /bc$/);
  });
}

t.test('if its seal breaks, a repeatable job joins another pack', async (t) => {
  const { store, first } = await sealed(t, {}, { repeatable: true });
  await store.act('a', 'cancel');
  const [next] = await store.work();
  t.equal(next!.names, 'bcd');
  t.not(next!.key, first!.key);
});

t.test(
  'a retry of all held jobs keeps the key and the bytes, and a retry of one from a broken pack does not',
  async (t) => {
    const { store, first } = await sealed(t, { retry: { max_attempts: 1 } });
    await store.act('d', 'cancel');
    t.equal((await store.states()).held, 'abc');
    t.equal((await store.send('/admin/dead-letter/redrive', { filter: { state: 'held' } })).redriven, 3);
    t.strictSame(await store.work(lost), [first]);
    await store.act('c', 'cancel');
    await store.act('b', 'retry');
    const [alone] = await store.work();
    t.equal(alone!.body, '{"inputs":[{"id":"b"}]}');
    t.not(alone!.key, first!.key);
    t.equal((await store.states()).held, 'a');
  },
);

t.test('the jobs of a sealed pack wait for a bulk retry that has not reached them all', async (t) => {
  const { store, first } = await sealed(t, { retry: { max_attempts: 1 } });
  await store.act('d', 'cancel');
  await store.database.query(
    `insert into sluice.bulk_retries values (gen_random_uuid(), 'default', now(), 'infinity')`,
  );
  await retryJobs(store.database, {
    tenant: 'default',
    jobIds: [store.ids.get('c')!],
    from: ['held'],
    freshKey: false,
    dismissed: false,
  });
  t.strictSame(await store.work(), []);
  for (const name of 'ab') await store.act(name, 'retry');
  t.strictSame(await store.work(), [first]);
});

t.test('the retry of a cancelled job never sends it under a new key', async (t) => {
  const { store } = await sealed(t);
  for (const name of 'abd') await store.act(name, 'cancel');
  await store.act('a', 'retry');
  t.strictSame(await store.work(), []);
  t.equal((await store.states()).held, 'ac');
});

t.test('without keys, the retry of a job that was cancelled in doubt holds it again', async (t) => {
  const store = await usePackedJobs(t, { pace: 'off', idempotency_header: null });
  await store.add(...elements('ab'));
  await store.work(lost);
  for (const action of ['cancel', 'retry'] as const) for (const name of 'ab') await store.act(name, action);
  t.strictSame(await store.names(), []);
  t.equal((await store.states()).held, 'ab');
  for (const action of ['retry', 'cancel', 'retry'] as const) await store.act('a', action);
  t.strictSame(await store.names(), ['a'], 'a retry of the held job lets it go');
});

t.test('the pack of a dead worker returns whole', async (t) => {
  const cases = [
    ['sealed', {}, false, ['abcd', 'e']],
    ['held without keys', { idempotency_header: null }, false, ['e']],
    ['as never called, if its leader is marked so', { idempotency_header: null }, true, ['abcde']],
  ] as const;
  for (const [name, upstream, isMarked, calls] of cases) {
    await t.test(name, async (t) => {
      const store = await usePackedJobs(t, upstream, { max_items: 9 });
      const { database, workerId } = store;
      await store.add(...elements('abcd'));
      const [{ job }] = await store.claim();
      await store.add(element('e'));
      if (isMarked) await markUncalled(database, workerId, [job]);
      await database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
      t.equal(await reap({ database, clock: systemClock }), 4);
      await database.query(`update sluice.workers set lease_expires_at = 'infinity'`);
      const sent = await store.work();
      t.strictSame(
        sent.map(({ names }) => names),
        calls,
      );
      if (name === 'sealed') t.equal(sent[0]!.key, `sluice-pack-${job.pack.id}`);
    });
  }
});
