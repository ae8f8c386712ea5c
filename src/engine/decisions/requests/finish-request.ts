/**
 * The last step in building any request to an upstream. `finishRequest` takes a `Draft` with the method, path, headers
 * and body. It joins the path to `base_url`, fills in each `${SECRET}` of the URL and of the TLS settings, and adds the
 * credentials, such as a bearer token or an AWS signature. If a secret is missing, it returns `NotSent` instead.
 *
 * Invariant: credentials are applied when the URL, the headers and the bytes are final, and for each call anew. So a
 * signature covers what is sent, and never ages in the queue.
 */

import type { Clock } from '../../../system/clock.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { RunSettings } from '../../model/definitions/run-settings.ts';
import { callbackSecretName } from '../../model/jobs/callback.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import { missingSecretCode } from '../../model/jobs/outcome.ts';
import type { SecretSources } from '../credentials/call-credentials.ts';
import type { FinalCall, Proof } from '../credentials/credential-type.ts';
import { expandSecrets, forHeader, type NotSent, type ReadSecret } from '../credentials/fill-secrets.ts';
import { fillPathSecrets } from '../credentials/path-secrets.ts';
import { querySecretForms, withQuerySecrets } from '../credentials/query-secrets.ts';
import { signWebhook } from '../credentials/types/standard-webhooks.ts';
import { keptBytesOf, ruleBytesOf } from '../outcome/answers/answer-body.ts';
import { readsBody } from '../outcome/rules.ts';
import type { Declared } from './declare-headers.ts';
import { withoutDot } from './outbound-key.ts';
import type { OutboundRequest } from './outbound-request.ts';
import { targetUrl } from './target-url.ts';

/**
 * The response to a bulk call (`job.pack`) is read whole, because it has the result of each job. 100 large embeddings
 * have 7 MB.
 */
const packResponseBytes = 33_554_432;

export interface RequestSources extends SecretSources {
  readonly clock: Pick<Clock, 'wallMs'>;
  /** The environment variables that definitions may use as secrets, from SLUICE_SECRETS. Default: none. */
  readonly secretNames?: ReadonlySet<string> | undefined;
}

export interface Draft extends Pick<OutboundRequest, 'method' | 'headers' | 'body' | 'timeoutMs'> {
  readonly path: string;
  /** From the upstream and the account: the `credentials` to apply, and the `secrets` to redact in the response. */
  readonly declared: Declared;
  /** The id of the call, for a signature that includes one. */
  key(job: ClaimedJob): string;
  /** The request tells the user's own server about a batch, and is signed as a webhook. */
  readonly isCallback?: boolean;
  /** The caller gets the response, so its request gets no `accept` header that it has not sent. */
  readonly isLive?: boolean;
}

export function finishRequest(
  job: ClaimedJob,
  upstream: Upstream & RunSettings,
  sources: RequestSources,
  draft: Draft,
): OutboundRequest | NotSent {
  const { method, path, headers, body, timeoutMs, declared } = draft;
  const tls = upstream.tls && expandTls(upstream.tls, sources.readSecret);
  if (tls !== null && 'kind' in tls) return tls;
  const { querySecrets } = upstream;
  const { secrets } = declared;
  const target = querySecrets === undefined ? path : withQuerySecrets(path, querySecrets);
  const baseUrl = job.account?.baseUrl ?? withPathSecrets(upstream, sources, secrets);
  if (typeof baseUrl === 'object') return baseUrl;
  const url = targetUrl(upstream, baseUrl, target);
  // A missing header should mean the same (RFC 9110, 12.5.1). But Rails takes it for HTML, and an action that responds only
  // in JSON then answers 406 after it has done its work.
  const hasDefaultAccept = headers.accept === undefined && !draft.isLive;
  const request: OutboundRequest = {
    tls,
    proxy: upstream.proxy,
    method,
    headers: hasDefaultAccept ? { ...headers, accept: '*/*' } : headers,
    hasDefaultAccept,
    body,
    secrets: querySecrets === undefined ? secrets : [...secrets, ...querySecretForms(querySecrets)],
    timeoutMs,
    url,
    idleTimeoutMs: upstream.idle_timeout_ms,
    connectTimeoutMs: upstream.connect_timeout_ms,
    keepBytes: job.pack ? packResponseBytes : keptBytesOf(upstream),
    // More of the response is read than is kept if a rule looks at its body, or if it states the cost (`settleFrom`).
    ruleBytes: job.settleFrom !== null || upstream.rules.some(readsBody) ? ruleBytesOf(upstream) : 0,
    allowPrivateAddresses: upstream.allow_private_addresses,
  };
  return declared.credentials === undefined && !draft.isCallback ? request : withAuth(request, draft, job, sources);
}

/**
 * `base_url` with each `${NAME}` in its path filled in. Adds the values to `secrets`. undefined: it stays as written.
 */
function withPathSecrets(
  { base_url }: Upstream,
  { readSecret, secretNames }: RequestSources,
  secrets: string[],
): string | NotSent | undefined {
  if (secretNames === undefined || !base_url.includes('${')) return undefined;
  return fillPathSecrets(base_url, readSecret, secretNames, secrets);
}

/** Applies the credentials. They return a `Proof`: the headers, the URL or the body to set, and more secrets to redact. */
function withAuth(
  request: OutboundRequest,
  { declared: { credentials, isReplaced }, key, isCallback }: Draft,
  job: ClaimedJob,
  { readSecret, clock }: RequestSources,
): OutboundRequest | NotSent {
  const { method, url, headers, body } = request;
  const call: FinalCall = { method, url, headers, body, id: () => withoutDot(key(job)), nowMs: () => clock.wallMs() };
  const proof = credentials?.apply(call) ?? { secrets: [] };
  if ('kind' in proof) return proof;
  // `isReplaced`: the account has its own header of that name, which is sent instead. The secrets are still redacted.
  const proven = withProof(request, isReplaced ? { secrets: proof.secrets } : proof);
  if (!isCallback) return proven;
  // Only for a callback: add its signature.
  const secret = forHeader(readSecret)(callbackSecretName);
  const signed = { ...call, body: proven.body, id: () => job.idempotencyKey };
  if (secret !== undefined) return withProof(proven, signWebhook([secret], signed));
  const error = `the environment variable ${callbackSecretName} is not set in this process (${missingSecretCode})`;
  return { kind: 'not_sent', code: missingSecretCode, error };
}

function withProof(request: OutboundRequest, proof: Proof): OutboundRequest {
  const headers = { ...request.headers };
  for (const [name, value] of Object.entries(proof.headers ?? {})) {
    if (value === null) delete headers[name];
    else headers[name] = value;
  }
  const filled = proof.body === undefined ? request : ({ ...request, body: proof.body, hasFields: true } as const);
  return { ...filled, headers, url: proof.url ?? request.url, secrets: [...request.secrets, ...proof.secrets] };
}

export function expandTls(
  tls: NonNullable<Upstream['tls']>,
  readSecret: ReadSecret,
): NonNullable<Upstream['tls']> | NotSent {
  const texts: Record<string, string> = {};
  for (const [name, template] of Object.entries(tls)) {
    const text = expandSecrets(template ?? '', readSecret, []);
    if (typeof text !== 'string') return text;
    texts[name] = text;
  }
  return texts;
}
