/** Changed rules are applied to the answers that a batch already has. */
import { randomBytes } from 'node:crypto';
import { createServer } from 'node:http';
import t, { type Test } from 'tap';
import type { Answer } from '../../../../src/clients/library/answers.ts';
import { messageOf } from '../../../../src/clients/spreadsheet/result/entries.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Item, useIntake } from '../../../support/intake.ts';
import { listen } from '../../../support/listen.ts';
import { strictly } from '../../../support/patterns.ts';
import { startWorker } from '../../../support/worker.ts';

const refusal = { status: 'OVER_QUERY_LIMIT', message: 'Too many' };
const refuses = { status: 200, body: { '/status': refusal.status }, then: 'throttle' };
const responses: Readonly<Record<string, [status: number, body: string, headers?: object]>> = {
  good: [200, '{"status":"OK"}'],
  over: [200, JSON.stringify(refusal), { 'x-quota': 'none' }],
  long: [200, JSON.stringify({ ...refusal, more: randomBytes(60_000).toString('hex') })],
  stream: [200, `data: {}\n\ndata: ${JSON.stringify(refusal)}\n\n`, { 'content-type': 'text/event-stream' }],
  broken: [200, `${'data: {}\n\n'.repeat(200)}event: error\n\n`, { 'content-type': 'text/event-stream' }],
  moved: [302, '', { location: '/done' }],
  page: [302, 'text '.repeat(20_000), { location: '/done', 'content-type': 'text/html' }],
  gone: [404, '{}'],
};

async function setup(t: Test, definition: object = {}) {
  const server = createServer((request, response) => {
    const [status, body, headers] = responses[request.url!.slice(1)]!;
    response.writeHead(status, { 'content-type': 'application/json', ...headers }).end(body);
  });
  const base = { base_url: `http://127.0.0.1:${await listen(t, server)}`, allow_private_addresses: true };
  const intake = await useIntake(t);
  const setRules = (...rules: object[]) =>
    intake.putUpstream('api', { ...base, idempotency_header: null, ...definition, rules });
  await setRules();
  const worker = await startWorker(t, intake);
  const send = async (url: string, payload: object = {}, method: 'POST' | 'PUT' = 'POST') =>
    (await intake.app.app.inject({ method, url, payload })).json();
  /** Each call is `METHOD response`, and that is its key. */
  async function batchOf(calls: readonly string[], more: Item = {}) {
    const items = calls.map((call) => {
      const [method, name] = call.split(' ');
      return { idempotency_key: call, method, path: `/${name}`, upstream: 'api', ...more };
    });
    const path = `/v1/batches/${(await intake.post({ items })).body.batch_id}`;
    const answers = async () => {
      const { payload } = await intake.app.app.inject(`${path}/answers`);
      return payload
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as Answer);
    };
    const states = async () => (await answers()).map(({ state }) => state).join(' ');
    return {
      path,
      answers,
      states,
      judge: (body?: object) => send(`${path}/judge`, body),
      async reach(wanted: string) {
        worker.wake();
        await eventually(wanted, async () => (await states()) === wanted);
      },
    };
  }
  return { ...intake, setRules, send, batchOf };
}

const changed = (counts: object = {}) => ({ succeeded: 0, failed: 0, held: 0, ...counts });

t.test('a new rule fails or holds successes, also of duplicates, and its removal undoes that', async (t) => {
  const { batchOf, setRules, get } = await setup(t);
  const calls = ['GET good', 'GET over', 'GET stream', 'POST over', 'POST long'];
  const allWell = 'succeeded succeeded succeeded succeeded succeeded';
  const first = await batchOf(calls);
  await first.reach(allWell);
  const before = await first.answers();
  const second = await batchOf([...calls, 'GET over']);
  t.same(await second.judge(), changed());

  await setRules(refuses);
  t.same(await second.judge({ dry_run: true }), changed({ failed: 2, held: 2 }));
  t.equal(await first.states(), allWell);
  t.same(await second.judge(), changed({ failed: 2, held: 2 }));
  t.same(await first.judge(), changed());
  t.equal(await first.states(), 'succeeded failed failed held held');
  const { items } = (await get<{ items: Item[] }>(`${first.path}/failures`)).body;
  t.has(
    items.find(({ reason }) => reason === 'rejected_by_upstream'),
    { jobs: 2, status: 200, message: 'Too many' },
  );
  t.has((await get('/v1/receipts/GET%20over')).body, { state: 'failed', status: 200 });

  await setRules();
  t.same(await first.judge(), changed({ succeeded: 4 }));
  t.same(await first.answers(), before);
  t.ok(before[1]!.suspect);

  await setRules({ ...refuses, then: 'success' });
  t.same(await first.judge(), changed());
  t.equal((await first.answers())[1]!.suspect, null);
});

