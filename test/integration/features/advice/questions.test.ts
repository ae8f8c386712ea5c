/** The search by hand asks the question that fits the call in doubt, and names the item of that call. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { order } from '../../../support/looked-up-jobs.ts';
import { response } from '../../../support/packed-jobs.ts';
import { containing, strictly } from '../../../support/patterns.ts';

const holding = { idempotency_header: null, on_unknown: 'hold' };
const signs = { create: /create, the record exists/, update: /shows this change.*proves nothing/, delete: /is gone/ };

function kindsIn(advice: string): string[] {
  return Object.entries(signs).flatMap(([kind, sign]) => (sign.test(advice) ? [kind] : []));
}

t.test('each method gets its own question', async (t) => {
  const s = await useAdvisedJobs(t, holding);
  const expected = {
    POST: ['create', 'update'],
    PUT: ['create', 'update'],
    PATCH: ['update'],
    DELETE: ['delete'],
  };
  for (const [method, kinds] of Object.entries(expected)) {
    await s.add(order(method, { method }));
    await s.work(response(504));
    const { advice } = await s.poll(method);
    t.strictSame(kindsIn(advice), kinds, advice);
    t.match(advice, /If you cannot tell.*, send nothing/);
  }
  t.match((await s.poll('POST')).advice, /A POST can be an update too/);
});

t.test('a group with mixed methods asks about the job that its requests name', async (t) => {
  const s = await useAdvisedJobs(t, holding);
  await s.add(order('a', { method: 'DELETE' }), order('b', { method: 'PATCH' }));
  await s.drain(response(504));
  t.strictSame(kindsIn((await s.poll('a')).advice), ['delete']);
  await s.follow('a', 'record_exists');
  t.strictSame(kindsIn((await s.poll('a')).advice), ['update']);
});

t.test('a chain of replacements names the key and asks for the method of the call in doubt', async (t) => {
  const s = await useAdvisedJobs(t, holding);
  await s.add(order('first', { method: 'DELETE' }));
  await s.work(response(504));
  await s.add(order('second', { method: 'PATCH', replaces: 'first' }));
  await s.add(order('third', { method: 'PATCH', replaces: 'second' }));
  const { advice, advised_requests } = await s.poll('third');
  t.match(advice, /replaced call for "first"/);
  t.match(advice, /does not send the correction, so submit missing changes as a new item/);
  t.notMatch(advice, /"second"/, 'that job has made no call');
  t.strictSame(kindsIn(advice), ['delete']);
  t.strictSame(
    advised_requests.map(({ idempotency_key }) => idempotency_key),
    ['third', 'third'],
  );

  await s.follow('third', 'record_absent');
  await s.after(60, response(504));
  await s.add(order('fourth', { method: 'PATCH', replaces: 'third' }));
  const ofBoth = (await s.poll('fourth')).advice;
  t.match(ofBoth, /replaced call for "first".*replaced call for "third"/);
  t.match(ofBoth, /does not send the correction, so submit missing changes as a new item/);
  t.strictSame(kindsIn(ofBoth), ['create', 'update', 'delete']);
});

t.test('a replacement that Sluice still tries names the replaced call too', async (t) => {
  const s = await useAdvisedJobs(t, { idempotency_header: 'Idempotency-Key', retry: { max_attempts: 2 } });
  await s.add(order('old', { method: 'PATCH' }));
  await s.work(response(504));
  await s.after(60, response(422));
  await s.add(order('new', { method: 'PATCH', replaces: 'old' }));
  await s.act('new', 'retry');
  await s.after(60, response(504));
  const { failing } = (await s.get(`/v1/batches/${(await s.poll('new')).batch_id}/failures`)).body;
  t.match(failing[0].advice, /replaced call for "old"/);
  t.strictSame(kindsIn(failing[0].advice), ['update']);
});

t.test('the advice for a held job begins with its facts, and offers a correction after a 500', async (t) => {
  const s = await useAdvisedJobs(t, holding);
  await s.add(order('a'));
  await s.work(response(500, { message: 'no such project' }));
  const { advice, batch_id } = await s.poll('a');
  t.match(advice, /^1 job is held with 500: "no such project"\. Check at the API whether the call for "a"/);
  t.match(advice, /a corrected one under a new key with "replaces":"a"/);
  t.equal((await s.get(`/v1/batches/${batch_id}/items`)).body.items[0].message, 'no such project');

  await s.add(order('b'));
  await s.work(response(504));
  t.notMatch((await s.poll('b')).advice, /replaces/, 'a gateway does not blame the item');
});

t.test('a repeated 500 under a key doubles only if the API ignores the key, and asks for a correction', async (t) => {
  const s = await useAdvisedJobs(t, { idempotency_header: 'Idempotency-Key', retry: { for_s: 86_400 } });
  await s.add(order('a'));
  await s.work(response(500));
  for (let call = 2; call <= 5; call += 1) await s.after(60, response(500));
  const { advice } = await s.poll('a');
  t.match(advice, /can take effect again if the API ignores the key/);
  t.match(advice, /correct the item/);
});

t.test('the search names the item and its call, and is for the key only if the API got that text', async (t) => {
  const keyed = { idempotency_header: 'Idempotency-Key', on_unknown: 'hold' };
  for (const [upstream, key, gotKey] of [
    [keyed, 'order-7', true],
    [holding, 'order-7', false],
    [{ ...keyed, key_format: 'uuid' }, 'order-7', false],
    [keyed, 'order 7', false],
  ] as const) {
    const s = await useAdvisedJobs(t, upstream);
    await s.add(order(key, { label: 'Ada', path: '/orders?token=hidden' }));
    await s.work(response(504));
    const { advice, problems } = await s.poll(key);
    t.match(advice, containing(`the call for "${key}" ("Ada"), POST /orders, has taken effect`));
    t.equal(/Search the API for/.test(advice), gotKey, advice);
    t.strictSame(
      problems[0].advice_pieces?.flatMap(({ is }: { is: string }) => (is === 'text' ? [] : is)),
      ['item', 'quote', ...(gotKey ? ['quote'] : []), 'receipt'],
    );
  }
});

t.test('the title, the example and the step of a cause are about one job', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.add(...['ada', 'bob', 'eve'].map((name) => order(name, { label: name })));
  await s.drain(({ names }) => response(422, { message: `${names}@example.com is not valid` }));
  const { job_id } = await s.job('ada');
  const advice = /"replaces":"ada"/;
  t.match((await s.poll('ada')).problems, strictly([{ jobs: 3, job_id, title: /ada@/, advice }]));
  t.match((await s.poll('ada', '/failures')).items, strictly([{ job_id, label: 'ada', message: /ada@/, advice }]));
});

t.test('the example of a cause is the job that needs the search', async (t) => {
  const s = await useAdvisedJobs(t, { idempotency_header: null, retry: {} });
  await s.add(order('ada', { method: 'PUT' }), order('bob', { label: 'bob' }), order('eve', { method: 'PUT' }));
  await s.work(response(504));
  await s.act('bob', 'retry');
  await s.after(60, ({ names }) => response(422, { message: `${names}@example.com is not valid` }));
  const { job_id } = await s.job('bob');
  const example = { jobs: 3, job_id, label: 'bob', message: /bob@/, advice: /call for "bob"/ };
  t.match((await s.poll('ada', '/failures')).items, strictly([example]));
  t.match((await s.poll('ada')).problems, strictly([{ job_id }]));
});
