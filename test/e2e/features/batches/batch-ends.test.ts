/** Whatever ends a batch brings its callback, and batches that only wait cost nothing. No worker runs, so callbacks stay stored jobs. */
import { randomUUID } from 'node:crypto';
import pg from 'pg';
import t, { type Test } from 'tap';
import type { BatchProgress, EndedCallback } from '../../../../src/clients/library/index.ts';
import { fn } from '../../../../src/db/functions.ts';
import type { SettleRow } from '../../../../src/engine/decisions/outcome/settle-row.ts';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { beginStream, closeSilentStreams, endStream } from '../../../../src/features/submit/store/batch-streams.ts';
import {
  checkBatchEnds,
  insertCallback,
  noteBatchEnds,
  takeBatchEnds,
} from '../../../../src/features/submit/store/callback-rows.ts';
import { insertBatch } from '../../../../src/features/submit/store/insert-batch.ts';
import { heldUnknown, newWorker, settleRow } from '../../../support/claims.ts';
import type { TestDatabaseOptions } from '../../../support/database.ts';
import { defaults, submissionOf, useIntake } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { multiplyBatches } from '../../../support/multiply-batches.ts';
import { readsOver } from '../../../support/rows-read.ts';
import { stopLaneOf } from '../../../support/stops.ts';

const logger = testLogger();
const hook = { upstream: 'app', path: '/hook' };
const refused = {
  next: { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'response' },
  outcome: 'rejected',
  status: 422,
} as const;

async function setup(t: Test, options: TestDatabaseOptions = {}) {
  const intake = await useIntake(t, { ...options, app: { signsCallbacks: true } });
  await intake.putUpstream('api', { tenants: ['*'] });
  const { database } = intake;
  await intake.putUpstream('app', { tenants: ['*'], paused: true });
  const workerId = await newWorker(database);
  const submit = async (keys: readonly string[], events?: readonly string[], more: object = {}) => {
    const items = keys.map((key) => ({ idempotency_key: key, ...more }));
    const { body } = await intake.post({ defaults, items, ...(events && { callback: { ...hook, events } }) });
    return { id: body.batch_id, jobIds: body.items.map(({ job_id }) => job_id!) };
  };
  /** Claims the ready jobs, and returns a function that settles them. */
  const start = async () => {
    const { jobs } = await claimJobs(database, { workerId, slots: 100 });
    return (...outcomes: Partial<SettleRow>[]) =>
      settleJobs(
        database,
        workerId,
        jobs.map((job, at) => settleRow(job, outcomes[at])),
      );
  };
  const run = async (...outcomes: Partial<SettleRow>[]) => (await start())(...outcomes);
  const bodies: EndedCallback[] = [];
  /** Two replicas run a round. Returns the event and the batch of each new callback. */
  const round = async () => {
    await Promise.all([storeCallbacks(database, logger), storeCallbacks(database, logger)]);
    const rows = await database.query<{ body: EndedCallback }>(
      `select body::json from sluice.jobs where path = '/hook' order by seq offset ${bodies.length}`,
    );
    bodies.push(...rows.map(({ body }) => body));
    return rows.map(({ body }) => [body.event, body.batch_id]);
  };
  const act = (path: string, payload?: object) =>
    intake.app.app.inject({ method: 'POST', url: `/v1/${path}`, payload });
  return { ...intake, submit, start, run, bodies, round, act };
}

t.test('a batch ends with its last job, whichever batch owns that job', async (t) => {
  const { submit, round, act, count } = await setup(t);
  await submit(['a']);
  const { id, jobIds } = await submit(['a', 'b', 'c'], ['ended']);
  for (const jobId of jobIds.toReversed()) {
    t.strictSame(await round(), []);
    await act(`jobs/${jobId}/cancel`);
  }
  t.strictSame(await round(), [['ended', id]]);
  const late = await submit(['a'], ['ended']);
  t.strictSame(await round(), [['ended', late.id]], 'this batch had ended when it was stored');
  await act(`batches/${id}/retry`);
  t.strictSame([await count('batch_ends'), await count('batch_changes')], [0, 0], 'nothing is noted any more');
});

for (const others of [0, 1]) {
  t.test(`the end of a job commits after a check, with ${others} other batches watched`, async (t) => {
    const { connectionString, submit, round } = await setup(t);
    if (others > 0) await submit(['other'], ['ended']);
    const { jobIds } = await submit(['a']);
    const session = new pg.Client(connectionString);
    await session.connect();
    try {
      await session.query('begin');
      await session.query(`select ${fn}.end_jobs(${fn}.take_waiting($1), 'cancelled', 'cancelled', now())`, [jobIds]);
      const { id } = await submit(['a'], ['ended']);
      t.strictSame(await round(), []);
      await session.query('commit');
      t.strictSame(await round(), [['ended', id]]);
    } finally {
      await session.end();
    }
  });
}

