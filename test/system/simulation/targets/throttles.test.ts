/** Throttles with long calls and windows of a minute. */
import t from 'tap';
import { insideRetryAfter, type LoggedRun, runLogged } from './logged-run.ts';

function perMinute(quota: number, takesS: number): LoggedRun['api'] {
  return (_, atS, log) => {
    const used = log.filter((call) => call.status === 200 && Math.floor(call.atS / 60) === Math.floor(atS / 60));
    return used.length < quota ? { status: 200, takesS } : { status: 429, retryAfterS: Math.ceil(60 - (atS % 60)) };
  };
}

for (const [pace, takesS] of [
  ['auto', 0.05],
  ['off', 0.05],
  ['off', 20],
] as const) {
  t.test(`a plain quota gets no call inside Retry-After, and delays no job; pace ${pace}, ${takesS} s`, async (t) => {
    const { log, successes } = await runLogged(t, {
      jobs: 40,
      seconds: 900,
      definition: { pace },
      api: perMinute(5, takesS),
    });
    t.strictSame(insideRetryAfter(log), []);
    t.equal(successes.length, 40);
    if (pace === 'off') t.ok(successes.at(-1)!.atS < 480, 'eight windows are enough');
    t.strictSame(
      successes.filter(({ job }, nth) => nth > job + 5),
      [],
      'no job falls back by a whole window',
    );
  });
}

t.test('a probe that takes a minute holds up no other call', async (t) => {
  const replies = [{ status: 429, retryAfterS: 1, takesS: 0.01 }, { status: 200 }, { status: 200, takesS: 60 }];
  const { successes } = await runLogged(t, {
    jobs: 30,
    slots: 2,
    seconds: 5,
    api: (_, __, log) => replies[log.length] ?? { status: 200 },
  });
  t.equal(successes.length, 30);
});

for (const reply of [{ status: 429 }, { status: 429, retryAfterS: 2 }]) {
  t.test(`five jobs that always get ${JSON.stringify(reply)} let the others pass`, async (t) => {
    const { log, successes, failed } = await runLogged(t, {
      jobs: 105,
      slots: 8,
      seconds: 90,
      api: (job) => (job <= 5 ? reply : { status: 200 }),
    });
    t.strictSame([insideRetryAfter(log), successes.length, failed], [[], 100, 0]);
  });
}
