import t from 'tap';
import { searchEvents } from '../../../../../../src/engine/decisions/outcome/answers/event-stream.ts';
import { messageOfAnswer } from '../../../../../../src/engine/decisions/outcome/errors/upstream-message.ts';
import { decideSettlement } from '../../../../../../src/engine/decisions/outcome/settle.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';

/** Settles a 200 whose body has these events. An object is the data of an event without a name. */
function settle(events: ReadonlyArray<object | string>, rules: object[] = []) {
  const definition = upstream({ rules });
  const excerpt = events
    .map((each) => `${typeof each === 'string' ? each : `data: ${JSON.stringify(each)}`}\n\n`)
    .join('');
  const headers = { 'content-type': 'text/event-stream' };
  const read = {
    status: 200,
    headers,
    body: Buffer.from(excerpt),
    complete: true,
    excerpt,
    truncated: false,
    sha256: '',
  };
  const search = searchEvents(read, { rules: definition.rules, pointers: [] });
  let step = search.next();
  while (!step.done) step = search.next();
  const answer = { ...read, events: step.value };
  const result = { kind: 'answered', answer, sentAfterMs: 1 } as const;
  const settlement = decideSettlement(claimedJob(), definition, result, { random01: 0.5, nowWallMs: 0 });
  return { ...settlement, message: messageOfAnswer(answer, settlement.rule) };
}

t.test('empty is judged in each event, and never in data that is not JSON', async (t) => {
  const rules = [{ body: { '/problems': { empty: false } }, then: 'fail' }];
  t.equal(settle([{ problems: [] }, { problems: ['one'] }], rules).rule, 0);
  t.equal(settle([{ problems: [] }, {}], rules).rule, null);
  const last = [{ body: { '/type': 'done', '/output': { empty: true } }, then: 'fail' }];
  t.equal(settle([{ type: 'start' }, { type: 'done', output: [] }], last).rule, 0);
  t.equal(settle([{ type: 'start' }, { type: 'done', output: [1] }], last).rule, null);
  t.equal(settle(['data: [DONE]'], [{ body: { '/output': { empty: true } }, then: 'fail' }]).rule, null);
});

t.test('retry_after_ms finds its wait in an event', async (t) => {
  const events = [{ delta: 'a' }, { code: 'busy', wait: 4_800 }];
  t.equal(
    settle(events, [{ body: { '/code': 'busy' }, then: 'throttle', retry_after_ms: '/wait' }]).retryAfterMs,
    4_800,
  );
  t.equal(settle(events, [{ then: 'throttle', retry_after_ms: '/wait' }]).retryAfterMs, 4_800);
});

t.test('an event without a name whose data has an error counts as a 500', async (t) => {
  const error = { message: 'The server had an error', type: 'server_error' };
  for (const last of [{ error }, { error: error.message }, `event: message\ndata: ${JSON.stringify({ error })}`]) {
    const { next, outcome, message } = settle([{ delta: 'a' }, last, 'data: [DONE]']);
    t.same([next.kind, outcome, message], ['scheduled', 'error', error.message]);
  }
  t.equal(settle([{ error }], [{ status: 500, then: 'fail' }]).outcome, 'rejected');
  t.equal(settle([{ error }], [{ body: { '/error/type': 'server*' }, then: 'success' }]).outcome, 'success');
});

t.test('an empty error, a nested one, and the word in a text are no errors', async (t) => {
  const harmless = [
    ...[null, false, '', {}, [], 0, 0.03].map((error) => ({ error })),
    { delta: 'error' },
    { delta: '{"error":{"message":"quoted"}}' },
    { result: { error: 'of a tool' } },
    'data: the word "error": in a text',
    'event: log\ndata: {"error":"of a step"}',
  ];
  for (const event of harmless) t.equal(settle([event]).outcome, 'success', JSON.stringify(event));
});

t.test('JSON without data: is read as an event', async (t) => {
  const error = { code: 503, message: 'The model is overloaded', status: 'UNAVAILABLE' };
  const [line, block] = [JSON.stringify({ error }), JSON.stringify({ error }, null, 2)];
  const streams = [[{ delta: 'a' }, line], [{ delta: 'a' }, block], [`data: {}\n${block}\n: end\ndata: {}`], [block]];
  for (const events of streams) {
    t.has(settle(events), { outcome: 'error', message: error.message });
    t.equal(settle(events, [{ body: { '/error/code': 503 }, then: 'throttle' }]).outcome, 'throttled');
  }
  t.equal(settle([{ delta: 'a' }, '{"error":null}', '{ "error"']).outcome, 'success');
});
