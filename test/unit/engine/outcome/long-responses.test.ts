/** Long responses that end together are parsed in different turns of the event loop, and each only once. */
import { inflateRawSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { answerOf, judge } from '../../../support/long-responses.ts';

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
