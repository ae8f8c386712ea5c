/** Which throttles the ramp follows (src/engine/targets/isolated-throttle.ts), on a real store with the clock given. */
import t, { type Test } from 'tap';
import type { ClaimedJob } from '../../../../src/engine/job.ts';
import { throttledFor } from '../../../support/claims.ts';
import { useSteppedClaims } from '../../../support/stepped-claims.ts';

const slots = 8;
const retryAfter = throttledFor(1000);

async function setup(t: Test, sharesCooldown = false) {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { pace: 'off' });
  if (sharesCooldown) await store.putLimit('all', { limit: 1000, per: 1, shares_cooldown: true, upstreams: ['api'] });
  await store.addJobs({ count: 200 });
  return {
    ...store,
    start: async () => (await store.claim(slots)).jobs,
    /** Ends those calls that have this sign in `pattern`: "x" is a throttle, and "." a success. They started in their order. */
    async end(calls: readonly ClaimedJob[], pattern: string, signs = 'x.') {
      for (const [nth, sign] of [...pattern].entries()) {
        if (signs.includes(sign))
          await store.settle([calls[nth]!], { ...(sign === 'x' && retryAfter), sentAfterMs: nth });
      }
    },
  };
}

t.test('Retry-After always holds, and the ramp follows unless the throttles were isolated', async (t) => {
  const store = await setup(t);
  for (const [pattern, returning] of [
    ['...x....', slots],
    ['.x...x..', slots],
    ['.......x', 1],
    ['.....xxx', 1],
    ['..xx....', 1],
    ['x.x.x.x.', 1],
  ] as const) {
    await store.end(await store.start(), pattern);
    await store.wait(0.999);
    t.equal((await store.start()).length, 0, `${pattern} closes the target`);
    await store.wait(0.001);
    const next = await store.start();
    t.equal(next.length, returning, pattern);
    await store.settle(next);
    await store.wait(0.1);
    const second = await store.start();
    t.equal(second.length, Math.min(slots, 2 * returning), `${pattern} after the first response`);
    await store.settle(second);
    await store.settle(await store.start());
    t.same(await store.database.query('select memory from sluice.targets'), [], 'the target is healthy again');
  }
});

t.test('slow calls end the ramp of the target and of a shared limit while the probe is in flight', async (t) => {
  const store = await setup(t, true);
  const calls = await store.start();
  await store.end(calls, '...x....', 'x');
  await store.wait(1);
  t.equal((await store.start()).length, 1);
  await store.wait(1);
  await store.end(calls, '...x....', '.');
  t.equal((await store.start()).length, slots);
});

t.test('if no call started after the throttled one, a probe beside slow calls decides', async (t) => {
  const store = await setup(t);
  for (const [probeEnd, returning] of [
    ['.', slots],
    ['x', 1],
  ] as const) {
    const calls = await store.start();
    await store.end(calls, '.......x', 'x');
    await store.wait(1);
    const probe = await store.start();
    await store.wait(1);
    await store.end(calls, '.......x', '.');
    t.equal((await store.start()).length, 0);
    await store.end(probe, probeEnd);
    await store.wait(1);
    const next = await store.start();
    t.equal(next.length, returning);
    await store.settle(next);
  }
});

t.test('a throttle during a ramp is never isolated', async (t) => {
  const store = await setup(t);
  await store.end(await store.start(), '.......x');
  await store.wait(1);
  await store.settle(await store.start());
  // The job that was throttled before would wait alone, so the other one gets the throttle.
  await store.end((await store.start()).toReversed(), 'x.');
  await store.wait(1);
  t.equal((await store.start()).length, 1);
});

t.test('a job that is always throttled costs the others one pause, also without a probe', async (t) => {
  const store = await setup(t);
  const calls = await store.start();
  await store.wait(0.1);
  await store.settle([calls[0]!], { ...retryAfter, sentAfterMs: 0, endedAfterMs: 100 });
  await store.settle(calls.slice(1), { sentAfterMs: 1 });
  await store.wait(1);
  const next = await store.start();
  t.same([next.length, next[0]!.jobId], [slots, calls[0]!.jobId]);
  await store.end(next, 'x');
  const others = await store.start();
  t.equal(others.filter(({ jobId }) => jobId !== calls[0]!.jobId).length, slots);
});
