/**
 * Sends one call as a job and follows it to its first result. The job must not go out later, when the user has left: it is
 * cancelled as soon as it has to wait for a person or for a repeat, and it expires by itself if the tab is closed.
 */

import { systemClock } from '../../../system/clock.ts';
import { SluiceError } from '../../library/errors.ts';
import type { BatchAnswer, CredentialsState, Explanation, Job } from '../../library/generated/api-types.ts';
import { ignoreNotFound } from '../../library/not-found.ts';
import { call, clockAheadMs } from '../api.ts';
import { accountsOf, pathOf, upstreams } from './definitions.ts';
import { InvalidInput } from './form.tsx';

export interface TestResult {
  readonly job: Job;
  /** What kept the job waiting the longest, if it was cancelled. */
  readonly wait?: string | undefined;
  readonly advice?: string | undefined;
  /** The credentials go into the body, and the call has none. */
  readonly lacksKey: boolean;
}

interface TestRequest {
  readonly body?: unknown;
  readonly partition_key?: string;
}

interface TestOptions {
  /** Ends a stop that an earlier test call has caused. */
  readonly resumes: boolean;
  /** Cancels the call if it has not started. */
  readonly signal: AbortSignal;
}

const longestWaitMs = 10_000;
/** Later than the longest wait, so that the page can still ask what the job waits for. */
const expiresAfterMs = 15_000;
const everyMs = 200;
/** The call passes the waiting jobs of its lane. */
const topPriority = 32_767;
const needsPerson = ['stopped', 'upstream_paused', 'queue_paused'];

/** Throws InvalidInput if the service rejects the item. */
export async function sendTestCall(upstream: string, request: TestRequest, options: TestOptions): Promise<TestResult> {
  const path = `/v1/jobs/${await submit(upstream, request, topPriority)}`;
  const lacksKey = request.body === undefined && (await readCredentials(upstream, request))?.type === 'body';
  const untilMs = systemClock.monotonicMs() + longestWaitMs;
  let mayResume = options.resumes;
  for (;;) {
    const job = await call<Job>('GET', path);
    if (job.ended_at !== null) {
      // The user sees the failure here, so it is no dead letter.
      if (job.state === 'failed') await call('POST', `${path}/dismiss`);
      return { job, lacksKey };
    }
    if (job.state !== 'running') {
      const { waiting_on: waits, advice } = await call<Explanation>('GET', `${path}/explain`);
      const blocks = waits.filter(({ kind }) => needsPerson.includes(kind));
      // After one 401, Sluice may fetch a new token and repeat the call.
      const isAnswered = job.attempts.length > 1 || job.attempts.some(({ status }) => status !== 401);
      const isOver = options.signal.aborted || systemClock.monotonicMs() > untilMs;
      if (mayResume && !isOver && job.attempts.length === 0 && isOnlyStopped(blocks) && (await isUnsent(path))) {
        await call('POST', `${pathOf(upstreams, upstream)}/resume`);
        mayResume = false;
      } else if (isAnswered || isOver || blocks.length > 0) {
        const cancelled = await cancel(path);
        const longest = blocks[0] ?? waits.find(({ until }) => until !== null) ?? waits[0];
        if (cancelled !== undefined) return { job: cancelled, wait: longest?.detail, advice, lacksKey };
      }
    }
    await systemClock.sleep(everyMs);
  }
}

async function submit(upstream: string, request: TestRequest, priority: number): Promise<string> {
  // `randomUUID` is missing on a page without HTTPS.
  const key = `test-${crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36)}`;
  const expiresAt = new Date(systemClock.wallMs() + clockAheadMs.value + expiresAfterMs).toISOString();
  const item = { ...request, upstream, priority, idempotency_key: key, max_attempts: 1, expires_at: expiresAt };
  const { items } = await call<BatchAnswer>('POST', '/v1/batches', {
    body: { name: 'Test call', items: [item] },
  });
  const { job_id, errors = [] } = items[0]!;
  if (job_id != null) return job_id;
  if (errors.some(({ code }) => code === 'priority_in_fifo_queue')) return submit(upstream, request, 0);
  throw new InvalidInput(
    ...errors.map(({ pointer, message }) => ({ pointer: pointer?.replace('/items/0', '') ?? '', message })),
  );
}

/** An account without credentials, and a partition key without an account, get the credentials of the upstream. */
async function readCredentials(
  upstream: string,
  { partition_key: key }: TestRequest,
): Promise<CredentialsState | undefined> {
  const read = async (path: string) =>
    (await call<{ credentials: CredentialsState | null }>('GET', path).catch(ignoreNotFound))?.credentials ?? undefined;
  return (key && (await read(pathOf(accountsOf(upstream), key)))) || read(pathOf(upstreams, upstream));
}

function isOnlyStopped(blocks: Explanation['waiting_on']): boolean {
  return blocks.length > 0 && blocks.every(({ kind }) => kind === 'stopped');
}

/** The job itself may have stopped the lane since it was read. */
async function isUnsent(path: string): Promise<boolean> {
  return (await call<Job>('GET', path)).attempts.length === 0;
}

/** undefined: the job has started or ended in the meantime. */
async function cancel(path: string): Promise<Job | undefined> {
  try {
    return await call<Job>('POST', `${path}/cancel`);
  } catch (error) {
    if (error instanceof SluiceError && error.status === 409) return undefined;
    throw error;
  }
}
