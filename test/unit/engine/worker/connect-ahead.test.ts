/** When a worker stops asking for the next calls, and so stops reserving them. */
import t, { type Test } from 'tap';
import { ConnectAhead } from '../../../../src/engine/worker/connect-ahead.ts';
import { systemClock } from '../../../../src/system/clock.ts';

/** Runs for 5 s of a clock that each pause moves. The database always names one call that is due. */
async function countQuestions(t: Test, { callsAreMade = false, read = () => new Map() as unknown } = {}) {
  const stopping = new AbortController();
  const job = { upstream: 'api', permitMs: 40, writeGapMs: 100 };
  const spares = { taken: 1, booked: 0, isWanted: true, handshakeMs: 100, expect: () => undefined };
  let nowMs = 0;
  let questions = 0;
  const clock = {
    ...systemClock,
    monotonicMs: () => nowMs,
    async sleep(ms: number) {
      nowMs += Math.min(ms, 5_000);
      if (callsAreMade) connectAhead.called(job, spares);
      if (nowMs >= 5_000) stopping.abort();
    },
  };
  const connectAhead = new ConnectAhead({
    clock,
    logger: { debug: () => undefined },
    database: {
      async query() {
        questions += 1;
        return [{ calls: [{ inMs: 0, baseUrl: null }], stored: {}, askInMs: 0 }];
      },
    },
    upstreams: { read },
    sender: { sparesOf: () => spares },
    nextClaim: () => ({ slots: 8 }),
    onDue: () => undefined,
  });
  connectAhead.called(job, spares);
  const fuse = setTimeout(() => stopping.abort(), 1_000);
  await t.resolves(connectAhead.run(stopping.signal));
  clearTimeout(fuse);
  return questions;
}

const read = () => new Map([['api', { base_url: 'https://api.example.test', tls: null }]]);

t.test('a worker that does not claim its due calls leaves them to the others', async (t) => {
  t.ok((await countQuestions(t, { read, callsAreMade: true })) >= 99);
  t.ok((await countQuestions(t, { read })) <= 13);
});

t.test('a definition that cannot be read does not end the loop', async (t) => {
  t.ok((await countQuestions(t, { read: () => JSON.parse('{') })) > 1);
});