t.test('a check continues where the last one stopped, and a retry behind it still counts', async (t) => {
  const { database, submit, run, round, act } = await setup(t);
  const { id, jobIds } = await submit(['a', 'b', 'c', 'd', 'e'], ['ended']);
  await run({}, {}, {}, {}, refused);
  for (const hasMore of [true, true, false]) t.equal(await checkBatchEnds(database, 10, 2), hasMore);
  await act(`jobs/${jobIds[4]}/retry`);
  t.strictSame(await round(), []);
  await run();
  t.strictSame(await round(), [['ended', id]]);
});

t.test('a cancelled batch waits for its running job, but not for a duplicate or a held job', async (t) => {
  const { submit, start, round, act } = await setup(t);
  const owner = await submit(['a'], ['ended']);
  const other = await submit(['a'], ['ended']);
  const settle = await start();
  t.strictSame(await round(), []);
  for (const { id } of [owner, other]) await act(`batches/${id}/cancel`);
  t.strictSame(await round(), [['ended', other.id]]);
  await settle(heldUnknown);
  t.strictSame(await round(), [['ended', owner.id]]);
});

t.test('a stream without unfinished jobs ends when it is closed, in whatever way', async (t) => {
  const { database, round, act } = await setup(t);
  const holder = randomUUID();
  for (const close of [
    (id: string) => endStream(database, id, holder),
    (id: string) => act(`batches/${id}/close`),
    () => closeSilentStreams(database, { silentSeconds: 0, max: 1 }),
    (id: string) => act(`batches/${id}/cancel`),
  ]) {
    const { batchId } = await beginStream(database, {
      ...{ tenant: 'default', correlationId: null, requestKey: null, holder, holdSeconds: 0 },
      onCreated: (client, id) => insertCallback(client, id, { ...hook, events: ['ended'] }),
    });
    t.strictSame(await round(), []);
    await close(batchId);
    t.strictSame(await round(), [['ended', batchId]]);
  }
});

t.test('each end after a retry is reported to the batches that ask for it, with the suspects', async (t) => {
  const { database, submit, run, round, act, bodies } = await setup(t);
  const owner = await submit(['a', 'b', 'c'], ['ended', 'ended_again', 'needs_action']);
  const once = await submit(['a'], ['ended']);
  const onlyAgain = await submit(['a'], ['ended_again']);
  await run(refused, refused);
  await database.query(`update sluice.done_jobs set suspect = '{}' where state = 'succeeded'`);
  t.strictSame((await round()).sort(), [
    ['ended', owner.id],
    ['ended', once.id],
  ]);

  await act(`batches/${once.id}/retry`);
  await run();
  t.strictSame((await round()).sort(), [
    ['ended_again', owner.id],
    ['ended_again', onlyAgain.id],
  ]);

  await act(`batches/${owner.id}/retry`);
  await run(heldUnknown);
  t.strictSame(await round(), [['needs_action', owner.id]]);
  await act(`batches/${owner.id}/retry`, { filter: { state: 'held' } });
  await run(refused);
  t.strictSame(await round(), [['ended_again', owner.id]]);
  t.strictSame(await round(), []);
  const ends = bodies.filter(({ batch_id, status }) => batch_id === owner.id && status === 'completed');
  t.strictSame(
    ends.map(({ jobs, suspects }) => [jobs.failed, suspects]),
    [
      [2, 1],
      [1, 1],
      [1, 1],
    ],
  );
});

t.test('a retry while an end is being reported brings another callback', async (t) => {
  const { database, submit, run, round, act } = await setup(t);
  const { id } = await submit(['a'], ['ended_again']);
  await run(refused);
  await checkBatchEnds(database, 10, 10);
  const [found] = await takeBatchEnds(database, 1, 10);
  await act(`batches/${id}/retry`);
  await run();
  await checkBatchEnds(database, 10, 10);
  await noteBatchEnds(database, [{ ...found!, lastEnd: 'the first end' }]);
  t.strictSame(await round(), [['ended_again', id]]);
});

