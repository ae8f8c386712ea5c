/** Stopped lanes over HTTP: what a batch and a job say of them, and who lets them go on. */

import { randomUUID } from 'node:crypto';
import t, { type Test } from 'tap';
import type { SettleRow } from '../../../../../src/engine/io/settle/settle-jobs.ts';
import type { ClaimedJob } from '../../../../../src/engine/model/jobs/job.ts';
import { createTestApp } from '../../../../support/app.ts';
import { heldUnknown, stoppedLane, workerByHand } from '../../../../support/claims.ts';
import { type Answer, defaults, type Intake, type Item, useIntake } from '../../../../support/intake.ts';
import { strictly } from '../../../../support/patterns.ts';
import { type Stop, stopLaneOf } from '../../../../support/stops.ts';
import { withKeys } from '../../../../support/with-keys.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

interface Setup extends Intake {
  /** A batch with these items. Gives its id, and those of its jobs. */
  batch(...items: readonly Item[]): Promise<{ readonly id: string; readonly jobs: readonly string[] }>;
  /** The keys of the jobs that a claim gets. */
  claim(count: number): Promise<string[]>;
  settle(fields?: Partial<SettleRow>): Promise<unknown>;
  stop(jobId: string, more?: Partial<Stop>): Promise<void>;
  send(method: 'POST' | 'PUT', path: string, body?: object): Promise<Answer<Json>>;
  read(path: string): Promise<Json>;
}

async function setup(t: Test): Promise<Setup> {
  const intake = await useIntake(t);
  const { database } = intake;
  const worker = await workerByHand(database);
  let claimed: readonly ClaimedJob[] = [];
  return {
    ...intake,
    async batch(...items) {
      const { body } = await intake.post({ defaults, items });
      return { id: body.batch_id, jobs: body.items.map(({ job_id }) => job_id!) };
    },
    async claim(count) {
      claimed = await worker.claim(count);
      return claimed.map(({ idempotencyKey }) => idempotencyKey).sort();
    },
    settle: (fields) => worker.settle(claimed, fields),
    stop: (jobId, more) => stopLaneOf(database, { jobId, ...more }),
    send: intake.request,
    read: async (path) => (await intake.get<Json>(path)).body,
  };
}

const item = (key: string, more: Item = {}): Item => ({ idempotency_key: key, ...more });
const ofA = { partition_key: 'a' };
const ofB = { partition_key: 'b' };

