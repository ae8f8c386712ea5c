/** 400 good jobs under a rate limit, without and with one among them that always gets a 429. */

import { items } from '../../bench/calls-to-make.ts';
import type { UpstreamProcess } from '../../src/simulator/upstream-process.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { type Job, type TestClient, waitFor } from '../support/client.ts';
import { inSeconds, type Scene } from './scene.ts';

const goodJobs = 400;
const perSecond = 30;
const maxSlowdown = 1.5;
const maxThrottles = 5;
const message = 'the request is larger than your quota';
/** Without a limit to their speed by the bad job they take some 14 s. */
const goodWithinMs = 60_000;
/** Its own backoff, from 250 ms on doubled with each throttle and half as long again at most, is over by then. */
const badWithinMs = 60_000;

export async function badJob(scene: Scene): Promise<void> {
  const { client } = await scene.startFleet();
  const body = JSON.stringify({ error: { message } });
  const retry = { max_throttles: maxThrottles };
  const upstreams = new Map<string, UpstreamProcess>();
  for (const name of ['good', 'mixed']) {
    const upstream = await scene.startUpstream(client, name, { retry });
    await upstream.script({ path: '/bad', answer: { status: 429, body } });
    await client.putRateLimit(name, { limit: perSecond, per: 1, upstreams: [name] });
    upstreams.set(name, upstream);
  }
  const alone = await timeGoodJobs(client, upstreams.get('good')!, 'good', []);
  const bad = { idempotency_key: 'bad', path: '/bad' };
  const beside = await timeGoodJobs(client, upstreams.get('mixed')!, 'mixed', [bad]);
  scene.check(
    beside.called === goodJobs && beside.tookMs <= alone.tookMs * maxSlowdown,
    'good jobs take at most 1.5 x as long beside a bad one',
    `${inSeconds(beside.tookMs)} for ${beside.called} of ${goodJobs} calls, without it ${inSeconds(alone.tookMs)}`,
  );
  const ended = await waitFor(() => client.job(beside.firstJobId), isOver, badWithinMs).catch(() =>
    client.job(beside.firstJobId),
  );
  scene.check(
    ended.state === 'failed' && ended.reason === 'throttled_too_long',
    'the bad job ends as throttled_too_long',
    `${ended.state}, ${ended.reason}, ${ended.throttles} throttles`,
  );
  const shown = JSON.stringify(ended).includes(message);
  scene.check(shown, "the bad job shows the upstream's message", shown ? message : 'not found');
}

function isOver({ state }: Job): boolean {
  return state === 'failed' || state === 'succeeded';
}

/** From the POST to the last good call; `first` go before them in the batch. */
async function timeGoodJobs(
  client: TestClient,
  upstream: UpstreamProcess,
  name: string,
  first: ReadonlyArray<{ readonly idempotency_key: string }>,
): Promise<{ called: number; tookMs: number; firstJobId: string }> {
  const startMs = clock.monotonicMs();
  const batch = await client.submit(name, [...first, ...items(name, goodJobs)]);
  const goodCalls = async () => (await upstream.log()).requests.filter(({ path }) => path === '/charges');
  const calls = await waitFor(goodCalls, ({ length }) => length === goodJobs, goodWithinMs).catch(goodCalls);
  const endMs = calls.length === goodJobs ? calls.at(-1)!.arrivedMs + upstream.clockAheadMs : clock.monotonicMs();
  return { called: calls.length, tookMs: endMs - startMs, firstJobId: batch.items[0]!.job_id! };
}
