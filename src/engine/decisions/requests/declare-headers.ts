/**
 * Merges the headers of one call from three sources: the item, its upstream, and its account. The later source wins. If
 * an item has `X-Region: us` and its upstream `X-Region: eu`, the call has `eu`. If the job's account has
 * `X-Region: ch`, the call has `ch`. A secret, as in `X-Api-Key: ${CRM_KEY}`, is filled in from the environment.
 *
 * The result has the values to redact in the response. It also has the decrypted credentials, which `finishRequest`
 * applies last, because a signature must cover the final request.
 *
 * Invariants:
 * - An item cannot replace a header or the credentials of its upstream or account.
 * - A live call can replace only an upstream's header without a secret.
 */

import { hasCredential, isWord } from '../../../system/request/credential-header.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import { type CallCredentials, type CredentialOptions, openForCall } from '../credentials/call-credentials.ts';
import {
  expandSecrets,
  forHeader,
  type Listed,
  listedFor,
  type NotSent,
  secretsIn,
} from '../credentials/fill-secrets.ts';
import { valueForms } from '../credentials/secret-forms.ts';
import { userAgent } from './user-agent.ts';

export interface Declared {
  /** Values to redact in the response. */
  readonly secrets: string[];
  readonly credentials: CallCredentials | undefined;
  /**
   * The account has its own header of the same name as the upstream's credentials, such as Authorization. That header
   * is sent instead, but the credentials are still redacted.
   */
  readonly isReplaced: boolean;
}

/**
 * Writes into `headers`: first the user agent, then the item's headers, the upstream's, and the account's.
 * @param ofLiveCall the caller's headers. They win over an upstream's header without a secret, but never over an
 *   account's header, which may select the account at the API
 */
export function declareHeaders(
  headers: Record<string, string>,
  job: ClaimedJob,
  upstream: Upstream,
  sources: CredentialOptions,
  ofLiveCall?: Readonly<Record<string, string>>,
): Declared | NotSent {
  // `holder` has the credentials: it is the account, or else the upstream's own row.
  const { account, holder } = job;
  headers['user-agent'] = userAgent;
  Object.assign(headers, job.headers);
  const secrets: string[] = [];
  const credentials =
    holder && openForCall(holder, job.upstream, sources, secrets, listedFor(holder.partitionKey, upstream));
  if (credentials !== undefined && 'kind' in credentials) return credentials;
  const ofAccount = account?.headers && new Map(inLowerCase(account.headers));
  const isReplaced = holder !== account && credentials?.headers.some((name) => ofAccount?.has(name)) === true;
  const { declared, literalSecrets } = preparedOf(upstream);
  secrets.push(...literalSecrets);
  if (ofAccount) secrets.push(...literalSecretsIn([...ofAccount], upstream.account_secrets));
  for (const [name, template] of ofAccount === undefined ? declared : new Map([...declared, ...ofAccount])) {
    // The credentials will overwrite this header, so its own secret need not be set.
    if (credentials?.headers.includes(name) && !isReplaced) continue;
    if (ofLiveCall?.[name] !== undefined && !ofAccount?.has(name) && secretsIn(template).length === 0) continue;
    const listed = ofAccount?.has(name) ? upstream.account_secrets : null;
    const expanded = expandSecrets(template, forHeader(sources.readSecret), secrets, listed);
    if (typeof expanded !== 'string') return expanded;
    headers[name] = expanded;
  }
  // Without this header, a server may choose any coding (RFC 9110, 12.5.3).
  headers['accept-encoding'] = 'identity';
  return { secrets, credentials, isReplaced };
}

function inLowerCase(headers: Readonly<Record<string, string>>): [name: string, template: string][] {
  return Object.entries(headers).map(([name, template]) => [name.toLowerCase(), template]);
}

/** The credentials that stand in these headers as plain text instead of as `${NAME}`, and their parts. */
function literalSecretsIn(headers: Prepared['declared'], listed: Listed): string[] {
  return headers
    .filter(([name]) => hasCredential(name))
    .flatMap(([, template]) => valueForms(template).filter((form, at) => at === 0 || !isWord(form)))
    .filter((form) => secretsIn(form, listed).length === 0);
}

/** The parts that are the same for all calls of an upstream, and so are computed once. */
interface Prepared {
  /** Its headers, names in lower case. */
  readonly declared: readonly (readonly [name: string, template: string])[];
  /** Values to redact in each response. */
  readonly literalSecrets: readonly string[];
  /** Name of its idempotency header, in lower case. */
  readonly keyHeader: string | null;
}

/** Built once for each version of a definition. */
const preparedOnes = new WeakMap<Upstream, Prepared>();

export function preparedOf(upstream: Upstream): Prepared {
  return preparedOnes.getOrInsertComputed(upstream, () => {
    const declared = inLowerCase(upstream.headers);
    return {
      declared,
      literalSecrets: [...new Set(literalSecretsIn(declared, null))],
      keyHeader: upstream.idempotency_header?.toLowerCase() ?? null,
    };
  });
}
