/** Which job tries after a 401, if refused jobs stand together, or earlier stops have left them at the front of the lane. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { newWorker, stoppedLane, unavailable } from '../../../../support/claims.ts';
import { accepting, element, response, usePackedJobs } from '../../../../support/packed-jobs.ts';
import { useSteppedClaims } from '../../../../support/stepped-claims.ts';

const refusal = { ...stoppedLane, next: { kind: 'stopped', probeSeconds: 60 } } as const;
const keysOf = (jobs) => jobs.map((job) => job.idempotencyKey);

/** @param earlier the outcome of a call that each job has had before */
async function setup(t: Test, count: number, earlier?: object) {
  const store = await useSteppedClaims(t);
  await store.addJobs({ count });
  if (earlier) await store.settle(await store.claimAll(count), earlier);
  await store.wait(1);
  const { database } = store;
  return {
    ...store,
    states: async () => (await database.query('select state from sluice.stops')).map(({ state }) => state),
    resume: () => database.query(`select ${fn}.resume_lanes(array(select id from sluice.lanes))`),
    /** Ends the next call, and returns its key. */
    async call(fields = {}) {
      const { jobs } = await store.claim(1);
      await store.settle(jobs, fields);
      await store.wait(0.1);
      return keysOf(jobs).join();
    },
  };
}

/** k1 and k2 stop the lane, and k3 ends that stop. Then an urgent job is refused. */
async function beginSecondStop(store) {
  await store.call(refusal);
  await store.call(refusal);
  await store.resume();
  await store.call();
  await store.addJobs({ count: 1, priority: 1 });
  await store.call(refusal);
}

const failure = { ...unavailable, status: 500, outage: null, ifRefused: null };

for (const [which, earlier] of [
  ['is new', undefined],
  ['has had a 500', failure],
] as const) {
  t.test(`a job that ${which} tries before the jobs that an earlier stop has refused`, async (t) => {
    const store = await setup(t, 6, earlier);
    await beginSecondStop(store);
    t.equal(await store.call(), 'k4');
    t.strictSame(await store.states(), []);
  });
}

t.test('the probe of a stopped lane also passes the jobs that an earlier stop has refused', async (t) => {
  const store = await setup(t, 7);
  await beginSecondStop(store);
  await store.call(refusal);
  await store.call(refusal);
  t.strictSame(await store.states(), ['stopped']);
  await store.wait(60);
  t.equal(await store.call(), 'k5');
});

t.test('a job that was refused before leaves the try to one that another replica is returning', async (t) => {
  const store = await setup(t, 5);
  await store.call(refusal);
  await store.call(refusal);
  await store.resume();
  await store.call();
  const [returning, other] = [await newWorker(store.database), await newWorker(store.database)];
  const old = (await store.claim(2)).jobs;
  const unstarted = (await store.claim(1, returning)).jobs;
  const bad = (await store.claim(1, other)).jobs;
  const goesBack = { next: { kind: 'ready' }, outcome: null, charge: 'none', laneId: undefined } as const;
  await store.wait(0.1);
  await store.settle(bad, refusal, other);
  await store.settle(old, goesBack);
  t.equal(await store.call(refusal), '');
  await store.settle(unstarted, goesBack, returning);
  await store.wait(1);
  t.equal(await store.call(), 'k4');
});

for (const [which, earlier] of [
  ['no call', undefined],
  ['a 500', failure],
  ['a 401', refusal],
] as const) {
  t.test(`a bad key stops its lane after three calls if all jobs have had ${which}`, async (t) => {
    const store = await setup(t, 20, earlier);
    await store.resume();
    await store.call(refusal);
    t.equal((await store.run(5, 1, refusal)).length, 2, 'two calls follow the first');
    t.strictSame(await store.states(), ['stopped']);
  });
}

for (const [which, fieldsOf] of [
  ['single calls', () => ({ path: '/single' })],
  ['ordering keys', (name) => ({ path: '/single', ordering_key: name })],
  ['packs', () => ({})],
] as const) {
  t.test(`with ${which}, two refused records of an earlier stop do not stop the lane again`, async (t) => {
    const store = await usePackedJobs(t);
    const add = (names, more = {}) => store.add(...[...names].map((n) => element(n, { ...fieldsOf(n), ...more })));
    const api = (call) => (/[abx]/.test(call.names) ? response(401) : accepting(call));
    await add('ab0123456789');
    await store.work(response(401), 1);
    await store.work(response(401), 1);
    await store.database.query(`select ${fn}.resume_lanes(array(select id from sluice.lanes))`);
    await store.work(api, 1);
    await add('x', { priority: 1, path: '/single' });
    for (let round = 0; round < 40; round++) {
      await store.work(api, 1);
      await store.later();
    }
    t.strictSame(await store.states(), { failed: 'abx', succeeded: '0123456789' });
  });
}

