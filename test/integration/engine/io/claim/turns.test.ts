/** What happens to jobs that wait for their turn under the budget for repeats. */
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { passTime } from '../../../../support/counted-clock.ts';
import { elements, entry, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

const refused = { kind: 'not_sent', code: 'ECONNREFUSED', error: 'refused' };

/** The job `a` has been failing for hours, and its turn is hours away. */
async function setup(t, upstream = {}, failure = refused) {
  const retry = { for_s: 3 * 86_400, max_attempts: 2 };
  const store = await usePackedJobs(t, { retry, packs: undefined, outage: null, ...upstream });
  const allow = (limit) => store.putLimit('quota', { limit, per: 86_400, upstreams: ['api'] });
  async function after(seconds, respond = failure) {
    await passTime(store, seconds * 1000);
    return (await store.names(respond)).join('');
  }
  await allow(10);
  await store.add(...elements('a'));
  for (const seconds of [0, 100, 20_000, 0, 0]) await after(seconds);
  return { ...store, after, allow };
}

t.test('explain says that the job waits for its turn', async (t) => {
  const { job } = await setup(t);
  t.match((await job('a', '/explain')).waiting_on[0].detail, /waits for its turn/);
});

for (const [name, act] of [
  ['a resume', ({ send }) => send('/admin/upstreams/api/resume')],
  ['a new address', ({ define }) => define({ base_url: 'https://new.example.test' })],
]) {
  t.test(`${name} ends the wait`, async (t) => {
    const store = await setup(t);
    t.equal(await store.after(1000), '');
    await act(store);
    t.equal(await store.after(0), 'a');
  });
}

t.test('a raised limit has no debt from its old size', async (t) => {
  const { after, allow } = await setup(t);
  await allow(100_000);
  t.equal(await after(90_000), 'a');
  t.equal(await after(901), 'a');
});

t.test('with a lookup, a job takes turns after key_ttl_s too', async (t) => {
  const lookup = {
    method: 'POST',
    path: entry.path,
    key: `${entry.items}/0${entry.key}`,
    get: '/{key}',
    absent_after_s: 0,
  };
  const upstream = { key_ttl_s: 600, lookups: [lookup] };
  const { after, states } = await setup(t, upstream, ({ method }) => response(method === 'GET' ? 404 : 500));
  t.equal(await after(1000), '');
  t.same(await states(), { scheduled: 'a' });
});

t.test('a recovery does not bring back the job of another run', async (t) => {
  const { add, after, database } = await setup(t);
  await database.query(`select ${fn}.postpone_other_jobs(gen_random_uuid(), 10)`);
  await add(...elements('b'));
  await after(0);
  t.equal(await after(100, response(200)), 'b');
  t.equal(await after(100), '');
});
