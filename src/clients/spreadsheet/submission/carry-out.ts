/**
 * Makes the requests to the service that `--retry`, `--retry-held` and `--held-done` ask for, after the rows of a file
 * were submitted. Submitting a row again only finds its old job, and does not restart it. So `--retry` then retries the
 * failed jobs of the batch, and `--retry-held` the held ones, whose calls may have taken effect. `--held-done 5`
 * records that the held call of row 5 did take effect.
 */
import { doubtNotes } from '../../library/held-jobs.ts';
import { type SluiceClient, SluiceError } from '../../library/index.ts';

export interface Steps {
  /** The keys of held calls that took effect. */
  readonly doneKeys: string[];
  /** The states of the jobs that are retried, in the whole batch. */
  readonly retried: Set<'failed' | 'expired' | 'cancelled' | 'held'>;
  /**
   * The indexes of single items that are retried if they are held. For example, the service holds an edited row if the
   * call that it replaces is in doubt.
   */
  readonly released: Set<number>;
  /**
   * The failed jobs of the rows that `--retry-held` lists. They are retried even if their calls may have taken effect.
   */
  readonly listedJobs: string[];
}

export function noSteps(): Steps {
  return { doneKeys: [], retried: new Set(), released: new Set(), listedJobs: [] };
}

/** What `--held-done` stores as the outcome of a call. Without the empty body, the row would count as unanswered. */
const evidence = { body: '', note: 'a person has checked that the call took effect' };

const howToSendDoubts = 'If these calls had no effect, --retry together with --retry-held sends them.';

/** Returns what the service has said about jobs in doubt. */
export async function carryOut(
  client: SluiceClient,
  { steps }: { readonly steps: Steps },
  batchId: string,
  signal: AbortSignal,
): Promise<string[]> {
  const notes: string[] = [];
  for (const key of steps.doneKeys) await client.putReceipt(key, evidence, { signal }).catch(unlessMovedOn);
  notes.push(...(await retryListed(client, steps.listedJobs, signal)));
  for (const state of steps.retried) {
    // `--retry` alone skips the failed jobs that are in doubt. With `--retry-held`, they are retried too. They go
    // first, because later jobs would otherwise overtake them.
    const decidesDoubts = state !== 'held' && steps.retried.has('held');
    for (const doubt of decidesDoubts ? [{ in_doubt: true }, { in_doubt: false }] : [{}]) {
      const retried = await client.retryBatch(batchId, { filter: { state, ...doubt }, signal });
      notes.push(...doubtNotes(retried), ...(retried.in_doubt ? [howToSendDoubts] : []));
    }
  }
  if (steps.released.size === 0 || steps.retried.has('held')) return notes;
  for await (const { index, verdict, job_id } of client.batchItems(batchId, { state: 'held' }, { signal })) {
    if (verdict === 'conflict' || !steps.released.has(index)) continue;
    await client.retryJob(job_id!, { signal }).catch(unlessMovedOn);
  }
  return notes;
}

/** The service takes a held pack only as a whole. Returns what it has said about the packs that the list names in part. */
async function retryListed(client: SluiceClient, jobIds: readonly string[], signal: AbortSignal): Promise<string[]> {
  const refusals = new Map<string, string[]>();
  for (const jobId of jobIds) {
    try {
      await client.retryJob(jobId, { signal });
    } catch (error) {
      unlessMovedOn(error);
      if (error.problem.state !== 'held') continue;
      const { pack_id, pack_size } = (await client.getJob(jobId, { signal })).attempts.at(-1) ?? {};
      if (pack_id == null) continue;
      const listed = [...(refusals.get(pack_id) ?? []), `A listed call is not sent, because ${error.problem.detail}`];
      refusals.set(pack_id, listed);
      if (listed.length !== pack_size) continue;
      refusals.delete(pack_id);
      await client.retryJobs({ state: 'held', pack_id }, { signal });
    }
  }
  return [...refusals.values()].map(([first]) => first!);
}

/** The state of the job has changed since the plan. */
function unlessMovedOn(error: unknown): asserts error is SluiceError {
  if (!(error instanceof SluiceError && error.code === 'conflict')) throw error;
}
