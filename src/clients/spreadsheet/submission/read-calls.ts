/** The reads of a plan that depend on the release of the service. None stores anything. */
import { type JobSummary, type ListedCall, type Receipt, SluiceError } from '../../library/index.ts';
import { patiently } from '../../library/patience.ts';
import { unlessEarlierRelease, unlessGone } from '../expected-errors.ts';
import { rowKeyPrefix, withKey } from './item-keys.ts';
import { inLookups, receiptsOf } from './receipts.ts';
import type { Submission } from './submission.ts';

export interface CallReader {
  readonly filter: {
    readonly path_prefix: string;
    readonly method?: 'GET' | 'POST' | 'DELETE';
    readonly batch_name?: string;
  };
  /** Whether `take` would read the body. */
  needsBody(call: ListedCall): boolean;
  take(call: ListedCall): void;
  /** From when calls that are not from rows matter, after those from rows were taken. undefined: they do not. */
  othersSinceMs(): number | undefined;
}

/** Passes the calls of the upstream and account to `take`. Returns false if the service is of an earlier release. */
export async function readCalls(submission: Submission, reader: CallReader): Promise<boolean> {
  const { client, defaults, signal } = submission;
  const account = defaults.partition_key ? { partition_key: defaults.partition_key } : {};
  const filter = { ...reader.filter, ...account, upstream: defaults.upstream!, key_prefix: rowKeyPrefix };
  try {
    for await (const call of client.listCalls(filter, { signal })) {
      // The list lacks the body of a PUT.
      if (call.method === 'PUT' && reader.needsBody(call)) call.body_json = await bodyOf(submission, call);
      reader.take(call);
    }
  } catch (error) {
    unlessEarlierRelease(error);
    await readJobs(submission, reader);
    return false;
  }
  const sinceMs = reader.othersSinceMs();
  if (sinceMs === undefined) return true;
  const others = { ...filter, others_since: new Date(sinceMs).toISOString() };
  for await (const call of client.listCalls(others, { signal })) reader.take(call);
  return true;
}

/** The same calls from the list of all jobs of the upstream, with one more request for each body. */
async function readJobs(submission: Submission, { filter, needsBody, take }: CallReader) {
  const { client, defaults, signal } = submission;
  const names = new Map<string, string | null | undefined>();
  const isWanted = (job: JobSummary) =>
    job.partition_key === (defaults.partition_key || null) &&
    job.path.startsWith(filter.path_prefix) &&
    (filter.method === undefined || (job.method === filter.method && job.idempotency_key.startsWith(rowKeyPrefix)));
  for await (const page of inLookups(client.listJobs({ upstream: defaults.upstream! }, { signal }))) {
    const jobs = page.filter(isWanted);
    const keys = jobs.map((job) => job.idempotency_key);
    const receipts = await receiptsOf(client, keys, signal);
    for (const [at, job] of jobs.entries()) {
      const call = callOf(job, receipts[at]?.job_id === job.job_id ? receipts[at] : undefined);
      if (needsBody(call)) {
        if (!names.has(job.batch_id)) names.set(job.batch_id, (await client.getBatch(job.batch_id, { signal })).name);
        const name = names.get(job.batch_id);
        call.in_named_batch = name == null || (filter.batch_name ?? name) === name;
        call.body_json = await bodyOf(submission, call);
      }
      take(call);
    }
  }
}

async function bodyOf({ client, signal }: Submission, { job_id }: ListedCall): Promise<string | null> {
  return JSON.stringify((await client.getJob(job_id, { signal }).catch(unlessGone))?.body) ?? null;
}

function callOf(job: JobSummary, receipt: Receipt | undefined): ListedCall {
  const { state, reason, created_at } = job;
  const wasSent = receipt === undefined ? job.attempts_used > 0 : receipt.first_sent_at !== null;
  const hasEndedByCall = (state === 'succeeded' || state === 'failed') && job.evidence !== 'receipt';
  return {
    ...job,
    key_state: receipt === undefined ? 'forgotten' : 'kept',
    in_named_batch: true,
    body_json: null,
    has_headers: true,
    attempts: receipt?.attempts ?? job.attempts_used,
    outcome_unknown: wasSent && state !== 'succeeded' && reason !== 'rejected_by_upstream',
    dismissed: job.dismissed_at != null,
    replaced: job.replaced_by != null,
    started_at: created_at,
    called_at: hasEndedByCall ? job.ended_at : created_at,
  };
}

/** Characters in one dry run. A JSON batch has at most 16 MiB. */
const maxCharacters = 1_000_000;

/**
 * A key has only the cells of the headers, but the service compares whole requests, and shows no header. So only a dry run tells
 * which calls were made with another `--header`. Returns their positions in `known`.
 */
export async function withOtherHeaders(
  { client, defaults, signal }: Submission,
  known: ReadonlyArray<{ readonly text: string; readonly key: string }>,
): Promise<number[]> {
  const found: number[] = [];
  const start = JSON.stringify({ defaults: { upstream: defaults.upstream } }).slice(0, -1);
  for (let from = 0; from < known.length; ) {
    const items: string[] = [];
    for (let characters = 0; from + items.length < known.length; ) {
      const { text, key } = known[from + items.length]!;
      characters += text.length;
      if (items.length > 0 && characters > maxCharacters) break;
      items.push(withKey(text, key));
    }
    const batch = `${start},"items":[${items.join(',')}]}`;
    const verdicts = await patiently(() => client.dryRun(batch, { signal }), { signal }).catch((error: unknown) => {
      // The submission reports what the service refuses.
      if (error instanceof SluiceError && error.status < 500) return undefined;
      throw error;
    });
    for (const { index, verdict } of verdicts?.items ?? []) if (verdict === 'conflict') found.push(from + index);
    from += items.length;
  }
  return found;
}
