import t from 'tap';
import { accepting, elements, lost, response, type SentCall, usePackedJobs } from '../../../../support/packed-jobs.ts';

const withoutKeys = { idempotency_header: null };

/** Refuses the whole call if it has one of these jobs. */
function refusing(bad: string, status = 400) {
  return (call: SentCall) => {
    const found = [...bad].find((name) => call.names.includes(name));
    return found === undefined ? accepting(call) : response(status, { message: `${found} is bad` });
  };
}

t.test('each element decides for its job, and only those that were not applied are sent again', async (t) => {
  const store = await usePackedJobs(t, { ...withoutKeys, pace: 'off' }, { max_items: 9 });
  await store.add(...elements('abcde'));
  const errors = [
    { id: 'd', message: 'slow down' },
    { id: 'b', message: 'no such field' },
    { id: 'c', message: 'locked' },
  ];
  await store.work(response(207, { errors, results: [{ id: 'a' }] }, { 'retry-after': '3600' }));
  t.strictSame(await store.states(), { succeeded: 'a', failed: 'b', scheduled: 'c', ready: 'd', held: 'e' });
  t.strictSame(await store.job('b', '/answer'), errors[1]);
  t.strictSame(await store.names(), [], 'the throttle has closed the upstream');
  await store.later();
  t.strictSame((await store.drain(accepting)).join(''), 'cd');
  t.strictSame(await store.states(), { succeeded: 'acd', failed: 'b', held: 'e' });
});

t.test('a rule of the upstream decides only if the lists name no job', async (t) => {
  const store = await usePackedJobs(t, { rules: [{ body: { '/ok': false }, then: 'fail' }] });
  await store.add(...elements('ab'));
  await store.work(response(200, { ok: false, results: [{ id: 'a' }, { id: 'b' }] }));
  await store.add(...elements('cd'));
  await store.work(response(200, { ok: false }));
  await store.add(...elements('ef'));
  await store.work(response(200, '<html>Maintenance</html>'));
  t.strictSame(await store.states(), { succeeded: 'ab', failed: 'cd', held: 'ef' });
});

t.test('a refused pack is halved until the bad job is alone, and later jobs keep full packs', async (t) => {
  const store = await usePackedJobs(t, { retry: { max_attempts: 1 } }, { split_on: [400] });
  await store.add(...elements('abcd'));
  await store.work(refusing('c'));
  await store.add(...elements('efgh'));
  t.strictSame(await store.drain(refusing('c')), ['ab', 'cd', 'efgh', 'c', 'd']);
  t.strictSame(await store.states(), { succeeded: 'abdefgh', failed: 'c' });
  t.strictSame(await store.job('c', '/answer'), { message: 'c is bad' });
  await store.act('c', 'retry');
  await store.add(...elements('i'));
  t.strictSame(await store.names(), ['ci'], 'a retry forgets the split');
});

t.test('what a status means for a pack of several jobs', async (t) => {
  const split = { succeeded: 'a', failed: 'b' };
  const cases = [
    [413, {}, {}, split],
    [400, {}, {}, { held: 'ab' }],
    [422, withoutKeys, {}, { held: 'ab' }],
    [409, {}, { repeatable: true }, split],
    [500, { retry: { max_attempts: 2 } }, { repeatable: true }, split],
    [500, { ...withoutKeys, on_unknown: 'resend', retry_statuses: [500] }, {}, { held: 'ab' }],
    [500, { retry: { max_attempts: 2 } }, {}, { held: 'ab' }],
    [403, {}, {}, { failed: 'ab' }],
  ] as const;
  for (const [status, upstream, entry, states] of cases) {
    await t.test(JSON.stringify([status, upstream, entry]), async (t) => {
      const store = await usePackedJobs(t, { ...upstream, outage: null }, entry);
      await store.add(...elements('ab'));
      await store.drain(refusing('b', status));
      t.strictSame(await store.states(), states);
    });
  }
});

t.test('without keys, a lost response holds a PUT, and repeats only what is repeatable', async (t) => {
  const store = await usePackedJobs(t, withoutKeys, { method: 'PUT' });
  await store.add(...elements('ab', { method: 'PUT' }));
  for (const name of 'cd') await store.add(...elements(name, { method: 'PUT', supersede: true, ordering_key: name }));
  await store.work(lost);
  await store.later();
  t.strictSame(await store.names(), ['cd']);
  t.strictSame(await store.states(), { held: 'ab', succeeded: 'cd' });
});

t.test('an outage gives the attempts back to all jobs of a pack', async (t) => {
  const store = await usePackedJobs(t, { outage: { failures: 2 }, pace: 'off' });
  await store.add(...elements('abcdefgh'));
  await store.work(response(503));
  t.strictSame(await store.database.query('select distinct attempts_used from sluice.parked_jobs'), [
    { attempts_used: 0 },
  ]);
});

t.test('a job that causes a stop fails alone, and its leader does not', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(...elements('abcdefghijklmnop'));
  for (let round = 0; round < 30; round++) await store.work(refusing('d', 401), 1);
  t.strictSame(await store.states(), { succeeded: 'abcefghijklmnop', failed: 'd' });
});

t.test('an unlisted success is no incomplete answer, however long the response is', async (t) => {
  const store = await usePackedJobs(t, { answers: { max_bytes: 10 } }, { unlisted: 'success' });
  await store.add(...elements('ab'));
  await store.work(response(200, { text: 'x'.repeat(99) }));
  const { body } = await store.get(`/v1/batches/${(await store.job('a')).batch_id}`);
  t.strictSame([body.jobs.succeeded, body.answers.incomplete], [2, 0]);
});
