/**
 * An API with one worker gets bursts of jobs, so its calls grow long until Sluice limits them. A new worker may lift that limit
 * again. So the limit need only be in force at some moment, and the API has idempotency keys.
 */
import type { Test } from 'tap';
import { systemClock } from '../../../src/system/clock.ts';
import { numberedItems } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { assertOneEffectEach } from '../../support/fleet.ts';
import type { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';
import { assertNoCallAhead, awaitCallFrom } from './arrivals.ts';
import { repeat } from './repeat.ts';

const name = 'slow';
const perSecond = 4;
/** Most calls of a burst wait long enough to count as slow, but even the last one ends within its timeout. */
const [callMs, timeoutMs, jobsInBurst] = [1_000, 20_000, 16];
/** The first jobs of each burst share one ordering key. */
const orderedInBurst = 3;

export async function startSlowApi(t: Test, stage: Stage) {
  const api = await useUpstream(t, { workers: { count: 1 }, rules: [{ answer: { delayMs: callMs } }] });
  await stage.client.putUpstream(name, api.url, { timeout_ms: timeoutMs, pace: 'even' });
  await stage.client.putRateLimit(name, { limit: perSecond, per: 1, upstreams: [name] });

  const bursts: Array<{ keys: string[]; beganMs: number }> = [];
  async function submitBurst(): Promise<void> {
    const items = numberedItems(`${name}-${bursts.length}`, jobsInBurst).map((item, at) =>
      at < orderedInBurst ? { ...item, ordering_key: 'record' } : item,
    );
    bursts.push({ keys: items.map((item) => item.idempotency_key), beganMs: systemClock.monotonicMs() });
    await eventually('a submission', () => stage.next().client.submit(name, items));
  }
  const isAnswered = (key: string) => api.log.forKey(key).some(({ status }) => status === 200);
  let wasLimited = false;
  const stopBursts = repeat(t, callMs, async () => {
    // A worker judges a call by the quickest one that it has seen, so each burst begins at an idle API.
    if (bursts.at(-1)?.keys.every(isAnswered) ?? true) await submitBurst();
    if (wasLimited) return;
    const { overloads } = await eventually('the upstream', () => stage.client.admin.upstreams.get(name));
    wasLimited = overloads !== undefined;
  });

  return {
    isServedBy: (version: string) => awaitCallFrom(version, api.log),
    awaitLimit: () => eventually('a limit on the calls in flight at the slow API', () => wasLimited),
    async stopCalls(): Promise<void> {
      await stopBursts();
      api.unscript();
    },
    /** All jobs must have ended. */
    finish(): void {
      const allKeys = bursts.flatMap(({ keys }) => keys);
      assertOneEffectEach(t, api.log, allKeys);
      for (const { keys, beganMs } of bursts) {
        const calls = keys.flatMap((key) => api.log.forKey(key));
        assertNoCallAhead(t, calls, beganMs, perSecond);
      }
      const ordered = bursts.flatMap(({ keys }) => keys.slice(0, orderedInBurst));
      const arrived = api.log.requests.map(({ key }) => key!).filter((key) => ordered.includes(key));
      const withoutRepeats = arrived.filter((key, at) => key !== arrived[at - 1]);
      t.strictSame(withoutRepeats, ordered, `${ordered.length} ordered jobs arrive at the slow API in order`);
    },
  };
}
