/**
 * Sluice's side of a round: one fresh fleet for several setups at once. Each setup has its own server, upstream and queue.
 * The queue reserves the setup's worker slots, so that no setup takes slots from another.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { TestClient } from '../../test/support/client.ts';
import type { Scope } from '../../test/support/scope.ts';
import type { Stage } from '../stage.ts';
import type { Prepared, Run, Setup } from './cases.ts';
import { overtimeMs, sum, traceOf } from './trace.ts';

export interface Fleet {
  /** Starts the server and submits the jobs to a paused queue. */
  prepare(setup: Setup): Promise<Prepared<Run[]>>;
}

const batchSize = 1000;
/** For a server with a low rate and a large burst. */
const spareJobs = 100;
let fleets = 0;

/** @param slots for each setup, in all replicas together */
export async function startFleet(
  stage: Stage,
  scope: Scope,
  { replicas, setups, slots }: { readonly replicas: number; readonly setups: number; readonly slots: number },
): Promise<Fleet> {
  const database = await stage.createEmptyDatabase(`limiters_${++fleets}`);
  scope.teardown(() => stage.dropDatabase(database));
  const reserved = Math.ceil(slots / replicas);
  const env = { SLUICE_CONCURRENCY: String(setups * reserved + 1) };
  const services = await Promise.all(
    Array.from({ length: replicas }, () => stage.startService(database, { env, warns: true })),
  );
  scope.teardown(() => Promise.all(services.map((service) => service.stop())));
  const client = new TestClient(services[0]!.url);
  let prepared = 0;

  return {
    async prepare({ server, seconds, rateLimit, upstream, halved, secondBatch, unbounded }) {
      const name = `${server.name}-${++prepared}`;
      const limiter = await server.start(scope);
      const body = {
        base_url: limiter.url,
        idempotency_header: 'Idempotency-Key',
        allow_private_addresses: true,
        ...server.upstream,
        ...upstream,
      };
      await client.call('PUT', `/admin/upstreams/${name}`, { body });
      await client.admin.queues.put(name, { reserved_slots: reserved, paused: true });
      if (rateLimit !== null) await client.putRateLimit(name, { ...rateLimit, upstreams: [name] });
      const { callMs = 0 } = server;
      const maxPerSecond = unbounded ? ((reserved + 1) * replicas * 1000) / callMs : server.perSecond;
      const jobsFor = (length: number) => Math.ceil(maxPerSecond * (length + 10)) + spareJobs;
      const firstJobs = jobsFor(seconds);
      const batches = [await submitJobs(client, name, 0, firstJobs)];
      const outages: boolean[] = [];
      let secondAfterMs = 0;

      const sleepUntil = (ms: number) => clock.sleep(Math.max(0, ms - clock.monotonicMs()));
      const endBatch = async (startMs: number, length: number) => {
        await sleepUntil(startMs + length * 1000 + overtimeMs);
        const { cooldowns } = await client.admin.upstreams.get(name);
        outages.push(cooldowns.some(({ reason }) => reason === 'outage'));
      };

      return {
        async run() {
          await client.admin.queues.resume(name);
          const startMs = clock.monotonicMs();
          for (const [i, second] of halved?.entries() ?? []) {
            await sleepUntil(startMs + second * 1000);
            await limiter.setHalved(i === 0);
          }
          await endBatch(startMs, seconds);
          if (secondBatch) {
            for (const id of batches[0]!) await client.call('POST', `/v1/batches/${id}/cancel`, { body: {} });
            await clock.sleep(secondBatch.afterSeconds * 1000);
            batches.push(await submitJobs(client, name, firstJobs, jobsFor(secondBatch.seconds)));
            secondAfterMs = clock.monotonicMs() - startMs;
            await endBatch(startMs + secondAfterMs, secondBatch.seconds);
          }
          await client.admin.queues.pause(name);
          // A server logs a call when it ends.
          await clock.sleep(callMs);
        },
        async collect() {
          const log = await limiter.stop();
          const traces = [traceOf(log, seconds)];
          if (secondBatch) {
            // A wait before its first call counts against it.
            const startMs = (log[0]?.atMs ?? 0) + secondAfterMs;
            traces.push(
              traceOf(
                log.filter(({ number }) => number >= firstJobs),
                secondBatch.seconds,
                startMs,
              ),
            );
          }
          return Promise.all(
            traces.map(async (trace, i) => ({
              trace,
              failedJobs: await countFailed(client, batches[i]!),
              showsOutage: outages[i]!,
            })),
          );
        },
      };
    },
  };
}

async function countFailed(client: TestClient, ids: readonly string[]): Promise<number> {
  const polls = await Promise.all(ids.map((id) => client.batch(id)));
  return sum(polls.map(({ jobs }) => (jobs.failed ?? 0) + (jobs.held ?? 0)));
}

/** Gives the ids of the batches. */
async function submitJobs(client: TestClient, name: string, from: number, count: number): Promise<string[]> {
  const ids: string[] = [];
  for (let first = from; first < from + count; first += batchSize) {
    const items = Array.from({ length: Math.min(batchSize, from + count - first) }, (_, i) => ({
      idempotency_key: `${name}-${first + i}`,
      path: `/calls/${first + i}`,
      queue: name,
    }));
    const { batch_id, counts } = await client.submit(name, items);
    if (counts.accepted !== items.length) throw new Error(`jobs were not accepted: ${JSON.stringify(counts)}`);
    ids.push(batch_id);
  }
  return ids;
}
