/** What the routes for single jobs say about the jobs of a pack. */
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { element, elements, entry, lost, response, usePackedJobs } from '../../../support/packed-jobs.ts';

const once = { pace: 'off', retry: { max_attempts: 1 } };
const onlyErrors = { unlisted: 'success', results: [entry.results[1]] };
const redrive = '/admin/dead-letter/redrive';

async function setup(t, upstream = {}, ofEntry = {}) {
  const store = await usePackedJobs(t, upstream, ofEntry);
  const { app } = store.app;
  const read = async (url: string, headers = {}) => (await app.inject({ url, headers })).json();
  const ofBatch = async (path: string) => `/v1/batches/${(await store.job('a')).batch_id}/${path}`;
  return {
    ...store,
    read,
    ofBatch,
    inject: (request) => app.inject(request),
    packOf: async (name: string) => (await store.job(name)).attempts.at(-1).pack_id,
    keys: async (url: string, headers = {}) =>
      (await read(url, headers)).items.map((job) => job.idempotency_key).join(''),
    judge: async () => store.send(await ofBatch('judge')),
  };
}

t.test('attempts and calls name their pack, and lists and actions select by it', async (t) => {
  const store = await setup(t, once);
  await store.add(...elements('abcdef'), { idempotency_key: 'g' });
  await store.work(({ names }) => (names === 'g' ? response(404) : lost));
  const [first, second] = [await store.packOf('a'), await store.packOf('e')];
  t.has((await store.job('d')).attempts, [{ pack_id: first, pack_size: 4 }]);
  t.hasStrict((await store.job('g')).attempts, [{ pack_id: null, pack_size: null }]);
  const calls = await store.read('/v1/calls?upstream=api&key_prefix=');
  t.strictSame(
    calls.items.map(({ pack_id }) => pack_id),
    [first, first, first, first, second, second, null],
  );

  t.equal(await store.keys(`/v1/jobs?pack_id=${first}`), 'dcba');
  t.equal(await store.keys(`/v1/jobs?pack_id=${first}&idempotency_key=e`), '');
  const { next_cursor } = await store.read(`/v1/jobs?pack_id=${first}&limit=3`);
  t.equal(await store.keys(`/v1/jobs?pack_id=${first}&limit=3&cursor=${next_cursor}`), 'a');
  t.equal(await store.keys(`/admin/dead-letter?pack_id=${second}`), 'fe');
  t.equal((await store.get('/v1/jobs?pack_id=7')).status, 400);

  const headers = { 'sluice-tenant': 'other' };
  const payload = { filter: { pack_id: first } };
  t.equal(await store.keys(`/v1/jobs?pack_id=${first}`, headers), '');
  t.has((await store.inject({ method: 'POST', url: redrive, headers, payload })).json(), { redriven: 0, skipped: 0 });

  t.has(await store.send(redrive, { filter: { pack_id: store.ids.get('a') } }), { redriven: 0 }, 'no such pack');
  for (const url of [await store.ofBatch('dismiss'), '/admin/dead-letter/dismiss'])
    t.has(await store.send(url, { filter: { pack_id: second }, dry_run: true }), { dismissed: 2 });
  t.has(await store.send(await store.ofBatch('retry'), payload), { retried: 4 });
  t.strictSame(await store.states(), { ready: 'abcd', held: 'ef', failed: 'g' });
});

t.test('a redrive of a large pack keeps its key and bytes, although claims run between its steps', async (t) => {
  const store = await setup(t, once, { max_items: 2048 });
  await store.add(element('a'), ...Array.from({ length: 449 }, (_, n) => element(`${n},`)));
  const held = await store.work(lost);
  t.equal(held.length, 1);
  let result: object | undefined;
  const redriving = store.send(redrive, { filter: { pack_id: await store.packOf('a') } }).then((done) => {
    result = done;
  });
  const sent = [];
  while (result === undefined) sent.push(...(await store.work(lost, 1)));
  await redriving;
  t.has(result, { redriven: 450 });
  await store.later();
  t.strictSame([...sent, ...(await store.work(lost))], held);
});

for (const [cause, upstream, ofEntry, others] of [
  ['no list names it', {}, onlyErrors, { errors: [{ id: 'b', message: 'foreign' }] }],
  ['the whole response decides', {}, { statuses: [207] }, { results: ['foreign'.repeat(20_000)] }],
] as const) {
  t.test(`a job has the answer null if ${cause}`, async (t) => {
    const store = await setup(t, upstream, ofEntry);
    await store.add(...elements('ab'));
    await store.work(response(200, others, { 'request-id': 'r1' }));
    const none = { state: 'succeeded', status: 200, complete: true, body: null, headers: { 'request-id': 'r1' } };
    const answers = await store.ofBatch('answers');
    t.hasStrict(JSON.parse((await store.inject(answers)).body.split('\n')[0]), none);
    t.hasStrict((await store.read('/v1/results')).items[0], none);
    const table = await store.inject({
      url: `${answers}?fields=idempotency_key,body`,
      headers: { accept: 'text/csv' },
    });
    t.equal(table.body.split('\n')[1], 'a,');
    t.equal(await store.job('a', '/answer'), null);
    const job = await store.job('a');
    t.hasStrict(job.response, { status: 200, excerpt: null, truncated: false, sha256: null, message: null });
    t.match(job.attempts[0].excerpt, /foreign/);
    t.equal((await store.read('/v1/jobs?idempotency_key=a')).items[0].response.sha256, null);
    t.hasStrict(await store.read('/v1/receipts?key=a'), { status: 200, excerpt: null, truncated: false, sha256: null });
    await store.database.query(`select ${fn}.archive_receipts($1::uuid[])`, [[job.job_id]]);
    t.hasStrict(await store.read('/v1/receipts?key=a'), { excerpt: null, sha256: null }, 'after retention');
  });
}

