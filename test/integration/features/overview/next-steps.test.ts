/** The overview words the step of its dead letters, and offers a fix only if that step is a retry. */
import t from 'tap';
import { catalogue } from '../../../../src/features/advice/catalogue.ts';
import { showToOperator } from '../../../../src/features/advice/problem.ts';
import { findProblems } from '../../../../src/features/advice/service-problems.ts';
import { NextSteps } from '../../../../src/features/overview/next-steps.ts';
import { refreshSnapshot, takeSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { addBacklog } from '../../../support/backlog.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { response, usePackedJobs } from '../../../support/packed-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const seeGroups = catalogue.failed.step!;

const nextSteps = (store: object) =>
  new NextSteps({ ...store, snapshots: { within: (_: number, read: unknown) => read } } as never);

t.test('a refusal gets a correction, and one job in doubt makes the search come first', async (t) => {
  const { add, work, later, get, database } = await usePackedJobs(t, { packs: [], outage: null });
  const problems = async () => {
    await refreshSnapshot(database, null);
    return (await get('/admin/overview')).body.problems;
  };
  await add({ idempotency_key: 'sure', body: {} });
  await work(response(422));
  const fix = { body: { filter: { status: 422, in_doubt: false } } };
  t.match(await problems(), strictly([{ step: 'correct', advice: /"replaces":"sure"/, fix }]));

  await add({ idempotency_key: 'doubt', body: {} });
  await work(response(504));
  await later();
  await work(response(422));
  t.match(
    await problems(),
    strictly([{ jobs: 2, step: 'search', advice: /Check at the API whether the call for "doubt"/, fix: null }]),
  );
});

t.test('safe_to_retry takes exactly the safe ones among failures of many kinds', async (t) => {
  const store = await usePackedJobs(t, { packs: [], outage: null, retry: { max_attempts: 1 } });
  const fail = async (name: string, status: number, ordering_key?: string) => {
    await store.add({ idempotency_key: name, ordering_key, body: {} });
    await store.work(response(status));
  };
  await fail('a', 504, 'behind a forgotten key');
  await store.act('a', 'retry');
  await store.work(response(422));
  await passTime(store, 25 * 3_600_000);
  await fail('b', 422, 'behind a forgotten key');
  await fail('c', 404, 'behind another cause');
  await fail('d', 422, 'behind another cause');
  for (const name of 'ef') await fail(name, 422, 'one cause');
  await fail('g', 504);
  for (const status of [504, 422])
    await store.send('/admin/dead-letter/redrive', { filter: { status, safe_to_retry: true } });
  t.strictSame(await store.states(), { failed: 'abcd', ready: 'efg' });

  await store.drain(response(303));
  const filter = { status: 303, safe_to_retry: true };
  t.has(await store.send('/admin/dead-letter/redrive', { filter }), { redriven: 0 }, 'a 303 may follow an effect');
  const refusal = await store.send('/admin/dead-letter/redrive', { filter, fresh_key: true });
  t.equal(refusal.status, 400);
  t.match(JSON.stringify(refusal), /cannot be combined with fresh_key/);
});

t.test('many old failures take no step from held jobs without an order, or from suspects', async (t) => {
  const store = await usePackedJobs(t, { packs: [], outage: null, idempotency_header: null });
  for (const [at, status] of [504, 504, 422, 200].entries()) {
    await store.add({ idempotency_key: `k${at}`, body: {} });
    await store.work(response(status, { ok: false }));
  }
  const snapshot = await takeSnapshot(store.database);
  const found = findProblems(snapshot, new Date()).filter(({ is }) => catalogue[is].step === seeGroups);
  t.strictSame(found.map(({ is }) => is).sort(), ['failed', 'held', 'suspects']);
  const advise = (failed: number) =>
    nextSteps(store)
      .addTo(found, { ...snapshot, jobs: { ...snapshot.jobs, failed } }, 'default')
      .then((all) => all.map(showToOperator));
  const withFew = await advise(1);
  t.strictSame(withFew.flatMap(({ step }) => step ?? []).sort(), ['correct', 'search']);
  const withoutSteps = (await nextSteps(store).addTo(found, null, 'default')).map(showToOperator);
  const withMany = withFew.map((each, at) => (each.kind === 'failed' ? withoutSteps[at] : each));
  t.strictSame(await advise(19_000), withMany);
});

for (const backlog of ['dismissed', 'open'] as const) {
  t.test(`beside 1,001 ${backlog} failures, the overview keeps the order of a FIFO queue`, async (t) => {
    const store = await usePackedJobs(t, { packs: [], outage: null });
    await addBacklog(store, backlog);
    await store.putQueue('line', { ordering: 'fifo' });
    await store.add(...[...'12345'].map((name) => ({ idempotency_key: name, queue: 'line', body: {} })));
    await store.drain(({ names }) => response(names < '3' ? 404 : 422));
    const readFailed = async () => {
      await refreshSnapshot(store.database, null);
      return (await store.get('/admin/overview')).body.problems.filter(({ kind }) => kind === 'failed');
    };
    const offers = (await readFailed()).flatMap(({ fix, advised_requests }) => fix ?? advised_requests);
    t.equal(offers.length > 0, backlog === 'dismissed', 'it offers a retry only if it has read all causes');

    const arrived: string[] = [];
    for (let round = 0; round < 5; round++) {
      const [first] = await readFailed();
      if (first === undefined) break;
      const [group] = first.advice === seeGroups ? (await store.get('/admin/dead-letter/groups')).body.items : [first];
      const { path, body } = first.fix ?? group.advised_requests[0];
      await store.send(path, body);
      arrived.push(...(await store.drain(response(200))));
    }
    t.equal(arrived.join(''), '12345');
  });
}

t.test('with unread failures, a held job of a FIFO queue gets its step only from the groups', async (t) => {
  const store = await usePackedJobs(t, { packs: [], outage: null, idempotency_header: null });
  await store.putQueue('line', { ordering: 'fifo' });
  await store.add({ idempotency_key: 'first', queue: 'line', body: {} });
  await store.work(response(422));
  await addBacklog(store, 'open');
  await store.add({ idempotency_key: 'second', queue: 'line', body: {} });
  await store.work(response(504));
  await refreshSnapshot(store.database, null);
  const held = (await store.get('/admin/overview')).body.problems.find(({ kind }) => kind === 'held');
  t.strictSame(held.advised_requests, []);
  t.ok(held.advice.endsWith(seeGroups));
});
