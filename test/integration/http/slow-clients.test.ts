/** Clients that stop in the middle of a body, or of a line. */
import { connect } from 'node:net';
import t, { type Test } from 'tap';
import { systemClock } from '../../../src/system/clock.ts';
import { createTestApp } from '../../support/app.ts';
import { eventually } from '../../support/eventually.ts';
import { useIntake } from '../../support/intake.ts';
import { containing, strictly } from '../../support/patterns.ts';
import { StreamClient } from '../../support/stream-client.ts';

const checkMs = 12_345;

/** A service whose looks at slow bodies come when the test says so. */
async function setup(t: Test) {
  const { database } = await useIntake(t);
  let nextLook: (() => void) | undefined;
  const { app } = await createTestApp(t, database, {
    bodyPace: { checkMs, leastBytes: 10, maxSlow: 2 },
    clock: {
      ...systemClock,
      sleep: (ms, signal) =>
        ms !== checkMs
          ? systemClock.sleep(ms, signal)
          : new Promise((resolve) => {
              nextLook = resolve;
              signal?.addEventListener('abort', () => resolve());
            }),
    },
  });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  return {
    url,
    async look() {
      await eventually('the next look', () => nextLook !== undefined);
      const look = nextLook!;
      nextLook = undefined;
      look();
    },
  };
}

t.test('a JSON body that stops coming gets a 408, and the connection ends', async (t) => {
  const { url, look } = await setup(t);
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  let answer = '';
  socket.on('data', (piece) => {
    answer += piece.toString();
  });
  const closed = new Promise((resolve) => socket.on('close', resolve));
  const head = 'POST /v1/batches HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100';
  socket.write(`${head}\r\n\r\n${' '.repeat(50)}`);
  await look();
  await look();
  await closed;
  t.match(answer, /^HTTP\/1\.1 408 Request Timeout\r\n/);
  t.match(answer, containing('"code":"request_timeout"'));
});

t.test('headers and whole requests have a time limit', async (t) => {
  const { server } = (await useIntake(t)).app.app;
  t.same([server.headersTimeout, server.requestTimeout], [20_000, 300_000]);
});

t.test('a stream may be silent between two lines, and not within one', async (t) => {
  const { url, look } = await setup(t);
  const client = new StreamClient(url);
  const lines = client.lines();
  await client.write('{"idempotency_key":"a"}\n');
  t.match((await lines.next()).value, strictly({ verdict: 'accepted' }));
  for (let looks = 0; looks < 5; looks += 1) await look();
  await client.write('{"idempotency_key":"b"}\n{"idempot');
  t.match((await lines.next()).value, strictly({ verdict: 'accepted' }), 'it was not cut off');
  await look();
  await look();
  await look();
  await t.rejects(lines.next());
});

t.test('the body of a refused request is read piece by piece, and the connection stays usable', async (t) => {
  const { app } = (await useIntake(t)).app;
  let pauses = 0;
  app.server.prependOnceListener('request', (request) => request.on('pause', () => pauses++));
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  let answers = '';
  socket.on('data', (piece) => {
    answers += piece.toString();
  });
  socket.write('POST /v1/batches HTTP/1.1\r\nHost: other.example\r\nContent-Length: 4000000\r\n\r\n');
  await eventually('the refusal', () => answers.startsWith('HTTP/1.1 4'));
  socket.write(`${' '.repeat(4_000_000)}GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  await eventually('the next response', () => answers.includes('HTTP/1.1 200'));
  socket.destroy();
  t.ok(pauses >= 30, `${pauses} pauses`);
});
