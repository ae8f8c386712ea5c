/**
 * Jobs in doubt pass between 1.2.0 and this version, at an API without idempotency keys. Its records are the oracle.
 *
 * Each case has its own API, upstream and batch, and two jobs. The API stores the first call of `applied`, and loses the first
 * call of `missed`. It keeps every request waiting until the case answers it or opens the API. So a case can stop a job at any
 * step. If a case answers 202, the API stores both calls, and has a finished task for each.
 *
 * One version acts at a time. Each also has a replica without a worker, so that the test can read the jobs between two workers.
 */
import type { ServerResponse } from 'node:http';
import t, { type Test } from 'tap';
import { builtFile } from '../../support/built.ts';
import type { TestClient } from '../../support/client.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { checkLogLine } from '../../support/log.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { type Member, Stage } from '../../support/stage.ts';

const release = 'b2e80467';
/** Less than the minute after which a check would end a last lookup. */
const withinMs = 30_000;
const references = ['applied', 'missed'] as const;

const search = {
  method: 'POST',
  path: '/orders',
  key: '/orders/0/ref',
  get: '/orders?ref={key}',
  list: '',
  record_key: '/ref',
};
const proving = { lookups: [{ ...search, absent_after_s: 0 }] };
const onlyFinding = { lookups: [search] };
const packs = [{ method: 'POST', path: '/orders', items: '/orders', max_items: 2, unlisted: 'success' }];

const follow = { get: '/tasks/{/ref}', every_s: 1, rules: [{ body: { '/status': 'done' }, then: 'success' }] };
const following = (more: object = {}) => ({ rules: [{ status: 202, then: 'follow', follow: { ...follow, ...more } }] });

/** For each job: its state, whether it is in doubt, and the number of its records. */
type Ending = Record<(typeof references)[number], string>;
const bothOnce: Ending = { applied: 'succeeded 1', missed: 'succeeded 1' };
const bothHeld: Ending = { applied: 'held in doubt 1', missed: 'held in doubt 0' };
const bothCancelled: Ending = { applied: 'cancelled in doubt 1', missed: 'cancelled in doubt 0' };
const bothAcceptedBut = (state: string): Ending => ({ applied: `${state} in doubt 1`, missed: `${state} in doubt 1` });
const found = (missed: string): Ending => ({ applied: 'succeeded 1', missed: `${missed} 0` });

t.test('jobs in doubt end rightly across an upgrade from 1.2.0 and a return', needsCommit(release), async (t) => {
  const fleet = await startFleet(t);
  // Each part begins with the worker that the part before has left.
  await t.test('this version ends what 1.2.0 has left', (t) => takeOverFromOld(t, fleet));
  await t.test('1.2.0 sweeps the leases of this version', (t) => leaveLeasesToOld(t, fleet));
  await t.test('this version follows the operations of 1.2.0', (t) => followOperationsOfOld(t, fleet));
  await t.test('1.2.0 ends the lookups and operations of this version', (t) => returnToOld(t, fleet));
  await t.test('a worker of 1.2.0 keeps new features back', (t) => keepFeaturesBack(t, fleet));
  await fleet.finish();
});

async function takeOverFromOld(t: Test, fleet: Fleet): Promise<void> {
  await Promise.all([fleet.addApi('old'), fleet.addWorker('old')]);
  const { old } = fleet.apis;
  const [leases, waiting, held, undecided, heldThenCancelled, byBatch, byFilter] = await Promise.all([
    startLeases(t, fleet, 'before'),
    fleet.startCase(t, 'waiting', proving),
    fleet.startCase(t, 'held', {}),
    fleet.startCase(t, 'held-after-lookups', proving),
    fleet.startCase(t, 'held-then-cancelled', {}),
    fleet.startCase(t, 'cancelled-batch', proving),
    fleet.startCase(t, 'cancelled-by-filter', proving),
  ]);
  const stuck = [held, undecided, heldThenCancelled, byBatch, byFilter];
  await old.call('POST', `/admin/upstreams/${waiting.name}/pause`);
  await old.cancelBatch(byBatch.batchId);
  await old.cancelJobs({ upstream: byFilter.name });
  await Promise.all([waiting, ...stuck].map((each) => each.answer(502)));
  await undecided.refuseSearches();
  await old.cancelBatch(heldThenCancelled.batchId);

  await fleet.killWorker();
  await fleet.endLease();
  await Promise.all([fleet.addApi('now'), fleet.addWorker('now')]);
  const { now } = fleet.apis;
  await now.call('POST', `/admin/upstreams/${waiting.name}/resume`);
  for (const each of [...leases, waiting]) await each.ends(bothOnce);
  for (const each of [held, undecided]) await each.ends(bothHeld);
  for (const each of [heldThenCancelled, byBatch, byFilter]) await each.ends(bothCancelled);
  for (const each of stuck) {
    await each.define(proving);
    await each.retry(now);
  }
  for (const each of stuck) await each.ends(bothOnce);
}

