/** The member `failing` of a batch's failures: unfinished jobs whose calls fail. */
import t, { type Test } from 'tap';
import { failingLines } from '../../../../src/clients/commands/failure-lines.ts';
import { fn } from '../../../../src/db/functions.ts';
import { withRequests } from '../../../support/advice-text.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { databaseNowMs, passTime } from '../../../support/counted-clock.ts';
import { order } from '../../../support/looked-up-jobs.ts';
import { lost, response, usePackedJobs } from '../../../support/packed-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const create = (name: string, fields = {}) => ({
  upstream: 'api',
  method: 'POST',
  path: '/',
  idempotency_key: name,
  ...fields,
});

async function setup(t: Test) {
  const store = await usePackedJobs(t, { packs: [], outage: null });
  return {
    ...store,
    submit: async (...items: object[]): Promise<string> => (await store.send('/v1/batches', { items })).batch_id,
    report: async (batchId: string) => (await store.get(`/v1/batches/${batchId}/failures`)).body,
    async respond(status: number) {
      await store.later();
      await store.work(response(status, { message: 'boom' }));
    },
  };
}

t.test('jobs are failing from their first failure until they end, also in a second run', async (t) => {
  const { submit, report, respond } = await setup(t);
  const first = await submit(create('a'), create('b'));
  t.strictSame((await report(first)).failing, []);
  await respond(500);
  const group = { upstream: 'api', status: 500, message: 'boom', jobs: 2, in_doubt: 2 };
  t.match(await report(first), strictly({ items: [], failing: [group] }));
  t.match(failingLines(await report(first))[0], /^2 × still failing, api answered 500, for example: boom \(job /);
  const second = await submit(create('b', { label: 'row 9' }), create('a', { path: '/conflict' }));
  t.match((await report(second)).failing, strictly([{ jobs: 1, label: 'row 9' }]));
  await respond(200);
  t.strictSame((await report(first)).failing, []);
});

t.test('each advised way out ends the failing', async (t) => {
  const { app, submit, report, respond } = await setup(t);
  const batchId = await submit(create('a#1'), create('b#2'));
  await respond(500);
  const advised = async (part: RegExp) => part.exec(withRequests((await report(batchId)).failing[0]))![1]!;
  const receipt = await app.app.inject({ method: 'PUT', url: await advised(/PUT (\S+)$/) });
  t.ok(receipt.statusCode < 300, receipt.body);
  t.match((await report(batchId)).failing[0].advice, /for five minutes.*new job is held/);
  const next = await submit(create('new', { replaces: await advised(/"replaces":"(.+?)"/) }));
  t.strictSame((await report(batchId)).failing, []);
  t.match(await report(next), strictly({ items: [{ state: 'held' }], failing: [] }));
});

for (const [first, second] of [
  [504, 504],
  [524, 524],
  [504, 524],
] as const) {
  t.test(`only a ${second} after a ${first} gets the hold rule, and a 409 after it means waiting`, async (t) => {
    const { submit, report, respond } = await setup(t);
    const batchId = await submit(create('a'));
    for (const [status, advice] of [
      [first, /^Sluice tries again/],
      [
        second,
        new RegExp(
          `search now.*To stop the repeats, put \\{"status":${second},"then":"hold"\\}.*Check at the API whether the call for "a"`,
        ),
      ],
      [409, /send nothing/],
    ] as const) {
      await respond(status);
      t.match((await report(batchId)).failing, strictly([{ status, advice }]));
    }
  });
}

t.test('a limit on the jobs finds those of late items, and says if it leaves some out', async (t) => {
  const { database, submit, respond } = await setup(t);
  await submit(create('duplicate'), create('foreign'));
  const batchId = await submit(
    create('a', { upstream: 'none' }),
    create('b', { upstream: 'none' }),
    create('c'),
    create('duplicate'),
  );
  await respond(500);
  const read = (max: number) =>
    database.query(`select cardinality(job_ids) as jobs, is_sample from ${fn}.failing_in_batch($1, $2)`, [
      batchId,
      max,
    ]);
  t.strictSame(await read(2), [{ jobs: 2, is_sample: false }]);
  t.strictSame(await read(1), [{ jobs: 1, is_sample: true }]);
});

t.test('a job that gets only 429s is failing only if other calls succeed in between', async (t) => {
  const store = await setup(t);
  const { submit, report, database } = store;
  await store.define({ retry: { max_throttles: 10 } });
  const batchId = await submit(create('stored'));
  const work = async (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      await passTime(store, 100_000);
      await store.work(({ names }) => response(names === 'stored' ? 429 : 200));
    }
  };
  await work(1);
  await submit(create('other'));
  await work(2);
  t.strictSame((await report(batchId)).failing, [], 'a few throttles are ordinary');
  const throttles = async () => (await database.query('select from sluice.attempts where status = 429')).length;
  await work(10 - (await throttles()));
  for (const id of [batchId, await submit(create('stored'))]) {
    t.match(
      (await report(id)).failing,
      strictly([{ status: 429, advice: /may replay a stored one.*"replaces":"stored"/ }]),
    );
    t.match((await store.get(`/v1/batches/${id}`)).body.advice, /429.*"failing"/);
  }
  const moveSuccess = (by: string) =>
    database.query('update sluice.attempts set started_at = started_at + $1 where status = 200', [by]);
  await moveSuccess('-1 hour');
  t.strictSame((await report(batchId)).failing, [], 'the API has accepted no call since');
  await moveSuccess('1 hour');
  await work(1);
  t.match(
    await report(batchId),
    strictly({ items: [{ reason: 'throttled_too_long', step: 'fresh_key' }], failing: [] }),
  );
});

for (const [name, first, upstream] of [
  ['a lost response', lost, { idempotency_header: null }],
  ['a 500', response(500), { idempotency_header: 'Idempotency-Key' }],
] as const) {
  t.test(`after ${name}, each report says that the wait at a 409 ends after ten minutes`, async (t) => {
    const s = await useAdvisedJobs(t, { ...upstream, retry: {} });
    await s.add(order('a', { method: 'PUT' }));
    await s.work(first);
    for (let calls = 0; calls < 6; calls += 1) await s.after(60, response(409));
    const { job_id, gives_up_at } = await s.job('a');
    const leftMs = Date.parse(gives_up_at) - (await databaseNowMs(s));
    t.ok(leftMs > 0 && leftMs <= 240_000, gives_up_at);
    const [group] = (await s.poll('a', '/failures')).failing;
    t.equal(group.gives_up_at, gives_up_at);
    const { failing } = (await s.get(`/v1/jobs/${job_id}/explain`)).body;
    for (const text of [group.advice, (await s.poll('a')).advice, failing])
      t.match(text, /earlier call may have taken effect.*a person must decide/);
    for (let calls = 0; calls < 5; calls += 1) await s.after(60, response(409));
    t.match((await s.job('a')).state, /^(held|failed)$/);
  });
}
