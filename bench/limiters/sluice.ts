/**
 * Sluice's side of a round: one fresh fleet for several servers at once. Each server has its own upstream and queue, with the
 * README's definitions. The queue reserves worker slots, so that no server takes slots from another.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { TestClient } from '../../test/support/client.ts';
import type { Scope } from '../../test/support/scope.ts';
import type { Stage } from '../stage.ts';
import { type Counts, countsOf, overtimeMs, type Prepared, sum } from './counts.ts';
import { type LostQuota, lostQuotaOf } from './lost-quota.ts';
import type { Server } from './servers.ts';

export interface SluiceCounts extends Counts {
  readonly failedJobs: number;
  /** Null at the default pace, which need not be even. */
  readonly lost: LostQuota | null;
}

export interface FleetOptions {
  readonly replicas: number;
  readonly defaultPace: boolean;
}

export interface Fleet {
  /** Starts the server and submits the jobs to a paused queue. */
  prepare(server: Server, seconds: number): Promise<Prepared<SluiceCounts>>;
}

/** For each server, in all replicas together. */
const slots = 32;
const batchSize = 1000;
const spareJobs = 100;
let fleets = 0;

export async function startFleet(
  stage: Stage,
  scope: Scope,
  { replicas, defaultPace }: FleetOptions,
  servers: number,
): Promise<Fleet> {
  const database = await stage.createEmptyDatabase(`limiters_${++fleets}`);
  scope.teardown(() => stage.dropDatabase(database));
  const reserved = Math.ceil(slots / replicas);
  const env = { SLUICE_CONCURRENCY: String(servers * reserved + 1) };
  const services = await Promise.all(
    Array.from({ length: replicas }, () => stage.startService(database, { env, warns: true })),
  );
  scope.teardown(() => Promise.all(services.map((service) => service.stop())));
  const client = new TestClient(services[0]!.url);
  let prepared = 0;

  return {
    async prepare(server, seconds) {
      const name = `${server.name}-${++prepared}`;
      const limiter = await server.start(scope);
      const body = {
        base_url: limiter.url,
        idempotency_header: 'Idempotency-Key',
        key_ttl_s: 86_400,
        allow_private_addresses: true,
        retry: { for_s: 86_400 },
        ...(!defaultPace && { pace: 'even' }),
      };
      await client.call('PUT', `/admin/upstreams/${name}`, { body });
      await client.admin.queues.put(name, { reserved_slots: reserved, paused: true });
      const { limit, per } = server.quota;
      await client.putRateLimit(name, { limit, per, upstreams: [name] });
      const batchIds = await submitJobs(client, name, Math.ceil((limit / per) * (seconds + 10)) + spareJobs);
      return {
        async run() {
          await client.admin.queues.resume(name);
          await clock.sleep(seconds * 1000 + overtimeMs);
          await client.admin.queues.pause(name);
        },
        async collect() {
          const log = await limiter.stop();
          const failedJobs = await countFailed(client, batchIds);
          return { ...countsOf(log, seconds), failedJobs, lost: defaultPace ? null : lostQuotaOf(log, server.quota) };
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
async function submitJobs(client: TestClient, name: string, count: number): Promise<string[]> {
  const ids: string[] = [];
  for (let first = 0; first < count; first += batchSize) {
    const items = Array.from({ length: Math.min(batchSize, count - first) }, (_, i) => ({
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
