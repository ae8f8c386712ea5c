/** An overtaken job, as the job, the groups, the overview and the verdicts show it. */
import t, { type Test } from 'tap';
import type { Overview } from '../../../../src/clients/library/generated/api-types.ts';
import { refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { heldUnknown } from '../../../support/claims.ts';
import { defaults } from '../../../support/intake.ts';
import { refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

/** One batch of three failed jobs with one cause. `a1` is overtaken, `b1` is also outdated, and `c1` can be retried. */
async function setup(t: Test) {
  const store = await useOrderedJobs(t);
  const { app } = store.app;
  const first = [update('a1'), update('b1', { supersede: true }), update('c1')];
  await store.add(...first);
  await store.work(refused);
  await store.add(update('a2'));
  await store.add(update('b2', { supersede: true }));
  await store.work();
  return {
    ...store,
    first,
    batch: `/v1/batches/${(await store.job('a1')).batch_id}`,
    read: async (url: string) => (await app.inject(url)).json(),
    send: async (url: string, payload: object) => (await app.inject({ method: 'POST', url, payload })).json(),
    async problems(kind: string) {
      await refreshSnapshot(store.database, null);
      const found = (await app.inject('/admin/overview?problems=20')).json<Overview>().problems;
      return found
        .filter((each) => each.kind === kind)
        .sort((a, b) => Number(/overtaken/.test(a.title)) - Number(/overtaken/.test(b.title)));
    },
  };
}

t.test('a job names the job that overtook it, until retention deletes that job', async (t) => {
  const { job, read, ids, retain } = await setup(t);
  const expected = [
    { overtaken: false, overtaken_by: null },
    { overtaken: true, overtaken_by: ids.get('b2') },
    { overtaken: true, overtaken_by: ids.get('a2') },
  ];
  t.match([await job('c1'), await job('b1'), await job('a1')], strictly(expected));
  for (const url of ['/v1/jobs?state=failed', '/admin/dead-letter'])
    t.match((await read(url)).items, strictly(expected));
  await retain('a2');
  t.match(await job('a1'), strictly({ overtaken: true, overtaken_by: null }));
});

t.test('overtaken jobs have a group of their own, which `like_job` selects', async (t) => {
  const { batch, first, read, send, ids } = await setup(t);
  const { batch_id: duplicates } = await send('/v1/batches', { defaults, items: first });
  const groups = [
    { jobs: 2, overtaken: true, job_id: ids.get('a1') },
    { jobs: 1, overtaken: false, job_id: ids.get('c1') },
  ];
  for (const url of [`${batch}/failures`, `/v1/batches/${duplicates}/failures`, '/admin/dead-letter/groups'])
    t.match((await read(url)).items, strictly(groups), url);
  const like = (name: string) => ({ filter: { like_job: ids.get(name) } });
  t.match(await send(`${batch}/retry`, { ...like('c1'), dry_run: true }), strictly({ retried: 1, skipped: 0 }));
  t.strictSame(await send('/admin/dead-letter/dismiss', like('a1')), { dismissed: 2, skipped: 0 });
  t.match((await read(`${batch}/failures`)).items, strictly(groups.slice(1)));
});

t.test('the overview proposes no retry for an overtaken job, and leaves out an outdated one', async (t) => {
  const { problems, ids } = await setup(t);
  t.match(
    await problems('failed'),
    strictly([
      { jobs: 1, job_id: ids.get('c1'), fix: { path: '/admin/dead-letter/redrive' } },
      { jobs: 1, job_id: ids.get('a1'), title: /is overtaken/, advice: /retry is refused/, fix: null, cure: null },
    ]),
  );
});

t.test('a held job that is overtaken blocks its key, and the overview says to dismiss it', async (t) => {
  const { add, work, job, putUpstream, send, problems, act, claim } = await setup(t);
  await add(update('d1', { method: 'POST' }), update('e1', { method: 'POST', supersede: true }));
  await work({ excerpt: '{"partial":true}' });
  await add(update('d2'), update('e2', { method: 'POST', supersede: true }));
  await work();
  await add(update('f1'));
  await work(heldUnknown);
  await putUpstream('api', { rules: [{ status: 200, body: { '/partial': true }, then: 'hold' }] });
  t.match(await send(`/v1/batches/${(await job('d1')).batch_id}/judge`, {}), strictly({ held: 2 }));
  await add(update('d3'), update('e3'), update('f2'));
  t.strictSame(await claim(), []);
  t.match(
    await problems('held'),
    strictly([
      { jobs: 1, step: 'search' },
      { jobs: 1, title: /held and overtaken/, advice: /dismiss/ },
    ]),
  );
  t.match(
    await problems('order_blocked'),
    strictly([
      { jobs: 1, advice: /^Decide on each/ },
      { jobs: 2, advice: /^Dismiss/ },
    ]),
  );
  for (const name of ['d1', 'e1']) await act(name, 'dismiss');
  t.strictSame(await claim(), ['d3', 'e3']);
});

t.test('a duplicate needs no retry if its job is overtaken or replaced', async (t) => {
  const { add, first } = await setup(t);
  const needRetry = async () => (await add(...first)).map((verdict) => verdict.needs_retry);
  t.strictSame(await needRetry(), [undefined, undefined, true]);
  await add(update('c2', { replaces: 'c1' }));
  t.strictSame(await needRetry(), [undefined, undefined, undefined]);
});

t.test('the failures of a batch include the job of a duplicate, also in a long stream', async (t) => {
  const { add, work, post, get, database } = await useOrderedJobs(t);
  await add(update('a1'));
  await work(refused);
  const { batch_id } = (await post({ items: [update('a1', { upstream: 'api', path: '/charges' })] })).body;
  for (const total of [20_000, 1]) {
    await database.query('update sluice.batches set total = $2 where id = $1', [batch_id, total]);
    t.equal((await get<{ items: Array<{ jobs: number }> }>(`/v1/batches/${batch_id}/failures`)).body.items[0]?.jobs, 1);
  }
});
