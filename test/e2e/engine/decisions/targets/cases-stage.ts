/** Real workers and hosts on loopback for the tests of troubled targets. The tests see Sluice only through its public API. */
import type { Test } from 'tap';
import type { BatchStatus } from '../../../../support/client.ts';
import { eventually } from '../../../../support/eventually.ts';
import { defaults } from '../../../../support/intake.ts';
import { recordingServer, type SeenCall, useVault } from '../../../../support/vault-api.ts';
import { startWorker, type WorkerOptions } from '../../../../support/worker.ts';

interface ShownUpstream {
  readonly cooldowns: ReadonlyArray<{ readonly reason: string }>;
  readonly paces: readonly object[];
}

export type Stage = Awaited<ReturnType<typeof useStage>>;

const retry = { base_ms: 10, cap_ms: 100 };

/** The upstream `api` at this address, with short retries and these other fields. Its database is fresh, for its statistics. */
export async function useStage(t: Test, baseUrl: string, fields: object = {}) {
  const api = await useVault(t, baseUrl, undefined, true);
  await api.putApi({ retry, ...fields });
  const batch = async (id: string) => (await api.get<BatchStatus>(`/v1/batches/${id}`)).body;
  const until = (what: string, id: string, holds: (batch: BatchStatus) => boolean) =>
    eventually(what, async () => {
      const now = await batch(id);
      if (holds(now)) return now;
      throw new Error(`the batch has ${JSON.stringify({ ...now.jobs, held_by: now.held_by })}`);
    });
  return {
    ...api,
    batch,
    until,
    moveTo: (url: string) => api.putApi({ retry, ...fields, base_url: url }),
    upstream: async () => (await api.get<ShownUpstream>('/admin/upstreams/api')).body,
    /** Submits jobs with the keys `name-0`, `name-1`, …, and returns the id of their batch. */
    async addJobs(name: string, count: number, more: object = {}): Promise<string> {
      const items = Array.from({ length: count }, (_, nth) => ({ idempotency_key: `${name}-${nth}`, ...more }));
      const { body } = await api.post({ defaults, items });
      if (body.counts?.accepted !== count) throw new Error(`not accepted: ${JSON.stringify(body)}`);
      return body.batch_id;
    },
    completed: (id: string) => until('the end of the batch', id, ({ status }) => status === 'completed'),
    /** Resolves when the batch has ended, or when a lane of it has stopped and no call runs. */
    atRest: (id: string) =>
      until('an end or a stop', id, (now) => now.status === 'completed' || (now.held_by != null && !now.jobs.running)),
    resume: (id: string) => api.send('POST', `/v1/batches/${id}/resume`),
  };
}

/** An account with a host of its own. */
export async function addShop(t: Test, stage: Stage, name: string, reply?: Parameters<typeof recordingServer>[1]) {
  const host = await recordingServer(t, reply);
  await stage.putAccount(name, { base_url: host.url });
  return host;
}

/** Runs workers only during `work`. Their sessions have then ended, so PostgreSQL's statistics include them. */
export async function withWorkers(
  stage: Stage,
  workers: ReadonlyArray<Partial<WorkerOptions>>,
  work: (wake: () => void) => Promise<unknown>,
): Promise<void> {
  const tearDowns: Array<() => unknown> = [];
  // A worker uses only the `teardown` of its test.
  const scope = { teardown: (each: () => unknown) => void tearDowns.push(each) } as Test;
  try {
    const pools = await Promise.all(
      workers.map((options) => startWorker(scope, { ...stage, awake: true, ...options })),
    );
    await work(() => pools.forEach((pool) => void pool.wake()));
  } finally {
    for (const tearDown of tearDowns) await tearDown();
  }
  const sessions = `select from pg_stat_activity where datname = current_database() and application_name = 'worker'`;
  await eventually('the sessions of the workers end', async () => (await stage.database.query(sessions)).length === 0);
}

export const keyOf = ({ headers }: SeenCall): string => String(headers['idempotency-key']);

/** The number that `addJobs` gave the job of this call. */
export const numberOf = (call: SeenCall): number => Number(keyOf(call).split('-').at(-1));
