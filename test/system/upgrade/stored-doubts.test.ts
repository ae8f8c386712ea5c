/**
 * This version ends the jobs that 1.2.0 has left in doubt, at an API without idempotency keys. Its records are the oracle.
 *
 * Each case has its own API, upstream and batch, and two jobs. The API stores the first call of `applied`, and loses the first
 * call of `missed`. It keeps every request waiting until the case answers it or opens the API. So a case can stop a job at any
 * step. If a case answers 202, the API stores both calls, and has a finished task for each.
 */
import type { ServerResponse } from 'node:http';
import t, { type Test } from 'tap';
import type { TestClient } from '../../support/client.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { Stage } from '../../support/stage.ts';

const release = 'b2e80467';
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
const packs = [{ method: 'POST', path: '/orders', items: '/orders', max_items: 2, unlisted: 'success' }];

const follow = { get: '/tasks/{/ref}', every_s: 1, rules: [{ body: { '/status': 'done' }, then: 'success' }] };
const following = (more: object = {}) => ({ rules: [{ status: 202, then: 'follow', follow: { ...follow, ...more } }] });

/** For each job: its state, whether it is in doubt, and the number of its records. */
type Ending = Record<(typeof references)[number], string>;
const bothOnce: Ending = { applied: 'succeeded 1', missed: 'succeeded 1' };
const bothHeld: Ending = { applied: 'held in doubt 1', missed: 'held in doubt 0' };
const bothCancelled: Ending = { applied: 'cancelled in doubt 1', missed: 'cancelled in doubt 0' };
const bothAcceptedBut = (state: string): Ending => ({ applied: `${state} in doubt 1`, missed: `${state} in doubt 1` });

t.test('the jobs that 1.2.0 has left in doubt end rightly', needsCommit(release), async (t) => {
  const dist = releaseFile(release, 'dist');
  const database = await createEmptyDatabase(t);
  const stage = new Stage(t, database);
  const start: Start = (name, definition) => startCase(t, stage, name, definition);
  const old = await stage.add({ dist });
  const doubts = await leaveDoubts(start, old.client);
  const operations = await leaveOperations(start, old.client);
  await stage.kill(old);

  // The retries come before the worker, so that it finds the corrected definitions.
  const { client } = await stage.add({ env: { SLUICE_ROLES: 'api' } });
  await operations.correct();
  await stage.add();
  await Promise.all([doubts.finish(client), operations.finish()]);
  await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
  await assertInvariants(database.connectionString);
});

type Start = (name: string, definition: object) => ReturnType<typeof startCase>;

/** Leaves jobs running in a call, in a pack and in a lookup. Others wait for a lookup, are held, or are cancelled. */
async function leaveDoubts(start: Start, old: TestClient) {
  const [call, pack, lookup, waiting, held, undecided, heldThenCancelled, byBatch, byFilter] = await Promise.all([
    start('call', proving),
    start('pack', { ...proving, packs }),
    start('lookup', proving),
    start('waiting', proving),
    start('held', {}),
    start('held-after-lookups', proving),
    start('held-then-cancelled', {}),
    start('cancelled-batch', proving),
    start('cancelled-by-filter', proving),
  ]);
  const stuck = [held, undecided, heldThenCancelled, byBatch, byFilter];
  await lookup.answerAndAwaitSearches(502);
  await old.call('POST', `/admin/upstreams/${waiting.name}/pause`);
  await old.cancelBatch(byBatch.batchId);
  await old.cancelJobs({ upstream: byFilter.name });
  await Promise.all([waiting, ...stuck].map((each) => each.answer(502)));
  await undecided.refuseSearches();
  await old.cancelBatch(heldThenCancelled.batchId);
  return {
    async finish(client: TestClient) {
      await client.call('POST', `/admin/upstreams/${waiting.name}/resume`);
      for (const each of [call, pack, lookup, waiting]) await each.ends(bothOnce);
      for (const each of [held, undecided]) await each.ends(bothHeld);
      for (const each of [heldThenCancelled, byBatch, byFilter]) await each.ends(bothCancelled);
      for (const each of stuck) {
        await each.define(proving);
        await each.retry();
      }
      for (const each of stuck) await each.ends(bothOnce);
    },
  };
}

