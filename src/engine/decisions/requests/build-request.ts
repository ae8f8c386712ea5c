/**
 * Builds the HTTP request of a job, or of a bulk call for several jobs. It encodes the body, and adds Sluice's own
 * headers, such as the idempotency key and `Sluice-Job-Id`.
 *
 * The second builder is for a live call. That request keeps the caller's bytes, and gets none of these headers. Both
 * builders end in `finishRequest`, which applies the credentials.
 */

import { defaultTenant } from '../../../system/access.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { isCallback } from '../../model/jobs/callback.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { NotSent } from '../credentials/fill-secrets.ts';
import { declareHeaders, preparedOf } from './declare-headers.ts';
import { finishRequest, type RequestSources } from './finish-request.ts';
import { refuseOtherOrganisation } from './other-organisation.ts';
import { derivedPrefix, headerKeyOf, outboundKey, outboundKeyOf } from './outbound-key.ts';
import type { OutboundRequest } from './outbound-request.ts';
import { BodyError } from './request-body/body-error.ts';
import { encodeBody, isForm } from './request-body/encode-body.ts';

/**
 * Builds the request of one attempt. The service's headers override the account's, the upstream's and the item's.
 * If a secret is not set or credentials do not open, the result is `NotSent`, so no call leaves without its credentials.
 *
 * @param traceparent W3C Trace Context value, for an item without its own
 */
export function buildOutboundRequest(
  job: ClaimedJob,
  upstream: Upstream,
  sources: RequestSources,
  traceparent: string,
): OutboundRequest | NotSent {
  const headers: Record<string, string> = { traceparent };
  const declared = declareHeaders(headers, job, upstream, sources);
  if ('kind' in declared) return declared;
  // A callback is JSON, even if its upstream takes forms.
  const type = isCallback(job) && isForm(headers['content-type']) ? undefined : headers['content-type'];
  const encoded = job.body === null ? null : encodeBody(job.body, job, type);
  // The body was checked when the job was submitted. So this error means that the upstream's content type has changed
  // since.
  if (encoded instanceof BodyError)
    return { kind: 'not_sent', code: 'invalid_body', error: `the body ${encoded.message}` };
  if (encoded !== null) headers['content-type'] = encoded.contentType;
  const { keyHeader } = preparedOf(upstream);
  if (keyHeader !== null) headers[keyHeader] = headerKeyOf(job, upstream);
  headers['sluice-job-id'] = job.jobId;
  headers['sluice-attempt'] = String(job.calls + 1);
  if (job.payloadVersion !== null) headers['sluice-payload-version'] = job.payloadVersion;
  const { method, path, timeoutMs } = job;
  return finishRequest(job, upstream, sources, {
    method,
    path,
    headers,
    body: encoded?.body ?? null,
    declared,
    timeoutMs: timeoutMs ?? upstream.timeout_ms,
    key: outboundKeyOf,
    isCallback: isCallback(job),
  });
}

export interface LiveRequest {
  /** Any method except CONNECT and TRACE. */
  readonly method: string;
  /** With its query. It is checked, and is appended to `base_url`. The part before the query may be empty. */
  readonly path: string;
  /** Names in lower case. Without the headers of the connection, the caller's key, cookies and `Sluice-*`. */
  readonly headers: Readonly<Record<string, string>>;
  /** null: the request has none. */
  readonly body: Buffer | null;
}

/** Builds the request of a live call. It gets no idempotency key or other header of Sluice's own. */
export function buildLiveRequest(
  { method, path, headers: given, body }: LiveRequest,
  job: ClaimedJob,
  upstream: Upstream,
  sources: RequestSources,
): OutboundRequest | NotSent {
  const own = withScopedKey(given, job.tenant, upstream);
  const headers: Record<string, string> = {};
  const declared = declareHeaders(
    headers,
    { ...job, headers: own },
    upstream,
    { ...sources, showsUserName: true },
    own,
  );
  if ('kind' in declared) return declared;
  const { timeout_ms: timeoutMs } = upstream;
  const key = () =>
    own[preparedOf(upstream).keyHeader ?? ''] || own['idempotency-key'] || `${derivedPrefix}${job.jobId}`;
  const draft = { method, path, headers, body, declared, timeoutMs, key, isLive: true };
  const request = finishRequest(job, upstream, sources, draft);
  if ('kind' in request) return request;
  return refuseOtherOrganisation(own, request.headers, request.secrets) ?? request;
}

/**
 * Two tenants could send the same idempotency key to one API. So the caller's key is replaced by a hash of tenant and
 * key, as for a job (`outbound-key.ts`). This includes `Idempotency-Key`, because an API may honour it although the
 * upstream does not say so.
 */
function withScopedKey(headers: LiveRequest['headers'], tenant: string, upstream: Upstream): LiveRequest['headers'] {
  const scoped = { ...headers };
  for (const [name, key] of Object.entries(headers)) {
    const isKey = key !== '' && (name === 'idempotency-key' || name === preparedOf(upstream).keyHeader);
    if (isKey && (tenant !== defaultTenant || key.startsWith(derivedPrefix))) {
      scoped[name] = outboundKey({ tenant, key, keySource: 'given' });
    }
  }
  return scoped;
}