t.test('a new judgement reads an element with the rules of its list, and leaves a doubt alone', async (t) => {
  const store = await setup(t, { rules: [{ status: 207, then: 'hold' }] });
  await store.add(...elements('abcd'));
  await store.work(response(207, { results: [{ id: 'a' }, { id: 'd', v: 0 }], errors: [{ id: 'b', message: 'old' }] }));
  const before = { succeeded: 'ad', failed: 'b', held: 'c' };
  for (const rules of [[{ status: 207, then: 'hold' }], [{ status: '2xx', then: 'success' }], []]) {
    await store.define({ rules });
    await store.judge();
    t.strictSame(await store.states(), before);
  }
  await store.define({ packs: [] });
  await store.judge();
  t.strictSame(await store.states(), before, 'without the entry');

  const [results, errors] = entry.results;
  const lists = [
    { ...results, rules: [{ body: { '/v': 0 }, then: 'fail' }] },
    { ...errors, rules: [{ body: { '/message': 'old' }, then: 'success' }] },
  ];
  await store.define({}, { results: lists });
  await store.judge();
  t.strictSame(await store.states(), { succeeded: 'ab', held: 'cd' });
  t.equal((await store.job('b')).attempts[0].rule, null);
});

t.test('a rule of the upstream judges a job without an element only if the lists are empty', async (t) => {
  const store = await setup(t, {}, { ...onlyErrors, max_items: 2 });
  await store.add(...elements('abcd'));
  await store.work(({ names }) => response(200, { ok: false, errors: names === 'ab' ? [{ id: 'b' }] : [] }));
  t.has((await store.read(await store.ofBatch('failures'))).suspects, [{ jobs: 2, rules_at: '/rules' }]);
  await store.define({ rules: [{ body: { '/ok': false }, then: 'fail' }] });
  await store.judge();
  t.strictSame(await store.states(), { succeeded: 'a', failed: 'b', held: 'cd' });
});

t.test('the rule for a suspect element fits into the rules of its list', async (t) => {
  const store = await setup(t);
  await store.add(...elements('ab'), { idempotency_key: 'c' });
  const refusal = { id: 'a', error: 'invalid_auth', ok: false };
  await store.work(({ names }) => response(200, names === 'c' ? refusal : { results: [refusal, { id: 'b' }] }));
  const suspects = async () => (await store.read(await store.ofBatch('failures'))).suspects;
  const groups = await suspects();
  t.strictSame(groups.map(({ rules_at }) => rules_at).sort(), ['/packs/0/results/0/rules', '/rules']);
  const { rule } = groups.find(({ rules_at }) => rules_at !== '/rules');
  const withRule = (then) => store.define({}, { results: [{ ...entry.results[0], rules: [{ ...rule, then }] }] });
  await withRule(rule.then);
  t.has(await store.send(await store.ofBatch('judge'), { dry_run: true }), { held: 1 });
  await store.define({ packs: [] });
  t.ok((await suspects()).some(({ rules_at }) => rules_at === null));
  await withRule('success');
  t.strictSame(
    (await suspects()).map(({ rules_at }) => rules_at),
    ['/rules'],
  );
  await store.judge();
  t.equal((await store.job('a')).suspect, null);
});

t.test('explain says what has happened to a pack, and what to do', async (t) => {
  const store = await setup(t, { pace: 'off', retry: { max_attempts: 2 } }, { split_on: [400] });
  const note = async (name: string) => (await store.job(name, '/explain')).pack;
  await store.add(...elements('abcd'));
  t.equal(await note('a'), null);
  await store.work(response(400));
  t.match(await note('a'), /refused its pack as a whole.* at most 2 jobs/);
  await store.work(response(502, { message: 'no gateway' }));
  t.match(await note('a'), /sealed in a pack of 2 jobs/);

  await store.act('d', 'cancel');
  await store.later();
  await store.work(response(200, { results: [] }));
  t.strictSame(await store.states(), { held: 'abc', cancelled: 'd' });
  t.match(await note('a'), /no clear result for it/);
  const [request] = (await store.job('a', '/explain')).advised_requests;
  t.has(request, { path: redrive, body: { filter: { pack_id: await store.packOf('a') } } });
  t.equal((await store.job('c', '/explain')).step, 'search');

  const message = 'its pack may have been applied, and is not repeated; its last call: no gateway';
  const feed = await store.read('/v1/results');
  t.equal(feed.items.find(({ idempotency_key }) => idempotency_key === 'c').message, message);
  t.has((await store.read('/admin/dead-letter/groups')).items, [{ jobs: 2 }, { jobs: 1, message }]);
  t.has(JSON.parse((await store.inject(await store.ofBatch('answers'))).body.split('\n')[2]), { message });
});