async function leaveLeasesToOld(t: Test, fleet: Fleet): Promise<void> {
  const after503 = await fleet.startCase(t, 'lookup-after-503', onlyFinding);
  await after503.answerAndAwaitSearches(503);
  const leases = await startLeases(t, fleet, 'swept-by-old');
  await fleet.killWorker();
  await fleet.endLease();
  await fleet.addWorker('old');
  for (const each of leases) await each.ends(bothOnce);
  await after503.ends(found('held in doubt'));
}

async function returnToOld(t: Test, fleet: Fleet): Promise<void> {
  const parts = [await openOperations(t, fleet), await openLookups(t, fleet)];
  await fleet.stopWorker(() => Promise.all(parts.map((part) => part.answer())));
  for (const part of parts) await part.prepare();
  await fleet.addWorker('old');
  await Promise.all(parts.map((part) => part.finish()));
}

async function openLookups(t: Test, fleet: Fleet) {
  const { old, now } = fleet.apis;
  const cancel = (each: Case) => now.cancelBatch(each.batchId);
  const expire = (each: Case) => each.expire().then(() => each.answerAndAwaitSearches(503));
  const bothExpired = { applied: 'expired in doubt 1', missed: 'expired in doubt 0' };
  const plans = [
    { name: '503', ending: bothOnce },
    { name: '503-of-pack', definition: { ...proving, packs }, ending: bothOnce },
    { name: '503-only-finding', definition: onlyFinding, ending: found('held in doubt') },
    { name: 'cancel', callOff: cancel, ending: found('cancelled') },
    { name: 'cancel-only-finding', definition: onlyFinding, callOff: cancel, ending: found('cancelled in doubt') },
    // 1.2.0 takes the time of the next check for `expires_at`. Before that time, it sends a job after a proven absence.
    { name: 'expiry', callOff: expire, ending: bothOnce },
    { name: 'late-expiry', callOff: expire, isLate: true, ending: bothHeld },
    { name: 'late-expiry-only-finding', definition: onlyFinding, callOff: expire, isLate: true, ending: bothExpired },
    { name: 'late-cancel', callOff: cancel, isLate: true, ending: bothHeld },
  ];
  const cases = await Promise.all(
    plans.map(async ({ name, definition = proving, callOff, ...plan }) => {
      const started = await fleet.startCase(t, name, definition);
      await callOff?.(started);
      return { ...started, ...plan };
    }),
  );
  return {
    answer: () => Promise.all(cases.map((each) => each.answer(503))),
    async prepare() {
      for (const each of cases) {
        await each.checkIn(each.isLate ? '0' : '1 minute');
        t.match((await each.showAt(old)).join(), /^(ready|scheduled),(ready|scheduled)$/, `1.2.0 shows ${each.name}`);
      }
    },
    async finish() {
      await Promise.all(cases.map((each) => each.ends(each.ending).then(() => each.showAt(old))));
      for (const each of cases.filter(({ isLate }) => isLate)) {
        await each.retry(old);
        await each.ends(each.ending === bothExpired ? found('held in doubt') : bothOnce);
      }
    },
  };
}