t.test('a slow call does not hold back the try of a stop', async (t) => {
  const store = await setup(t, 8, refusal);
  await store.resume();
  await store.call();
  await store.wait(1);
  t.equal((await store.claim(1)).jobs.length, 1, 'the slow call');
  await store.addJobs({ count: 1, priority: 1 });
  await store.call(refusal);
  await store.wait(3);
  t.equal((await store.claim(1)).jobs.length, 1);
});

for (const [which, earlier] of [
  ['are new', undefined],
  ['have had a call, as in a redrive', failure],
] as const) {
  t.test(`the second try comes from the far end if the jobs ${which}, and the probe keeps the order`, async (t) => {
    const store = await setup(t, 9, earlier);
    t.strictSame([await store.call(refusal), await store.call(refusal), await store.call(refusal)], ['k1', 'k2', 'k9']);
    await store.wait(60);
    t.equal(await store.call(), 'k3');
  });
}

t.test('the second try leaves a later batch with other headers its own try', async (t) => {
  const single = (names, more = {}) => [...names].map((name) => element(name, { path: '/single', ...more }));
  const other = { headers: { 'x-key': 'good' } };
  for (const [last, calls] of [
    [single('z'), 'abzxy'],
    [single('z', other), 'abdxyz'],
  ]) {
    const store = await usePackedJobs(t);
    await store.add(...single('abcd'));
    await store.add(...single('xy', other));
    await store.add(...last);
    const api = (call) => (calls.slice(3).includes(call.names) ? response(200) : response(401));
    let names = '';
    for (let round = 0; round < 8; round++) names += (await store.work(api, 1)).map((call) => call.names).join('');
    t.equal(names, calls);
  }
});

t.test('a call that another replica admits before the stop is stored is no try', async (t) => {
  const store = await setup(t, 9);
  const [other, { jobs }] = [await newWorker(store.database), await store.claim(1)];
  const query = store.database.query.bind(store.database);
  let early: readonly object[] | undefined;
  store.database.query = async (text, values) => {
    const rows = await query(text, values);
    if (!/read_state/.test(text) || early) return rows;
    await store.wait(0.01);
    early = (await store.claim(2, other)).jobs;
    await store.wait(0.01);
    return rows;
  };
  await store.settle(jobs, refusal);
  t.strictSame(keysOf(early), ['k2', 'k3']);
  await store.settle(early, refusal, other);
  t.strictSame([await store.call(refusal), await store.call()], ['k4', 'k9']);
  t.strictSame(await store.states(), []);
});

t.test('a job that is refused again fails, also if another stop has begun during its call', async (t) => {
  const store = await setup(t, 9);
  await store.call(refusal);
  await store.call();
  const { jobs } = await store.claim(2);
  t.strictSame(keysOf(jobs), ['k1', 'k3']);
  await store.wait(0.1);
  await store.settle(jobs.slice(1), refusal);
  await store.settle(jobs.slice(0, 1), refusal);
  const failed = await store.database.query(`select job_id from sluice.done_jobs where state = 'failed'`);
  t.strictSame(failed, [{ job_id: jobs[0]!.jobId }]);
  t.strictSame(await store.states(), ['asking']);
});

async function setupFifo(t: Test) {
  const store = await setup(t, 0);
  await store.putQueue('default', { ordering: 'fifo' });
  await store.addJobs({ count: 3 });
  return store;
}

t.test('the first job of a FIFO lane tries again after one 401, and no job overtakes it', async (t) => {
  const { call, states } = await setupFifo(t);
  t.strictSame([await call(refusal), await call(), await call(), await call()], ['k1', 'k1', 'k2', 'k3']);
  t.strictSame(await states(), []);
});

for (const pauseS of [0, 3_600]) {
  t.test(`a second 401 after ${pauseS} s stops a FIFO lane, and only its first job probes`, async (t) => {
    const { call, states, wait, resume, database } = await setupFifo(t);
    await call(refusal);
    await wait(pauseS);
    t.strictSame([await call(refusal), await call(), await states()], ['k1', '', ['stopped']]);
    await wait(60);
    t.strictSame([await call(refusal), await call()], ['k1', '']);
    await resume();
    t.strictSame([await call(refusal), await call(refusal), await call()], ['k1', 'k1', '']);
    t.strictSame(await database.query('select from sluice.done_jobs'), []);
  });
}

t.test('a queue that has become FIFO stops also if its first job is the next one of a refused record', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(...[...'ab'].map((name) => element(name, { path: '/single', ordering_key: 'record' })));
  await store.putQueue('default', { ordering: 'fifo' });
  await store.work(response(401), 1);
  await store.act('a', 'cancel');
  t.strictSame(await store.drain(response(401)), ['b']);
});
