/**
 * A question is a GET of Sluice's own that takes the place of a job's call: the probe of a path, a poll, or the search for the job's
 * record. It passes the same gates and windows, and has the job's address and credentials. Each kind names only its path, and
 * what its response means.
 */
import { randomUUID } from 'node:crypto';
import { hasParentSegment } from '../../../system/request/path-segments.ts';
import { splitQuery } from '../../../system/request/request-rules.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { NotSent } from '../credentials/fill-secrets.ts';
import { maxParsedBytes } from '../outcome/answer-json.ts';
import { findLookup } from '../outcome/lookup.ts';
import { decidePathProbe } from '../outcome/path-probe.ts';
import { decideReconciliation } from '../outcome/reconcile.ts';
import { asksFirst, type decideSettlement } from '../outcome/settle.ts';
import { declareHeaders } from './declare-headers.ts';
import { finishRequest, type RequestSources } from './finish-request.ts';
import { derivedPrefix, keyPlaceholder, outboundKeyOf } from './outbound-key.ts';
import type { OutboundRequest } from './outbound-request.ts';
import { findSentKey } from './sent-key.ts';

export interface Question {
  readonly path: string | NotSent;
  readonly decide: typeof decideSettlement;
  /** So much of the response is read, whatever the upstream stores. */
  readonly keepBytes?: number;
}

/** For a job that makes no poll. null: it makes its own call. */
export function questionOf(job: ClaimedJob, upstream: Upstream, sources: RequestSources): Question | null {
  if (job.probesPath) {
    const path = upstream.outage?.probe_path ?? invalidPath('the upstream has no probe_path any more');
    return { path, decide: decidePathProbe };
  }
  if (job.pack || !asksFirst(job, upstream)) return null;
  const lookup = findLookup(job, upstream);
  if (lookup !== null) {
    const path = hasDotSegment(lookup.path) ? invalidPath('the lookup would lead to another path') : lookup.path;
    return { path, decide: decideReconciliation, keepBytes: maxParsedBytes };
  }
  if (upstream.reconcile === null) return null;
  const sentKey = findSentKey(job, upstream, sources);
  // A function, because `$&` in a replacement text has a special meaning.
  const path = upstream.reconcile.path.replaceAll(keyPlaceholder, () =>
    encodeURIComponent(sentKey ?? outboundKeyOf(job)),
  );
  const error = `the key ${job.idempotencyKey} as a part of the path of reconcile would lead to another path; put {key} into its query`;
  return {
    path: hasDotSegment(path) ? invalidPath(error) : path,
    decide: (...call) => decideReconciliation(...call, sentKey === null),
  };
}

/** These describe the body or a condition of the job's own call, or would turn the GET into that call. */
const headerOfCall = /^(content-|if-|(repr-)?digest$|range$|idempotency-key$|x-(http-)?method(-override)?$)/;

export function buildQuestion(
  { path, keepBytes }: Omit<Question, 'decide'>,
  job: ClaimedJob,
  upstream: Upstream,
  sources: RequestSources,
  traceparent: string,
): OutboundRequest | NotSent {
  if (typeof path !== 'string') return path;
  const headers: Record<string, string> = { traceparent, ...(!job.probesPath && { 'sluice-job-id': job.jobId }) };
  const declared = declareHeaders(headers, job, upstream, sources);
  if ('kind' in declared) return declared;
  for (const name of Object.keys(headers)) if (headerOfCall.test(name)) delete headers[name];
  const call = { method: 'GET', path, headers, body: null, declared, timeoutMs: upstream.timeout_ms } as const;
  // Under the job's key, a receiver could take the job's own call for a repeat of this one.
  const request = finishRequest(job, upstream, sources, { ...call, key: () => `${derivedPrefix}${randomUUID()}` });
  return 'kind' in request ? request : { ...request, parsesBody: true, keepBytes: keepBytes ?? request.keepBytes };
}

/** URL parsers also remove a single dot between slashes. */
function hasDotSegment(path: string): boolean {
  const [pathname] = splitQuery(path);
  return hasParentSegment(pathname) || /\/(?:\.|%2e)(?:\/|$)/i.test(pathname);
}

function invalidPath(error: string): NotSent {
  return { kind: 'not_sent', code: 'invalid_path', error };
}
