/**
 * Reads the response to Sluice's request for an OAuth access token (RFC 6749, 5). A 200 with an `access_token` is a
 * `success`. A 503 or a timeout is `delayed`, and Sluice asks again later. A 400 with `"error": "invalid_client"` is
 * `refused` if it happens twice in a row and no usable token is left. A person must then correct the credentials.
 */
import { parseJson } from '../../../../system/json/json-pointer.ts';
import type { CallResult, UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { longEnough, redactText } from '../../credentials/redact-secrets.ts';
import { rateWords } from '../errors/suspect-forms.ts';
import { firstCharacters } from '../errors/upstream-message.ts';
import { repeatsReset } from '../quotas/rate-headers.ts';
import { parseRetryAfter, waitsInHeaders } from '../retry-after.ts';

/** Times count from before the request. null: the token does not expire, as far as the provider says. */
export interface Lifetime {
  readonly usableForMs: number | null;
  readonly refreshAfterMs: number | null;
}

export interface Failure {
  /** `delayed`: another try may succeed. */
  readonly kind: 'delayed' | 'refused';
  /** An `unconfirmed_refusal` stops the account if the next request is refused too. `denied`: a 403 for it alone. */
  readonly code?: 'unconfirmed_refusal' | 'denied';
  readonly status: number | null;
  /** Without credentials. */
  readonly error: string;
  /** From Retry-After. */
  readonly waitMs?: number;
}

export type TokenResult = (({ readonly kind: 'success'; readonly accessToken: string } & Lifetime) | Failure) & {
  /**
   * A new refresh token. It may have made the old one invalid, so it is returned even if the rest of the response is
   * useless.
   */
  readonly refreshToken?: string;
};

export interface ResponseContext {
  /** A person has consented to the grant, so only a person can renew it. */
  readonly hasConsent: boolean;
  /**
   * False: a refusal counts only as `delayed`. Salesforce and Intuit also answer `invalid_grant` for temporary
   * problems.
   */
  readonly mayRefuse: boolean;
  readonly secrets: readonly string[];
  readonly nowWallMs: number;
  readonly retryAfterCapMs: number;
}

/** Errors that say the grant is dead: the standard's, GitHub's and Slack's. */
const deadGrant = new Set(['invalid_grant', 'bad_refresh_token', 'invalid_refresh_token']);
/**
 * The errors that need a person: those above, and the others of RFC 6749, 5.2. Any other error counts as temporary, even
 * Zoho's `invalid_code` and Microsoft's `interaction_required`, which need new consent.
 */
const refusals = new Set([
  ...deadGrant,
  'invalid_request',
  'invalid_client',
  'unauthorized_client',
  'unsupported_grant_type',
  'invalid_scope',
]);
const longestWords = 300;
const longestLifeSeconds = 365 * 86_400;

export function delayed(error: string, status: number | null = null): Failure {
  return { kind: 'delayed', status, error };
}

export function readTokenResponse(result: CallResult, context: ResponseContext): TokenResult {
  const redact = (text: string) => redactText(text, longEnough(context.secrets));
  if (result.kind === 'permit_expired') return delayed('The token request could not be sent in time');
  if (result.kind !== 'answered') return delayed(`The token request failed: ${redact(result.error)}`);
  const { answer } = result;
  const { status } = answer;
  const fields = fieldsOf(answer);
  const text = (name: string) => (typeof fields[name] === 'string' && fields[name] !== '' ? fields[name] : undefined);
  const [accessToken, refreshToken] = [text('access_token'), text('refresh_token')];
  const isOk = status >= 200 && status <= 299;
  if (isOk && (accessToken !== undefined || !fields.error)) {
    const rotated = refreshToken === undefined ? {} : { refreshToken };
    // The body may have tokens under other names, so the error does not quote the body.
    if (accessToken === undefined || !/^[\x20-\x7e]+$/.test(accessToken)) {
      return { ...delayed(`The token endpoint answered ${status} without a usable access_token`, status), ...rotated };
    }
    return { kind: 'success', accessToken, ...lifetimeOf(fields.expires_in), ...rotated };
  }
  // The request has failed. Quote the provider's words without secrets, and read its Retry-After.
  const code = text('error') ?? '';
  const words = code === '' ? wordsOf(answer, fields) : [code, text('error_description')].filter(Boolean).join(': ');
  const hidden = longEnough([accessToken ?? '', refreshToken ?? '']);
  const message = firstCharacters(redactText(redact(words), hidden), longestWords);
  const said = `${status}${words === '' ? '' : ` (${message})`}`;
  const isResetOnly = status !== 429 && repeatsReset(answer, context.nowWallMs);
  const wait = parseRetryAfter(isResetOnly ? [] : waitsInHeaders(answer.headers), {
    responseDate: answer.headers.date,
    nowMs: context.nowWallMs,
    capMs: context.retryAfterCapMs,
  });
  const waits = wait.kind === 'delay' ? { waitMs: wait.ms } : {};
  // Decide whether the failure is temporary or a refusal.
  if (!refusals.has(code) || status >= 500 || [408, 425, 429].includes(status)) {
    const isNoEndpoint = code === '' && (isRedirect(status) || status === 404 || status === 405);
    const advice = isNoEndpoint ? '. Correct token_url' : '';
    // Gateways repeat the status as `"error": "Forbidden"`, which says nothing about the account. Nor does a wait.
    const isDenied = status === 403 && !/^(?:forbidden)?$/i.test(code) && !rateWords.test(words);
    const failure = { ...delayed(`The token endpoint answered ${said}${advice}`, status), ...waits };
    return isDenied && wait.kind !== 'delay' ? { ...failure, code: 'denied' } : failure;
  }
  if (!context.mayRefuse) {
    const error = `Sluice will ask again, because the token endpoint refused the request with ${said}`;
    return { ...delayed(error, status), code: 'unconfirmed_refusal', ...waits };
  }
  const error =
    deadGrant.has(code) && context.hasConsent
      ? `The account needs new consent: the token endpoint answered ${said}. Give it a new refresh_token`
      : `The token endpoint refused the credentials with ${said}. Correct them`;
  return { kind: 'refused', status, error };
}

function isRedirect(status: number): boolean {
  return status >= 300 && status <= 399;
}

/** Some providers answer with a form. */
function fieldsOf({ body }: UpstreamAnswer): Readonly<Record<string, unknown>> {
  const text = body.toString('utf8').trim();
  if (/^\w+=\S*$/.test(text)) return Object.fromEntries(new URLSearchParams(text));
  const json = parseJson(text);
  return typeof json === 'object' && json !== null ? (json as Record<string, unknown>) : {};
}

/** For a response without the `error` of the standard. Only members that are messages count, because others may be credentials. */
function wordsOf(
  { status }: UpstreamAnswer,
  { error, message, detail, title }: Readonly<Record<string, unknown>>,
): string {
  if (isRedirect(status)) return 'redirects are not followed';
  const nested = (error as { message?: unknown } | null | undefined)?.message;
  return [nested, message, detail, title].find((each): each is string => typeof each === 'string')?.trim() ?? '';
}

/** A call needs time to arrive, and providers round the end down to a second. So the last part of a token's life is not used. */
function lifetimeOf(expiresIn: unknown): Lifetime {
  const seconds = typeof expiresIn === 'number' || typeof expiresIn === 'string' ? Number(expiresIn) : Number.NaN;
  if (!(seconds > 0)) return { usableForMs: null, refreshAfterMs: null };
  const lifeMs = Math.min(seconds, longestLifeSeconds) * 1000;
  const usableForMs = lifeMs - Math.min(lifeMs / 2, 1_000 + lifeMs / 10, 30_000);
  return { usableForMs, refreshAfterMs: usableForMs - Math.min(usableForMs / 4, 300_000) };
}
