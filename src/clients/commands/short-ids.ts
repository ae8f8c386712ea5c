/**
 * The dashboard shows the last eight characters of an id, as in `#60a79900`, and commands accept that form. Any other text, and a
 * short id without a match, is returned unchanged, so that the service refuses it as usual.
 */

import { systemClock } from '../../system/clock.ts';
import { printProgress } from '../../system/terminal.ts';
import type { JobSummary, SluiceClient } from '../library/index.ts';
import { ignoreNotFound } from '../library/not-found.ts';
import { UsageError } from './run-client-command.ts';

const silentMs = 2_000;
const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

export function fullBatchId(client: SluiceClient, given: string, signal: AbortSignal): Promise<string> {
  return fullId(given, 'batch_id', (search) => client.listBatches({ search, signal }));
}

/** Finds the newest job with this key, or the job with this id. A key can be the id of another job, and then it refuses. */
export async function findJob(client: SluiceClient, given: string, signal: AbortSignal): Promise<string> {
  for await (const { job_id: byKey, created_at } of client.listJobs({ idempotency_key: given }, { signal })) {
    const byId = await fullId(given, 'job_id', (shortId) => findJustBefore(client, shortId, created_at, signal));
    if (byKey === byId || !(await isJobId(client, byId, signal))) return byKey;
    const otherForm = byId === given ? byId.slice(-8) : byId;
    throw new UsageError([
      `${given} is the id of one job and the key of another; give one of these instead:`,
      `${otherForm} for the job with this id`,
      `${byKey} for the job with this key`,
    ]);
  }
  return fullJobId(client, given, signal);
}

/** A short id has no index, so this reads one page. A key can only have been copied from the id of an earlier job. */
async function* findJustBefore(
  client: SluiceClient,
  shortId: string,
  createdAt: string,
  signal: AbortSignal,
): AsyncGenerator<JobSummary> {
  const query = { short_id: shortId, until: new Date(Date.parse(createdAt) + 1).toISOString() };
  yield* (await client.call<{ items: JobSummary[] }>('GET', '/v1/jobs', { query, signal })).items;
}

async function isJobId(client: SluiceClient, text: string, signal: AbortSignal): Promise<boolean> {
  return uuid.test(text) && (await client.getJob(text, { signal }).catch(ignoreNotFound)) !== undefined;
}

export function fullJobId(client: SluiceClient, given: string, signal: AbortSignal): Promise<string> {
  return fullId(given, 'job_id', (short_id) => client.listJobs({ short_id }, { signal }));
}

async function fullId<Field extends string>(
  given: string,
  field: Field,
  search: (shortId: string) => AsyncIterable<Record<NoInfer<Field>, string>>,
): Promise<string> {
  const shortId = /^#?([0-9a-f]{8})$/.exec(given.toLowerCase())?.[1];
  if (shortId === undefined) return given;
  const ids: string[] = [];
  const ended = new AbortController();
  void systemClock.sleep(silentMs, ended.signal).then(() => {
    if (!ended.signal.aborted) printProgress(`sluice: searching the history for ${shortId}; the full id is quicker`);
  });
  try {
    // The search for batches also matches their names.
    for await (const found of search(shortId)) if (found[field].endsWith(shortId)) ids.push(found[field]);
  } finally {
    ended.abort();
  }
  if (ids.length > 1) throw new UsageError([`several ids end with ${shortId}; give one of them:`, ...ids]);
  return ids[0] ?? given;
}
