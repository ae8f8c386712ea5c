/** Long responses that end together are parsed in different turns of the event loop, and each only once. */
import { inflateRawSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { runAttempt } from '../../../../../../src/engine/io/attempt/run-attempt.ts';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { testLogger } from '../../../../../support/log.ts';
import { answerOf, judge } from '../../../../../support/long-responses.ts';
import { rawUpstream } from '../../../../../support/raw-upstream.ts';
import { setupSender } from '../../../../../support/setup-sender.ts';

const long = JSON.stringify({ error: 'busy', used: 5, rows: 'x'.repeat(100_000) });

/** Returns the turn in which each long body was parsed. */
function watchParser(t: Test, body = long): number[] {
  const turns: number[] = [];
  let turn = 0;
  let timer = setImmediate(function count() {
    turn += 1;
    timer = setImmediate(count);
  });
  const { parse } = JSON;
  JSON.parse = (text, reviver) => {
    if (text === body) turns.push(turn);
    return parse(text, reviver);
  };
  t.teardown(() => {
    JSON.parse = parse;
    clearImmediate(timer);
  });
  return turns;
}

const costs = { settleFrom: { tokens: ['/used'] } };
const rules = [{ body: { '/error': 'busy' }, then: 'fail' }];

for (const [name, ofUpstream, ofJob, verdictOf, verdict] of [
  ['suspects', {}, {}, (row) => row.response.suspect.message, 'busy'],
  ['rules and costs', { rules }, costs, (row) => [row.rule, row.costs], [0, { tokens: 5 }]],
  ['costs alone', { answers: { keep: 'none' } }, costs, (row) => row.costs, { tokens: 5 }],
] as const) {
  t.test(`other work runs between two long responses: ${name}`, async (t) => {
    const turns = watchParser(t);
    const rows = await Promise.all(Array.from({ length: 8 }, () => judge(answerOf(long), ofUpstream, ofJob)));
    t.same(rows.map(verdictOf), Array(8).fill(verdict));
    t.same([turns.length, new Set(turns).size], [8, 8]);
  });
}

t.test('a short response does not wait for long ones', async (t) => {
  const turns = watchParser(t);
  const longOnes = Array.from({ length: 8 }, () => judge(answerOf(long)));
  await judge(answerOf('{}'));
  t.ok(turns.length <= 1, `${turns.length} long ones came first`);
  await Promise.all(longOnes);
});

t.test('a long response waits for no more than two of another upstream', async (t) => {
  const own = long.replace('busy', 'late');
  const order = t.capture(JSON, 'parse', JSON.parse);
  const others = Array.from({ length: 8 }, () => judge(answerOf(long)));
  await Promise.all([...others, judge(answerOf(own), {}, { upstream: 'other' })]);
  const bodies = order.args().flatMap(([text]) => (text === long || text === own ? text : []));
  t.ok([0, 1, 2].includes(bodies.indexOf(own)), `${bodies.indexOf(own)} came first`);
});

t.test('after a quick verdict, the next response waits neither for a timer nor for the compression', async (t) => {
  const turns = watchParser(t);
  await Promise.all(Array.from({ length: 12 }, () => judge(answerOf(long))));
  const gaps = turns.slice(1).map((turn, at) => turn - turns[at]);
  // A stall of the process can make a verdict slow.
  t.ok(gaps.filter((gap) => gap === 1).length >= 8, `turns between two responses: ${gaps}`);
});

t.test('responses that do not fit into the memory together are parsed once, and stored whole', async (t) => {
  const body = JSON.stringify({ error: 'busy', used: 5, rows: 'x'.repeat(3_000_000) });
  const turns = watchParser(t, body);
  const rows = await Promise.all(Array.from({ length: 4 }, () => judge(answerOf(body), {}, costs)));
  t.equal(turns.length, 4);
  for (const { response } of rows) t.ok(inflateRawSync(response.packed).toString() === body);
});

/** Judges a response that blocks the event loop for 400 ms. */
async function judgeSlowly(t: Test): Promise<void> {
  const { parse } = JSON;
  const parser = t.capture(JSON, 'parse', (text, reviver) => {
    if (text === long) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
    return parse(text, reviver);
  });
  await judge(answerOf(long)).finally(parser.restore);
}

const begun = 'HTTP/1.1 200 X\r\ncontent-length: 4\r\n\r\nab';

for (const [name, start, slowVerdict, passedMs, timing] of [
  ['a body is read to its end if a slow verdict has delayed it', begun, 'during', 400, 'usual'],
  ['a slow verdict before the call gives its body no more time', begun, 'before', 400, 'timeout'],
  ['a body that stalls beside a slow verdict still times out', begun, 'during', 600_000, 'timeout'],
  ['a slow verdict gives a call without a response no more time', '', 'during', 400, 'timeout'],
] as const) {
  t.test(name, async (t) => {
    if (slowVerdict === 'before') await judgeSlowly(t);
    const api = await rawUpstream(t, ({ socket }) => socket.setNoDelay().write(start));
    const { sender, clock } = setupSender(t);
    const definition = upstream({ base_url: api.url().origin, allow_private_addresses: true, timeout_ms: 200 });
    const terms = { startedAtMs: clock.monotonicMs(), mayStillSend: () => true, signal: { aborted: false } };
    const deps = { sender, clock, logger: testLogger(), readSecret: () => undefined };
    const attempt = runAttempt(claimedJob(), definition, terms, deps);
    await eventually('the request', () => api.received() !== '');
    if (slowVerdict === 'during') await judgeSlowly(t);
    await clock.pass(passedMs);
    for (let checks = 0; checks < 10; checks += 1) await systemClock.sleep(1);
    if (timing === 'usual') api.connections[0].socket.write('cd');
    t.equal((await attempt).timing.is, timing);
  });
}