t.test('held_by is the stopped lane in which jobs of the batch wait; a resume opens it', async (t) => {
  const { batch, stop, read, send, claim, settle } = await setup(t);
  const first = await batch(item('a1', ofA), item('a2', ofA), item('b1', ofB));
  const second = await batch(item('b2', ofB));
  t.equal((await read(`/v1/batches/${first.id}`)).held_by, null);
  await stop(first.jobs[0]!);
  const held = await read(`/v1/batches/${first.id}`);
  t.match(held, strictly({ status: 'processing', jobs: { ready: 3, held: 0 }, eta: null }));
  t.match(held.held_by.at, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
  t.same(held.held_by, {
    reason: 'stopped',
    upstream: 'api',
    partition_key: 'a',
    job_id: first.jobs[0],
    status: 401,
    message: 'bad key',
    at: held.held_by.at,
  });
  t.equal((await read(`/v1/batches/${second.id}`)).held_by, null, 'none of its jobs is in that lane');
  t.same(await claim(9), ['b1', 'b2'], 'the other lane goes on');
  await settle();
  t.match(
    await send('POST', `/v1/batches/${second.id}/resume`),
    strictly({ status: 200, body: { status: 'completed' } }),
  );
  t.same(await claim(9), [], 'that batch has nothing there');
  t.match(await send('POST', `/v1/batches/${first.id}/resume`), strictly({ status: 200, body: { held_by: null } }));
  t.same(await claim(9), ['a2'], 'first a job that was never refused');
  await settle();
  t.same(await claim(9), ['a1']);
  await settle();
  t.match(await read(`/v1/batches/${first.id}`), strictly({ status: 'completed', held_by: null }));
  t.match(
    await send('POST', `/v1/batches/${first.id}/resume`),
    strictly({ status: 200, body: { status: 'completed' } }),
  );
  for (const other of [randomUUID(), 'x']) {
    t.match(await send('POST', `/v1/batches/${other}/resume`), strictly({ status: 404, body: { code: 'not_found' } }));
  }
});

t.test('a batch whose duplicates wait in a stopped lane is held by it, and can resume it', async (t) => {
  const { batch, stop, read, send, claim } = await setup(t);
  const { jobs } = await batch(item('a1', ofA));
  await stop(jobs[0]!);
  const again = await batch(item('a1', ofA));
  t.match(await read(`/v1/batches/${again.id}`), strictly({ held_by: { partition_key: 'a' } }));
  t.match(await send('POST', `/v1/batches/${again.id}/resume`), strictly({ body: { held_by: null } }));
  t.same(await claim(1), ['a1']);
});

t.test('a scheduled job waits in its lane too; one that is held or has ended does not', async (t) => {
  const { batch, stop, read, claim, settle } = await setup(t);
  const { id, jobs } = await batch(item('x'));
  await claim(1);
  await settle(heldUnknown);
  await stop(jobs[0]!);
  t.equal((await read(`/v1/batches/${id}`)).held_by, null);
  const later = await batch(item('y', { run_at: '2099-01-01T00:00:00Z' }));
  t.match(await read(`/v1/batches/${later.id}`), strictly({ held_by: { job_id: jobs[0] }, jobs: { scheduled: 1 } }));
});

t.test('attempts, responses and stops have the message of the upstream', async (t) => {
  const { batch, stop, read, claim, settle } = await setup(t);
  const { id, jobs } = await batch(item('a'), item('b'));
  await claim(1);
  const failed = { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'response' } as const;
  await settle({ next: failed, outcome: 'rejected', status: 401, excerpt: '{"error":{"message":"expired key"}}' });
  t.match(
    await read(`/v1/jobs/${jobs[0]}`),
    strictly({
      response: { status: 401, message: 'expired key' },
      attempts: [{ status: 401, message: 'expired key' }],
    }),
  );
  await stop(jobs[0]!, { message: 'expired key' });
  t.match(await read(`/v1/batches/${id}`), strictly({ held_by: { status: 401, message: 'expired key' } }));
  t.match(
    await read(`/v1/jobs/${jobs[1]}/explain`),
    strictly({ waiting_on: [{ kind: 'stopped', detail: /expired key/ }] }),
  );
});

t.test('explain names the lane and the answer; while one other job tries, the batch is not held yet', async (t) => {
  const { batch, stop, read } = await setup(t);
  const { id, jobs } = await batch(item('a1', ofA), item('a2', ofA), item('b1', ofB));
  await stop(jobs[0]!, { state: 'asking' });
  t.equal((await read(`/v1/batches/${id}`)).held_by, null);
  t.match(
    await read(`/v1/jobs/${jobs[1]}/explain`),
    strictly({
      state: 'ready',
      runnable: false,
      waiting_on: [{ kind: 'stopped', name: 'api', partition_key: 'a', until: null, detail: /One more call checks/ }],
    }),
  );
  t.match(await read(`/v1/jobs/${jobs[1]}`), strictly({ state: 'ready', next_eligible_at: null }));
  t.match(await read(`/v1/jobs/${jobs[2]}/explain`), strictly({ runnable: true, waiting_on: [] }));
});

t.test('a new definition of the upstream ends its stops, also while it is paused, and no others', async (t) => {
  const { batch, stop, send, putUpstream, claim } = await setup(t);
  await putUpstream('mail');
  const { jobs } = await batch(item('a'), item('m', { upstream: 'mail' }));
  for (const job of jobs) await stop(job);
  await send('PUT', '/admin/upstreams/api', { ...withKeys, base_url: 'https://api.example.test', paused: true });
  t.same(await claim(9), []);
  await send('POST', '/admin/upstreams/api/resume');
  t.same(await claim(9), ['a']);
});

t.test('a lane counts as stopped while no other job can try', async (t) => {
  const { database, batch, claim, settle, read, send } = await setup(t);
  const { id, jobs } = await batch(item('a1', ofA));
  await claim(1);
  await settle(stoppedLane);
  t.match((await read(`/v1/batches/${id}`)).held_by, strictly({ job_id: jobs[0], status: 401 }));
  t.match(await read(`/v1/jobs/${jobs[0]}/explain`), strictly({ waiting_on: [{ kind: 'stopped', detail: /resume/ }] }));
  const { app } = await createTestApp(t, database);
  t.match((await app.inject('/admin/overview')).json(), strictly({ problems: [{ kind: 'stopped' }] }));
  await batch(item('a2', ofA));
  t.same(await claim(2), ['a2']);
  t.equal((await read(`/v1/batches/${id}`)).held_by, null);
  await send('POST', `/v1/batches/${id}/resume`);
  t.same(await claim(2), ['a1']);
});

t.test('explain shows no stop for a later job with other headers', async (t) => {
  const { batch, read, claim, settle } = await setup(t);
  await batch(item('a1'), item('a2'), item('a3'));
  for (let call = 0; call < 3; call += 1) {
    await claim(1);
    await settle(stoppedLane);
  }
  const same = await batch(item('b1'));
  const other = await batch(item('c1', { headers: { authorization: 'Bearer new' } }));
  t.match(
    await read(`/v1/jobs/${same.jobs[0]}/explain`),
    strictly({ runnable: false, waiting_on: [{ kind: 'stopped' }] }),
  );
  const { runnable, waiting_on } = await read(`/v1/jobs/${other.jobs[0]}/explain`);
  t.same({ runnable, waiting_on }, { runnable: true, waiting_on: [] });
  t.same(await claim(9), ['c1']);
});