t.test('a round reads none of 400 healthy batches, and reports the newer ones at once', async (t) => {
  t.setTimeout(120_000);
  const { database, submit, round, act } = await setup(t, { max: 1, fresh: true });
  const events = ['ended', 'needs_action'];
  // The plans are made while the tables are small.
  const first = await submit(['first'], events, { partition_key: 'first' });
  await stopLaneOf(database, { jobId: first.jobIds[0]! });
  for (let rounds = 0; rounds < 4; rounds += 1) await round();
  for (let at = 0; at < 400; at += 1) await submit([`k${at}`], events);
  t.strictSame(await readsOver({ database }, 200, () => storeCallbacks(database, logger)), {});

  const ended = await submit(['ended'], events);
  const stopped = await submit(['stopped'], events, { partition_key: 'second' });
  await act(`jobs/${ended.jobIds[0]}/cancel`);
  await stopLaneOf(database, { jobId: stopped.jobIds[0]! });
  t.strictSame((await round()).sort(), [
    ['ended', ended.id],
    ['needs_action', stopped.id],
  ]);
});

t.test('a batch behind a long backlog in a stopped lane reports the stop', async (t) => {
  const { database, submit, round } = await setup(t);
  const { jobIds } = await submit(Array.from({ length: 1_000 }, (_, at) => `k${at}`));
  const { id } = await submit(['last'], ['needs_action']);
  await stopLaneOf(database, { jobId: jobIds[0]! });
  t.strictSame(await round(), [['needs_action', id]]);
});

t.test('a batch behind a held job of another batch names that job, and needs action', async (t) => {
  const { submit, run, round, act, get, bodies } = await setup(t);
  const { jobIds } = await submit(['a'], undefined, { ordering_key: 'x' });
  const behind = await submit(['b'], ['needs_action'], { ordering_key: 'x' });
  const duplicate = await submit(['b'], ['needs_action']);
  await run(heldUnknown);
  for (const key of ['c', 'd']) await submit([key], ['needs_action'], { ordering_key: 'y' });
  t.strictSame((await round()).sort(), [
    ['needs_action', behind.id],
    ['needs_action', duplicate.id],
  ]);
  t.hasStrict(bodies[0], { causes: [{ cause: 'held', upstream: 'api' }] });
  const read = async () => (await get<BatchProgress>(`/v1/batches/${behind.id}`)).body;
  const cause = `The earlier job ${jobIds[0]} with the same ordering key is held, and needs your decision.`;
  t.hasStrict(await read(), { condition: { state: 'waiting', cause }, eta: null });
  await act(`jobs/${jobIds[0]}/dismiss`);
  t.equal((await read()).condition.state, 'processing');
});

t.test('one round reports 600 batches of two tenants, each once and to its own tenant', async (t) => {
  const { database, run, round, count } = await setup(t);
  const ids: string[] = [];
  for (const tenant of ['one', 'two']) {
    const submission = submissionOf([{ idempotency_key: 'a' }], { callback: hook });
    ids.push((await insertBatch(database, { ...submission, tenant, requestKey: null }))!.batchId);
  }
  await run({}, refused);
  await checkBatchEnds(database, 10, 10);
  await multiplyBatches(database, ids, 299);
  t.equal((await round()).length, 600);
  const reported = await database.query(
    `select tenant, body::json ->> 'batch_id' as id, body::json -> 'jobs' ->> 'failed' = '1' as failed
       from sluice.jobs where path = '/hook' order by id`,
  );
  const ended = await database.query(
    `select j.tenant, j.batch_id::text as id, d.state = 'failed' as failed
       from sluice.done_jobs d join sluice.jobs j on j.id = d.job_id order by id`,
  );
  t.equal(JSON.stringify(reported), JSON.stringify(ended));
  t.equal(await count('batch_ends'), 0);
});

t.test('the body of a callback names the tenant, unless that is default', async (t) => {
  const { database, run, round } = await setup(t);
  for (const tenant of ['default', 'beta']) {
    const submission = submissionOf([{ idempotency_key: 'a' }], { callback: hook });
    await insertBatch(database, { ...submission, tenant, requestKey: null });
  }
  await run({}, refused);
  await round();
  const named = await database.query(
    `select tenant, (body::jsonb -> 'tenant')::text as named from sluice.jobs where path = '/hook' order by tenant`,
  );
  t.strictSame(named, [
    { tenant: 'beta', named: '"beta"' },
    { tenant: 'default', named: null },
  ]);
});

t.test('an end is reported although the worker that took it has died', async (t) => {
  const { database, submit, run, round } = await setup(t);
  const { id } = await submit(['a'], ['ended']);
  await run();
  await checkBatchEnds(database, 10, 10);
  t.equal((await takeBatchEnds(database, 10, 10)).length, 1);
  await database.query(`update sluice.batch_ends set checked_at = checked_at - interval '5 seconds'`);
  t.strictSame(await round(), [['ended', id]]);
});
