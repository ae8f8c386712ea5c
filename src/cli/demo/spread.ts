/** Counts the calls of each worker from the stored attempts. */
import type { SluiceClient } from '../../clients/library/index.ts';

interface JobWithAttempts {
  readonly attempts: ReadonlyArray<{ readonly worker_id: string }>;
}

/** The number of parallel reads. */
const readsAtOnce = 8;

/** Calls per worker id, including throttled and failed calls. Asks the replicas in turn. */
export async function callsByWorker(
  apis: readonly SluiceClient[],
  jobIds: readonly string[],
  signal: AbortSignal,
): Promise<Map<string, number>> {
  const calls = new Map<string, number>();
  const left = jobIds.entries();
  const read = async () => {
    for (const [i, id] of left) {
      const api = apis[i % apis.length] as SluiceClient;
      // `fetch` would leave a listener on the signal for each job, and Node warns about 1,500 of them.
      signal.throwIfAborted();
      const job = await api.call<JobWithAttempts>('GET', `/v1/jobs/${id}`);
      for (const { worker_id } of job.attempts) calls.set(worker_id, (calls.get(worker_id) ?? 0) + 1);
    }
  };
  await Promise.all(Array.from({ length: readsAtOnce }, read));
  return calls;
}
