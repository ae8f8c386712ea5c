/** One read of a batch says whether all went well, whether it waits for a person, and what to do. */
import t, { type Test } from 'tap';
import type {
  BatchProgress,
  BatchSummary,
  FailureGroups,
} from '../../../../src/clients/library/generated/api-types.ts';
import { withRequests } from '../../../support/advice-text.ts';
import { heldUnknown, stoppedLane } from '../../../support/claims.ts';
import { passTime } from '../../../support/counted-clock.ts';
import type { Item } from '../../../support/intake.ts';
import { backsOff, refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const item = (key: string, fields: Item = {}): Item => ({ idempotency_key: key, ...fields });
const later = { run_at: '2099-01-01T00:00:00Z' };

async function setup(t: Test) {
  const store = await useOrderedJobs(t);
  const { app } = store.app;
  const get = async <Body>(url: string): Promise<Body> => (await app.inject(url)).json();
  const list = async (query = '') => (await get<{ items: BatchSummary[] }>(`/v1/batches${query}`)).items;
  /** The list has to agree. */
  const poll = async (id: string) => {
    const batch = await get<BatchProgress>(`/v1/batches/${id}`);
    const listed = (await list()).find(({ batch_id }) => batch_id === id)!;
    t.strictSame([listed.condition, listed.waits_for_person], [batch.condition, batch.waits_for_person]);
    return batch;
  };
  return {
    ...store,
    poll,
    post: (url: string) => app.inject({ method: 'POST', url, payload: {} }),
    async batch(...items: object[]): Promise<string> {
      const payload = { defaults: { upstream: 'api', path: '/' }, items };
      return (await app.inject({ method: 'POST', url: '/v1/batches', payload })).json().batch_id;
    },
    waits: async (...ids: string[]) => (await Promise.all(ids.map(poll))).map((each) => each.waits_for_person),
    failures: (id: string) => get<FailureGroups>(`/v1/batches/${id}/failures`),
    withFailures: async () => (await list('?state=with_failures')).map(({ batch_id }) => batch_id),
  };
}

t.test('items that were not accepted are failures of their batch, in groups', async (t) => {
  const s = await setup(t);
  await s.batch(item('a'));
  await s.work();
  const id = await s.batch(
    { idempotency_key: 1 },
    item('a', { body: 2 }),
    { idempotency_key: 3 },
    item('b', { '\0': 1 }),
  );
  const { status, condition } = await s.poll(id);
  const cause = '3 items were rejected. 1 item was in conflict with an earlier request.';
  t.strictSame([status, condition], ['completed', { state: 'completed_with_failures', cause, until: null }]);
  const groups = (await s.failures(id)).refused!;
  t.strictSame(
    groups.map(({ verdict, items, index }) => `${items} ${verdict} ${index}`),
    ['2 rejected 0', '1 conflict 1', '1 rejected 3'],
  );
  t.hasStrict(groups[0], { code: 'invalid_key', field: '/idempotency_key' });
  t.match(groups[1]!.advice, /has succeeded, so a new key would be a second call/);
  t.strictSame(await s.withFailures(), [id]);
});

t.test('a failed job counts until it is replaced, also behind a duplicate', async (t) => {
  const s = await setup(t);
  const id = await s.batch(item('a'), item('b'));
  await s.work(refused);
  const again = await s.batch(item('a'));
  t.match((await s.failures(id)).items[0]!.advice, /"replaces"/);
  await s.post(`/v1/batches/${id}/dismiss`);
  t.equal((await s.poll(id)).condition.cause, '2 jobs failed.');
  await s.batch(item('a2', { replaces: 'a' }));
  t.equal((await s.poll(id)).condition.cause, '1 job failed.');
  t.equal((await s.poll(again)).condition.state, 'completed');
  t.strictSame(await s.withFailures(), [id]);
  await s.batch(item('b2', { replaces: 'b' }));
  t.hasStrict(await s.poll(id), { condition: { state: 'completed', cause: null }, jobs: { failed: 2 } });
});

t.test('the advice of a completed batch says that a held job was only replaced', async (t) => {
  const s = await setup(t);
  const id = await s.batch(item('a'));
  await s.work(heldUnknown);
  const next = await s.batch(item('b', { replaces: 'a' }));
  t.match((await s.poll(id)).advice, new RegExp(`was replaced.*GET /v1/batches/${next} `));
  await s.app.app.inject({ method: 'PUT', url: '/v1/receipts?key=b' });
  for (const each of [id, next]) t.match((await s.poll(each)).advice, /correction before its call, so it was not sent/);
});

t.test('the advice of a completed batch names its suspect successes', async (t) => {
  const s = await setup(t);
  const id = await s.batch(item('a'));
  await s.claim();
  await s.settle('a', {
    response: { contentType: null, packed: null, missing: null, suspect: { pointer: '/ok', message: 'false' } },
  });
  t.match((await s.poll(id)).advice, /^1 job got a 200 that reads like an error/);
});

t.test('a held job waits for a person once no other job can go on, and the advice ends it', async (t) => {
  const s = await setup(t);
  const id = await s.batch(item('a'), item('b'));
  await s.claim();
  await s.settle('a', heldUnknown);
  const [duplicate, mixed] = [await s.batch(item('a')), await s.batch(item('a'), item('c', later))];
  t.strictSame(await s.waits(id, duplicate, mixed), [false, true, false]);
  await s.settle('b');
  const poll = await s.poll(id);
  t.ok(poll.waits_for_person);
  for (const advised of [poll, (await s.failures(id)).items[0]!]) {
    t.match(
      withRequests(advised),
      /Check at the API whether the call for "a".*PUT \/v1\/receipts\?key=a POST \S+retry$/,
    );
  }
  await s.app.app.inject({ method: 'PUT', url: '/v1/receipts?key=a' });
  t.hasStrict(await s.poll(id), { waits_for_person: false, condition: { state: 'completed' }, advice: undefined });
});

t.test('jobs behind a held job wait for a person, by ordering key and in a FIFO queue', async (t) => {
  const s = await setup(t);
  await s.putQueue('line', { ordering: 'fifo' });
  await s.batch(update('a1'), item('first', { queue: 'line' }));
  await s.work(heldUnknown);
  const behind = [await s.batch(item('second', { queue: 'line' }))];
  for (let n = 2; n < 8; n += 1) behind.push(await s.batch(update(`a${n}`)));
  t.strictSame(await s.waits(behind[0]!, behind[1]!), [true, true]);
  t.match((await s.poll(behind[0]!)).condition.cause, /is held/);
  const many = Array.from({ length: 50 }, (_, n) => update(`a-${n}`));
  t.strictSame(await s.waits(await s.batch(...many), await s.batch(update('b1'), ...many)), [true, false]);
  await s.putReceipt('first');
  t.strictSame(await s.waits(behind[0]!), [false]);
});

t.test('a job behind a running job keeps its batch from waiting for a person', async (t) => {
  const s = await setup(t);
  await s.putQueue('off', { paused: true });
  await s.batch(update('a1'));
  await s.claim();
  const id = await s.batch(item('p', { queue: 'off' }), update('a2'));
  t.strictSame(await s.waits(id), [false]);
  await s.settle('a1', heldUnknown);
  await passTime(s, 5_000);
  t.strictSame(await s.waits(id), [true]);
});

t.test('paused and stopped jobs wait for a person, unless one job of the batch is free', async (t) => {
  const s = await setup(t);
  await s.putQueue('off', { paused: true });
  await s.putQueue('zero', {});
  await s.putLimit('none', { limit: 0, per: 1, queues: ['zero'] });
  const paused = [item('p', { queue: 'off' }), item('z', { queue: 'zero' })];
  const ids = [await s.batch(...paused), await s.batch(...paused, item('l', { ...later, partition_key: 'x' }))];
  t.strictSame(await s.waits(...ids), [true, false]);
  const stopped = await s.batch(item('a'), item('b'), item('c'));
  await s.settle(await s.claim(1), stoppedLane);
  t.strictSame(await s.waits(stopped), [false], 'another job checks the refusal');
  await s.settle(await s.claim(1), stoppedLane);
  t.strictSame(await s.waits(stopped), [false], 'the last job checks it too');
  await s.settle(await s.claim(1), stoppedLane);
  const passing = await s.batch(item('d'), item('e', { headers: { 'x-key': 'new' } }), item('f'));
  t.strictSame(await s.waits(stopped, passing), [true, false]);
  await s.post(`/v1/batches/${stopped}/resume`);
  t.strictSame(await s.waits(stopped), [false]);
});

t.test('the advice for a refused call names the doubt about an earlier call', async (t) => {
  const s = await setup(t);
  const id = await s.batch(item('a'));
  await s.work(backsOff);
  await passTime(s, 3_700_000);
  await s.work(refused);
  const group = (await s.failures(id)).items[0]!;
  t.match(withRequests(group), /Check at the API whether the call for "a".*"replaces":"a".*key=a /);
  t.equal(group.in_doubt, 1);
});

t.test('behind a stopped job of another lane, the advice resumes the batch of that job', async (t) => {
  const s = await setup(t);
  await s.putQueue('other', {});
  const stopped = await s.batch(update('a1'), item('b'));
  await s.settle(await s.claim(1), stoppedLane);
  await s.settle(await s.claim(1), stoppedLane);
  const behind = await s.batch(update('a2', { queue: 'other' }));
  const [, url] = /POST (\S+resume)/.exec(withRequests(await s.poll(behind)))!;
  t.equal(url, `/v1/batches/${stopped}/resume`);
  await s.post(url!);
  t.strictSame(await s.waits(behind), [false]);
});

t.test('a second run names the batch to cancel, and then retries only what that cancel has ended', async (t) => {
  const s = await setup(t);
  const run = () => s.batch(item('a'), item('b'), item('c'));
  const first = await run();
  const [job] = (await s.app.app.inject('/v1/jobs')).json().items;
  await s.post(`/v1/jobs/${job.job_id}/cancel`);
  await passTime(s, 1_000);
  t.match(
    withRequests((await s.post(`/v1/batches/${await run()}/cancel`)).json()),
    new RegExp(`POST /v1/batches/${first}/cancel$`),
  );
  await s.post(`/v1/batches/${first}/cancel`);
  const id = await run();
  const [, url, body] = /has not sent.*POST (\S+) (\S+)$/.exec(withRequests(await s.poll(id)))!;
  t.equal((await s.app.app.inject({ method: 'POST', url: url!, payload: JSON.parse(body!) })).json().retried, 2);
  await s.work();
  t.match(
    (await s.poll(id)).problems,
    strictly([{ job_id: job.job_id, jobs: 1, advice: /on request/, advised_requests: [] }]),
  );
});

t.test('the search for a job in doubt comes before the retry of later jobs of its ordering key', async (t) => {
  const s = await setup(t);
  await s.batch(update('a1'));
  await s.work(heldUnknown);
  const id = await s.batch(update('a2'), update('a3'));
  await s.post(`/v1/batches/${id}/cancel`);
  t.match(withRequests(await s.poll(id)), /Begin with "a1", the first failure.*receipts\?key=a1 /);
});

t.test('a poll leaves more than 1,000 failures to the list of failures', async (t) => {
  const s = await setup(t);
  const id = await s.batch(...Array.from({ length: 1_001 }, (_, n) => item(`k${n}`)));
  t.match(
    (await s.post(`/v1/batches/${id}/cancel`)).json().advice,
    /^At least 1,000 jobs were cancelled\. GET \S+failures /,
  );
  t.hasStrict((await s.failures(id)).items, [{ jobs: 1_001, step: 'retry', in_doubt: 0 }]);
});