t.test('a held job that is declared a success frees its FIFO lane, and a dismissed one stays', async (t) => {
  const { batchOf, setRules, putQueue, send } = await setup(t);
  await putQueue('ordered', { ordering: 'fifo' });
  await setRules({ status: 302, then: 'hold' });
  const batch = await batchOf(['GET gone 1', 'GET gone 2', 'POST moved', 'GET good'], { queue: 'ordered' });
  await batch.reach('failed failed held ready');
  await send(`/v1/jobs/${(await batch.answers())[0]!.job_id}/dismiss`);
  await setRules({ status: [302, 404], then: 'success' });
  t.same(await batch.judge(), changed({ succeeded: 2 }));
  await batch.reach('failed succeeded succeeded succeeded');
});

t.test(
  'a job is held although its key and lane were deleted, and can then be retried or ended by a receipt',
  async (t) => {
    const { batchOf, setRules, send, database } = await setup(t);
    const batch = await batchOf(['POST over', 'PATCH over']);
    await batch.reach('succeeded succeeded');
    await database.query('delete from sluice.idempotency_keys');
    await database.query('delete from sluice.lanes');
    await setRules({ ...refuses, then: 'fail' });
    t.same(await batch.judge(), changed({ held: 2 }));
    await send('/v1/receipts/POST%20over', { status: 200 }, 'PUT');
    await send(`${batch.path}/retry`, { filter: { state: 'held' } });
    await batch.reach('succeeded failed');
    t.same(await batch.judge(), changed());
  },
);

t.test('a job stays if a rule needs a cut body or a header that is not kept', async (t) => {
  const { batchOf, setRules } = await setup(t, { answers: { max_bytes: 1_000 } });
  await setRules({ ...refuses, then: 'fail' });
  const batch = await batchOf(['GET long', 'GET over', 'GET good']);
  await batch.reach('failed failed succeeded');
  t.same(await batch.judge(), changed());
  await setRules({ header: { 'X-Quota': 'none' }, then: 'fail' });
  t.same(await batch.judge(), changed());
  await setRules({ status: 403, header: { 'X-Quota': 'none' }, then: 'fail' });
  t.same(await batch.judge(), changed({ succeeded: 2 }));
  t.same(
    (await batch.answers()).map(({ complete }) => complete),
    [false, true, true],
  );
});

t.test('a stream does not succeed because its error event is not stored', async (t) => {
  for (const answers of [{ max_bytes: 1_000 }, { keep: 'none' }]) {
    const { batchOf } = await setup(t, { answers, retry: { max_attempts: 1 } });
    const batch = await batchOf(['GET broken', 'POST broken']);
    await batch.reach('failed held');
    t.same(await batch.judge(), changed());
  }
});

t.test('the answer of a held job has the message of the response that holds it', async (t) => {
  const { batchOf, setRules } = await setup(t);
  await setRules({ ...refuses, then: 'hold' });
  const batch = await batchOf(['POST over', 'POST moved']);
  await batch.reach('held held');
  const answers = await batch.answers();
  t.has(answers[0], { status: null, body: null, message: 'Too many' });
  const [over, moved] = answers.map(messageOf);
  t.equal(over, 'the call may have taken effect: Too many');
  t.match(moved, /^Redirected to \/done, so the call may have taken effect/);
});

t.test('a redirect with a long page can be declared a success', async (t) => {
  const { batchOf, setRules } = await setup(t);
  const batch = await batchOf(['POST page', 'GET page']);
  await batch.reach('held failed');
  await setRules({ status: 302, then: 'success' });
  t.same(await batch.judge(), changed({ succeeded: 2 }));
  t.match(await batch.answers(), strictly([{ complete: true }, { complete: true }]));
});
