/** When the response to a stream begins: the rule for each kind of request, and both sides of each limit. */
import type { IncomingHttpHeaders } from 'node:http';
import t from 'tap';
import { ResponseWait, waitLimits } from '../../../../../src/features/submit/ndjson/response-wait.ts';
import { endOfTurn } from '../../../../../src/system/clock.ts';
import { SteppedClock } from '../../../../support/stepped-clock.ts';

const prefer = 'respond-after-request';
const length = { 'content-length': '9' };
const via = { via: '1.1 Caddy' };

function begin(headers: IncomingHttpHeaders) {
  const clock = new SteppedClock();
  const wait = new ResponseWait(clock, waitLimits(headers));
  let isOver = false;
  void wait.over().then(() => {
    isOver = true;
  });
  const isOverAfter = async (ms: number) => {
    await clock.pass(ms);
    await endOfTurn();
    return isOver;
  };
  return { clock, wait, isOverAfter };
}

t.test('a request without a length and without a header of a proxy does not wait', async (t) => {
  for (const headers of [{}, { prefer }, { 'x-forwarded': 'a', 'x-via': 'a', 'forwarded-for': 'a' }]) {
    t.equal(await begin(headers).isOverAfter(0), true, JSON.stringify(headers));
  }
});

t.test('with the preference, only the end of the request ends the wait', async (t) => {
  const spellings = [prefer, 'Respond-After-REQUEST', `wait=5, ${prefer} ,a`, `${prefer}; a=1`, `a="\\",", ${prefer}`];
  for (const headers of spellings.flatMap((prefer) => [length, via].map((each) => ({ ...each, prefer })))) {
    const { wait, isOverAfter } = begin(headers);
    wait.beginSilence();
    t.equal(await isOverAfter(86_400_000), false, JSON.stringify(headers));
    wait.end();
    t.equal(await isOverAfter(0), true);
  }
});

t.test('2 s of silence end the wait of other requests', async (t) => {
  const names = ['via', 'forwarded', 'x-real-ip', 'x-forwarded-for', 'x-forwarded-proto'];
  const others = ['', 'respond-async', `${prefer}s`, `a=${prefer}`, `a; ${prefer}`, `a="b, ${prefer}, c"`];
  for (const headers of [
    length,
    ...names.map((name) => ({ [name]: '' })),
    ...others.map((prefer) => ({ ...length, prefer })),
  ]) {
    const { wait, isOverAfter } = begin(headers);
    await isOverAfter(700);
    wait.beginSilence();
    t.same([await isOverAfter(1_999), await isOverAfter(1)], [false, true], JSON.stringify(headers));
  }
});

t.test('silences do not add up, and only a request without a length waits at most 30 s', async (t) => {
  for (const [headers, isLimited] of [
    [via, true],
    [length, false],
    [{ ...via, ...length }, false],
  ] as const) {
    const { wait, isOverAfter } = begin(headers);
    for (let line = 0; line < 15; line += 1) {
      wait.beginSilence();
      await isOverAfter(1_999);
      wait.endSilence();
    }
    t.same([await isOverAfter(14), await isOverAfter(1)], [false, isLimited], JSON.stringify(headers));
    t.equal(await isOverAfter(86_400_000), isLimited);
  }
});

t.test('bytes that arrived while the process was busy count as no silence', async (t) => {
  const { clock, wait, isOverAfter } = begin(length);
  wait.beginSilence();
  setImmediate(() => wait.endSilence());
  await clock.pass(5_000);
  t.equal(await isOverAfter(0), false);
});