async function followOperationsOfOld(t: Test, fleet: Fleet): Promise<void> {
  const { old, now } = fleet.apis;
  const start = (name: string, definition: object = following()) => fleet.startCase(t, `old-${name}`, definition);
  const [waiting, pack, wrongGet, slash, header, noAddress, cancelled, retriedAtOld] = await Promise.all([
    start('waiting'),
    start('pack', { ...following(), packs }),
    start('wrong-get', following({ get: '/wrong/{/ref}' })),
    start('slash'),
    start('header', following({ every_s: 3600 })),
    start('no-address', following({ get: '/tasks/{/missing}' })),
    start('cancelled', following({ every_s: 3600 })),
    start('slash-retried-at-old'),
  ]);
  // The first poll of 1.2.0 then holds these jobs.
  for (const each of [slash, retriedAtOld]) await each.addSlash(following());
  await Promise.all([slash, header, noAddress, cancelled, retriedAtOld].map((each) => each.answer(202)));
  await header.define({ ...following(), idempotency_header: 'Key' });
  await old.cancelJobs({ upstream: cancelled.name });
  for (const each of [slash, header, noAddress, retriedAtOld]) await each.ends(bothAcceptedBut('held'));
  await cancelled.ends(bothAcceptedBut('cancelled'));
  // 1.2.0 sends these jobs again, which shows that the oracle can see a double.
  await retriedAtOld.retry(old);
  await retriedAtOld.ends({ applied: 'succeeded 2', missed: 'succeeded 2' });

  await fleet.stopWorker(() => Promise.all([waiting, pack, wrongGet].map((each) => each.answer(202))));
  for (const each of [wrongGet, noAddress]) await each.define(following(), now);
  for (const each of [slash, header, noAddress, cancelled]) await each.retry(now);
  await fleet.addWorker('now');
  for (const each of [waiting, pack, wrongGet, slash, header, noAddress, cancelled]) await each.ends(bothOnce);
}

async function openOperations(t: Test, fleet: Fleet) {
  const { old, now } = fleet.apis;
  const start = (name: string, definition: object = following()) => fleet.startCase(t, `now-${name}`, definition);
  const [waiting, pack, corrected, noAddress, header, slash] = await Promise.all([
    start('waiting'),
    start('pack', { ...following(), packs }),
    start('corrected', following({ get: '/wrong/{/ref}' })),
    start('no-address', following({ get: '/tasks/{/missing}' })),
    start('header'),
    start('slash'),
  ]);
  await Promise.all([corrected, noAddress].map((each) => each.define(following())));
  await noAddress.answer(202);
  await corrected.answerAndAwaitSearches(202);
  const cases = [waiting, pack, corrected, noAddress, header];
  return {
    answer: () =>
      Promise.all([corrected.answer(200), ...[waiting, pack, header, slash].map((each) => each.answer(202))]),
    async prepare() {
      await noAddress.retry(now);
      await header.define({ ...following(), idempotency_header: 'Key' });
      await slash.addSlash(following());
      for (const each of cases) await each.showAt(old);
    },
    async finish() {
      for (const each of cases) await each.ends(bothOnce);
      await slash.ends(bothAcceptedBut('held'));
    },
  };
}

async function keepFeaturesBack(t: Test, fleet: Fleet): Promise<void> {
  const use = (fields: object) => fleet.apis.now.putUpstream('new-features', 'http://127.0.0.1:1', fields);
  const rules = [...follow.rules, { body: { '/status': 'lost' }, then: 'retry' }];
  await t.rejects(use(following({ rules })), { status: 409 }, 'the ending retry is refused');
  const withRules = { lookups: [{ ...search, rules: [{ body: { '/status': 'paid' }, then: 'success' }] }] };
  const { workerId } = fleet.worker();
  const refusal = { status: 409, message: new RegExp(`/lookups/\\*/rules needs version 1.3.0 .*${workerId}`) };
  await t.rejects(use(withRules), refusal, 'rules in a lookup are refused');

  await fleet.killWorker();
  await t.rejects(use(withRules), refusal, 'a killed worker counts until its lease ends');
  await fleet.endLease();
  await use(withRules);
  await t.rejects(fleet.addWorker('old'), /a newer version of Sluice has taken over/, 'their use is a takeover');
}

/** Leaves jobs running in a call, in a pack and in a lookup. */
async function startLeases(t: Test, fleet: Fleet, suffix: string): Promise<Case[]> {
  const [call, pack, lookup] = await Promise.all([
    fleet.startCase(t, `call-${suffix}`, proving),
    fleet.startCase(t, `pack-${suffix}`, { ...proving, packs }),
    fleet.startCase(t, `lookup-${suffix}`, proving),
  ]);
  await lookup.answerAndAwaitSearches(502);
  return [call, pack, lookup];
}

