/** What `explain` and the groups of failures say about a job whose call may have taken effect. */
import t from 'tap';
import { failureLines } from '../../../../src/clients/commands/failure-lines.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { lost, response, usePackedJobs } from '../../../support/packed-jobs.ts';

const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders?ref={key}', list: '/orders' }];
const item = (ref, path, method = 'POST') => ({ idempotency_key: ref, method, path, body: { ref } });

async function setup(t, upstream = {}, options = {}) {
  const store = await usePackedJobs(t, { idempotency_header: null, ...upstream }, {}, options);
  return {
    ...store,
    async detail(name) {
      const { waiting_on, advice } = await store.job(name, '/explain');
      return advice ? `${waiting_on[0].detail}. ${advice}` : waiting_on[0].detail;
    },
    groups: async (name) => (await store.get(`/v1/batches/${(await store.job(name)).batch_id}/failures`)).body.items,
  };
}

t.test('a job says that it waits for its lookup, and what that saw', async (t) => {
  const store = await setup(t, { lookups });
  const { add, work, job, detail, groups, act, claim } = store;
  await add(item('a', '/orders'));
  await work(lost);
  t.equal(await detail('a'), 'it waits for a lookup');
  t.match((await job('a', '/explain')).failing, /a lookup comes before any repeat\.$/);
  for (let lookup = 1; lookup <= 10; lookup += 1) {
    await passTime(store, 100_000);
    await work(response(200, { data: [] }));
    if (lookup < 10) t.match(await detail('a'), /^it waits .* no array at/);
  }
  t.match(await detail('a'), /^a person decides.* no array at/);
  t.match((await groups('a'))[0].message, /no array at "\/orders"/);
  await act('a', 'retry');
  await claim();
  t.match(await detail('a'), /^its lookup is under way/);
});

t.test('a held job asks for a look at the records, and names lookups unless it is a PATCH', async (t) => {
  const { add, work, detail } = await setup(t);
  await add(item('a', '/refunds'), item('b', '/orders/1', 'PATCH'));
  await work(lost);
  t.match(await detail('a'), /no idempotency keys\. .*"lookups".*Check at the API whether the call for/);
  t.match(await detail('b'), /no idempotency keys\. Check at the API whether the call for/);
});

for (const [method, result, isInDoubt] of [
  ['POST', lost, true],
  ['POST', response(503), false],
  ['PUT', lost, false],
]) {
  t.test(`a cancelled ${method} says if a retry is unsafe, and proposes none (${result.kind})`, async (t) => {
    const { add, work, act, job, groups } = await setup(t);
    await add(item('a', '/refunds', method));
    await work(result);
    await act('a', 'cancel');
    t.equal('cancelled_in_doubt' in (await job('a', '/explain')), isInDoubt);
    const lines = failureLines(await groups('a'));
    t.match(lines[1], /cancel was on request/);
    t.notMatch(lines.join(), /retry/);
  });
}