/** Leaves accepted operations that wait for their first poll, are held, or are cancelled. */
async function leaveOperations(start: Start, old: TestClient) {
  const [waiting, pack, wrongGet, slash, header, noAddress, cancelled, retriedAtOld] = await Promise.all([
    start('operation', following()),
    start('packed-operation', { ...following(), packs }),
    start('wrong-get', following({ get: '/wrong/{/ref}' })),
    start('slash', following()),
    start('header', following({ every_s: 3600 })),
    start('no-address', following({ get: '/tasks/{/missing}' })),
    start('cancelled-operation', following({ every_s: 3600 })),
    start('slash-retried-at-old', following()),
  ]);
  // The first poll of 1.2.0 then holds these jobs.
  for (const each of [slash, retriedAtOld]) await each.addSlash(following());
  await Promise.all([slash, header, noAddress, cancelled, retriedAtOld].map((each) => each.answer(202)));
  await header.define({ ...following(), idempotency_header: 'Key' });
  await old.cancelJobs({ upstream: cancelled.name });
  for (const each of [slash, header, noAddress, retriedAtOld, cancelled]) await each.settles();
  // 1.2.0 sends these jobs again, which shows that the oracle can see a double.
  await retriedAtOld.retry();
  await retriedAtOld.ends({ applied: 'succeeded 2', missed: 'succeeded 2' });
  for (const each of [waiting, pack, wrongGet]) {
    await old.call('POST', `/admin/upstreams/${each.name}/pause`);
    await each.answer(202);
  }
  return {
    async correct() {
      for (const each of [slash, header, noAddress]) await each.ends(bothAcceptedBut('held'));
      await cancelled.ends(bothAcceptedBut('cancelled'));
      for (const each of [waiting, wrongGet, noAddress]) await each.define({ ...following(), paused: false });
      await pack.define({ ...following(), packs, paused: false });
      for (const each of [slash, header, noAddress, cancelled]) await each.retry();
    },
    async finish() {
      for (const each of [waiting, pack, wrongGet, slash, header, noAddress, cancelled]) await each.ends(bothOnce);
    },
  };
}

/** Returns when the first calls of both jobs wait at the API. With `packs`, they are one call. */
async function startCase(t: Test, stage: Stage, name: string, definition: object) {
  const api = await startOrdersApi(t);
  const common = { idempotency_header: null, outage: null, timeout_ms: 120_000, retry: { base_ms: 1, cap_ms: 10 } };
  const define = (more: object) => stage.client.putUpstream(name, api.url, { ...common, ...more });
  await define(definition);
  const items = references.map((ref) => ({
    idempotency_key: `${name}-${ref}`,
    path: '/orders',
    body: { orders: [{ ref }] },
  }));
  const batch = await stage.client.submit(name, items);
  const ids = batch.items.map(({ job_id }) => job_id!);
  const awaitRequests = (method: string) =>
    eventually(`${name}: a ${method} for each job`, () => api.waitingFor(method).length === ids.length);
  await awaitRequests('POST');
  t.equal(api.seen.length, 'packs' in definition ? 1 : 2, `${name}: the first calls`);

  /** Returns when the worker has stored the responses. */
  const answer = async (status: number, body: object = {}) => {
    const leases = 'select job_id, epoch from sluice.running_jobs where job_id = any ($1)';
    const before = await stage.query(leases, [ids]);
    api.answer(status, body);
    const isOld = (lease) => before.some(({ job_id, epoch }) => job_id === lease.job_id && epoch === lease.epoch);
    await eventually(`${name}: the settle`, async () => !(await stage.query(leases, [ids])).some(isOld));
  };
  /** Opens the API, and waits until each job has ended or is held. */
  const settles = () => {
    api.open();
    return eventually(`${name}: the ends`, async () => {
      const jobs = await Promise.all(ids.map((id) => stage.client.getJob(id)));
      return jobs.every(({ state }) => !['ready', 'scheduled', 'running'].includes(state)) && jobs;
    });
  };
  return {
    name,
    batchId: batch.batch_id,
    define,
    addSlash: (more: object) => stage.client.putUpstream(name, `${api.url}/`, { ...common, ...more }),
    answer,
    async answerAndAwaitSearches(status: number) {
      await answer(status);
      await awaitRequests('GET');
    },
    /** Until both jobs are held. */
    async refuseSearches() {
      const isHeld = async () => {
        api.answer(400, {});
        return (await stage.client.batch(batch.batch_id)).jobs.held === ids.length;
      };
      await eventually(`${name}: the holds`, isHeld);
    },
    async retry() {
      for (const id of ids) await stage.client.retryJob(id);
    },
    settles,
    async ends(expected: Ending) {
      const jobs = await settles();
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