type Version = 'old' | 'now';
/** `acting` has the version of the latest worker. */
type Apis = Record<Version | 'acting', TestClient>;
type Fleet = Awaited<ReturnType<typeof startFleet>>;
type Case = Awaited<ReturnType<typeof startCase>>;

/** One worker runs at a time. */
async function startFleet(t: Test) {
  const builds = { old: releaseFile(release, 'dist'), now: builtFile('.') };
  const database = await createEmptyDatabase(t);
  const stage = new Stage(t, database);
  const apis = {
    get acting() {
      return this[acting];
    },
  } as Apis;
  let acting: Version;
  let worker: Member;
  let killed: Member;
  let isStopping = false;
  const onLine = (line: string) => {
    isStopping ||= line.includes('shutting down');
    checkLogLine(line);
  };
  return {
    apis,
    worker: () => worker,
    startCase: (t: Test, name: string, definition: object) => startCase(t, stage, apis, name, definition),
    async addApi(version: Version) {
      apis[version] = (await stage.add({ dist: builds[version], env: { SLUICE_ROLES: 'api' } })).client;
    },
    async addWorker(version: Version) {
      acting = version;
      worker = await stage.add({ dist: builds[version], env: { SLUICE_ROLES: 'worker' }, onLine });
    },
    async killWorker() {
      killed = worker;
      await stage.kill(worker);
    },
    /** Of the killed worker. */
    endLease: () => stage.query('update sluice.workers set lease_expires_at = now() where id = $1', [killed.workerId]),
    /** @param meanwhile runs while the worker finishes its requests, and claims no more */
    async stopWorker(meanwhile: () => Promise<unknown>) {
      isStopping = false;
      const stopped = stage.stop(worker);
      await eventually('the worker begins to stop', () => isStopping, withinMs);
      await meanwhile();
      await stopped;
    },
    async finish() {
      await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
      await assertInvariants(database.connectionString);
    },
  };
}

