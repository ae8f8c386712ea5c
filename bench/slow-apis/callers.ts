/** The callers of the comparison: a fleet of Sluice, and a script with Bottleneck. */
import { systemClock as clock } from '../../src/system/clock.ts';
import { TestClient } from '../../test/support/client.ts';
import { Bottleneck } from '../../tools/exports/bottleneck.js';
import { gap } from '../limiters/bottleneck.ts';
import type { Stage } from '../stage.ts';
import { type Case, callsPossible, timeoutMs } from './cases.ts';

/** Calls the API for so long. Gives the number of jobs that then wait for a person, or null if the caller keeps no jobs. */
export type Run = (seconds: number) => Promise<number | null>;

/** As many as one replica has slots. Without a bound, the script would send all its calls at once to an API without a quota. */
const scriptLoops = 32;
const batchSize = 1000;
let fleets = 0;

/** Each case has its own fleet, so that it has all the default slots. The definitions are the README's. */
export async function prepareSluice(stage: Stage, api: Case, url: string, replicas: number): Promise<Run> {
  const database = await stage.createEmptyDatabase(`slow_${++fleets}`);
  const services = await Promise.all(
    Array.from({ length: replicas }, () => stage.startService(database, { warns: true })),
  );
  const client = new TestClient(services[0]!.url);
  const body = {
    base_url: url,
    idempotency_header: api.hasKeys ? 'Idempotency-Key' : null,
    key_ttl_s: 86_400,
    allow_private_addresses: true,
    retry: { for_s: 86_400 },
    ...(api.quotaPerMinute && { pace: 'even' }),
  };
  await client.call('PUT', '/admin/upstreams/api', { body });
  if (api.quotaPerMinute) {
    const limit = { limit: api.quotaPerMinute, per: 60, max_in_flight: api.maxInFlight };
    await client.putRateLimit('api', { ...limit, upstreams: ['api'] });
  }

  return async (seconds) => {
    const batchIds: string[] = [];
    // Each job that times out needs another one, so there are more jobs than the API can finish.
    for (let first = 0; first < 4 * callsPossible(api, seconds); first += batchSize) {
      const items = Array.from({ length: batchSize }, (_, i) => ({
        idempotency_key: `call-${first + i}`,
        path: `/calls/${first + i}`,
      }));
      batchIds.push((await client.submit('api', items)).batch_id);
    }
    await clock.sleep(seconds * 1000);
    const polls = await Promise.all(batchIds.map((id) => client.batch(id)));
    return polls.reduce((held, { jobs }) => held + (jobs.held ?? 0), 0);
  };
}

/**
 * The script knows the quota, and repeats no call.
 * @param knowsWorkers it also sets `maxConcurrent`, to one waiting call for each worker
 */
export function prepareScript(api: Case, url: string, knowsWorkers: boolean): Run {
  const bottleneck = new Bottleneck({
    minTime: api.quotaPerMinute ? Math.round((gap * 60_000) / api.quotaPerMinute) : 0,
    maxConcurrent: knowsWorkers ? 2 * api.workers : (api.maxInFlight ?? null),
  });
  let number = 0;
  const call = async () => {
    const response = await fetch(`${url}/calls/${number++}`, {
      method: 'POST',
      signal: AbortSignal.timeout(timeoutMs),
    });
    await response.text();
  };
  return async (seconds) => {
    let isOver = false;
    const loop = async () => {
      // The API's log has the calls that failed.
      while (!isOver) await bottleneck.schedule(call).catch(() => {});
    };
    for (let started = 0; started < scriptLoops; started += 1) void loop();
    await clock.sleep(seconds * 1000);
    isOver = true;
    void bottleneck.stop();
    return null;
  };
}
