/**
 * Builds a GET that Sluice sends in place of a job's own call. There are three kinds:
 *
 * - A lookup, such as `/orders?reference=A-17`, searches for the record of a call whose response was lost.
 * - A poll, such as `/tasks/7`, asks whether work that the API has accepted is done.
 * - A probe, such as `/health`, tests whether an API that was down is back.
 *
 * The GET has the job's address, credentials and headers, apart from headers such as `Content-Type` that describe the
 * job's own call. It obeys the same rate limits and pauses as that call.
 */
import { randomUUID } from 'node:crypto';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { NotSent } from '../credentials/fill-secrets.ts';
import { ruleBytesOf } from '../outcome/answers/answer-body.ts';
import { declareHeaders } from './declare-headers.ts';
import { finishRequest, type RequestSources } from './finish-request.ts';
import { derivedPrefix } from './outbound-key.ts';
import type { OutboundRequest } from './outbound-request.ts';

export interface Question {
  readonly path: string;
  /** So much of the response is read, whatever the upstream stores. */
  readonly keepBytes?: number;
}

/** These describe the body or a condition of the job's own call, or would turn the GET into that call. */
const headerOfCall = /^(content-|if-|(repr-)?digest$|range$|idempotency-key$|x-(http-)?method(-override)?$)/;

export function buildQuestion(
  { path, keepBytes }: Question,
  job: ClaimedJob,
  upstream: Upstream,
  sources: RequestSources,
  traceparent: string,
): OutboundRequest | NotSent {
  const headers: Record<string, string> = { traceparent, ...(job.step !== 'probe' && { 'sluice-job-id': job.jobId }) };
  const declared = declareHeaders(headers, job, upstream, sources);
  if ('kind' in declared) return declared;
  for (const name of Object.keys(headers)) if (headerOfCall.test(name)) delete headers[name];
  const call = { method: 'GET', path, headers, body: null, declared, timeoutMs: upstream.timeout_ms } as const;
  // A signed GET gets a random id. With the job's key as its id, a receiver could drop the job's own call as a repeat
  // of this GET.
  const request = finishRequest(job, upstream, sources, { ...call, key: () => `${derivedPrefix}${randomUUID()}` });
  if ('kind' in request) return request;
  return { ...request, ruleBytes: ruleBytesOf(upstream), keepBytes: keepBytes ?? request.keepBytes };
}

export function invalidPath(error: string): NotSent {
  return { kind: 'not_sent', code: 'invalid_path', error };
}