/** Returns when the first calls of both jobs wait at the API. With `packs`, they are one call. */
async function startCase(t: Test, stage: Stage, apis: Apis, name: string, definition: object) {
  const api = await startOrdersApi(t);
  const common = { idempotency_header: null, outage: null, timeout_ms: 120_000, retry: { base_ms: 1, cap_ms: 10 } };
  const define = (more: object, at = apis.acting) => at.putUpstream(name, api.url, { ...common, ...more });
  await define(definition);
  const items = references.map((ref) => ({
    idempotency_key: `${name}-${ref}`,
    path: '/orders',
    body: { orders: [{ ref }] },
  }));
  const batch = await apis.acting.submit(name, items);
  const ids = batch.items.map(({ job_id }) => job_id!);
  const awaitRequests = (method: string) =>
    eventually(`${name}: a ${method} for each job`, () => api.waitingFor(method).length === ids.length, withinMs);
  await awaitRequests('POST');
  t.equal(api.seen.length, 'packs' in definition ? 1 : 2, `${name}: the first calls`);

  /** Returns when the worker has stored the responses. */
  const answer = async (status: number, body: object = {}) => {
    const leases = 'select job_id, epoch from sluice.running_jobs where job_id = any ($1)';
    const before = await stage.query(leases, [ids]);
    api.answer(status, body);
    const isOld = (lease) => before.some(({ job_id, epoch }) => job_id === lease.job_id && epoch === lease.epoch);
    await eventually(`${name}: the settle`, async () => !(await stage.query(leases, [ids])).some(isOld), withinMs);
  };
  const setExpiry = async (tables: string[], interval: string, jobs: string[]) => {
    for (const table of tables) {
      const isOfJob = `${table === 'jobs' ? 'id' : 'job_id'} = any ($1)`;
      await stage.query(`update sluice.${table} set expires_at = now() + $2::interval where ${isOfJob}`, [
        jobs,
        interval,
      ]);
    }
  };
  return {
    name,
    batchId: batch.batch_id,
    define,
    addSlash: (more: object) => apis.acting.putUpstream(name, `${api.url}/`, { ...common, ...more }),
    answer,
    async answerAndAwaitSearches(status: number) {
      await answer(status);
      await awaitRequests('GET');
    },
    /** Until both jobs are held. */
    async refuseSearches() {
      const isHeld = async () => {
        api.answer(400, {});
        return (await apis.acting.batch(batch.batch_id)).jobs.held === ids.length;
      };
      await eventually(`${name}: the holds`, isHeld, withinMs);
    },
    /** Lets `expires_at` pass while the calls run. */
    expire: () => setExpiry(['jobs', 'running_jobs'], '0', ids),
    /** Moves the next check of a last lookup (sql/actions/last-lookups.sql), which comes after 5 to 60 seconds. */
    async checkIn(interval: string) {
      const jobs = await stage.query(
        'select id from sluice.jobs where id = any ($1) and last_lookup_since is not null',
        [ids],
      );
      await setExpiry(
        ['ready_jobs', 'parked_jobs'],
        interval,
        jobs.map(({ id }) => id),
      );
    },
    async retry(at: TestClient) {
      for (const id of ids) await at.retryJob(id);
    },
    /** Reads the views of the jobs and their batch, and returns the states. */
    async showAt(at: TestClient): Promise<string[]> {
      const ofBatch = ['', '/items', '/failures'].map((view) => `/v1/batches/${batch.batch_id}${view}`);
      const paths = [...ofBatch, ...ids.map((id) => `/v1/jobs/${id}/explain`), '/v1/jobs', '/admin/dead-letter'];
      await Promise.all(paths.map((path) => at.call('GET', path)));
      return Promise.all(ids.map(async (id) => (await at.job(id)).state));
    },
    /** Opens the API, and waits until each job has ended or is held. */
    async ends(expected: Ending) {
      api.open();
      const read = async () => {
        const jobs = await Promise.all(ids.map((id) => apis.now.getJob(id)));
        return jobs.every(({ state }) => !['ready', 'scheduled', 'running'].includes(state)) && jobs;
      };
      const jobs = await eventually(`${name}: the ends`, read, withinMs);
      const ending = jobs.map(({ state, in_doubt }, at) => [
        references[at],
        `${state}${in_doubt ? ' in doubt' : ''} ${api.recordsOf(references[at]!).length}`,
      ]);
      t.strictSame(Object.fromEntries(ending), expected, `${name}: ${expected.applied}, ${expected.missed}`);
    },
  };
}

/** `POST /orders` creates records, and `GET /orders?ref=` finds them. `GET /tasks/REF` shows the task of a call. */
async function startOrdersApi(t: Test) {
  const records: { ref: string }[] = [];
  const called = new Set<string>();
  const recordsOf = (ref: string) => records.filter((record) => record.ref === ref);
  const waiting: { method: string; refs: string[]; response: ServerResponse; respond(): void }[] = [];
  let isOpen = false;
  const api = await startRecordingApi(t, (response, { method, url, body }) => {
    const isCreate = method === 'POST';
    const refs: string[] = isCreate ? JSON.parse(body).orders.map(({ ref }) => ref) : [url.split(/[=/]/).at(-1)];
    for (const ref of isCreate ? refs : []) {
      if (ref !== 'missed' || called.has(ref)) records.push({ ref });
      called.add(ref);
    }
    const respond = () => {
      if (isCreate) return sendJson(response, 201, {});
      if (url.startsWith('/orders')) return sendJson(response, 200, recordsOf(refs[0]!));
      return url.startsWith('/tasks/') ? sendJson(response, 200, { status: 'done' }) : sendJson(response, 404, {});
    };
    if (isOpen) respond();
    else waiting.push({ method, refs, response, respond });
  });
  const takeWaiting = () => waiting.splice(0);
  return {
    ...api,
    recordsOf,
    /** The references of the requests that wait. */
    waitingFor: (method: string) => waiting.filter((each) => each.method === method).flatMap(({ refs }) => refs),
    /** Each response also names the first reference of its request. */
    answer(status: number, body: object) {
      for (const { response, refs } of takeWaiting()) {
        if (status === 202 && refs.includes('missed')) records.push({ ref: 'missed' });
        sendJson(response, status, { ref: refs[0], ...body });
      }
    },
    /** From now on, the API works. */
    open() {
      isOpen = true;
      for (const { respond } of takeWaiting()) respond();
    },
  };
}
