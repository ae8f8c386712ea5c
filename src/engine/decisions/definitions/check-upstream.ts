/**
 * Checks the URL, headers, certificates and secrets of an upstream. Takes only the fields that passed the schema, so that one wrong
 * field does not hide the others. A message never repeats the value of a header or of `tls`.
 */

import type { Issue } from '../../../system/errors.ts';
import { jsonPointer } from '../../../system/json/schema-issues.ts';
import { didYouMean } from '../../../system/near-name.ts';
import { headerIssue, isConnectionHeader, secretPattern } from '../../../system/request/request-rules.ts';
import { everyName } from '../../model/definitions/access-fields.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type Listed, secretsIn } from '../credentials/fill-secrets.ts';
import { checkPath } from '../requests/check-item.ts';
import { isPublicAddress } from '../requests/ip-address.ts';
import { pemIssues, type Tls } from './pem-issues.ts';

export interface CheckOptions {
  /** Environment variables that headers and `tls` may use as `${NAME}`. */
  readonly secrets: ReadonlySet<string>;
  /** If provided, an unset variable is an error too. */
  readonly readSecret?: ((name: string) => string | undefined) | undefined;
  /** For an account: `account_secrets` of its upstream. Any other `${…}` is plain text. */
  readonly listed?: Listed;
}

/** The JSON pointer of each error is relative to the definition. */
export function upstreamIssues(upstream: Partial<Upstream>, options: CheckOptions): Issue[] {
  const { base_url, allow_private_addresses = false, idempotency_header = null, headers = {} } = upstream;
  const userAdvice = `use a \${NAME} in the header "authorization" instead`;
  const issues = [
    ...(base_url === undefined ? [] : baseUrlIssues(base_url, allow_private_addresses, userAdvice)),
    ...idempotencyHeaderIssues(idempotency_header),
    ...keyFormatIssues(upstream),
    ...headersIssues(headers, idempotency_header, options),
  ];
  for (const [at, name] of (upstream.account_secrets ?? []).entries()) {
    if (name === everyName) continue;
    issues.push(
      ...secretIssues(`\${${name}}`, options).map((issue) => ({ ...issue, pointer: `/account_secrets/${at}` })),
    );
  }
  for (const [at, { get }] of (upstream.lookups ?? []).entries()) {
    const issue = checkPath(get);
    if (issue !== null) issues.push({ pointer: `/lookups/${at}/get`, code: 'invalid', message: issue.message });
  }
  const probeIssue = upstream.outage?.probe_path == null ? null : checkPath(upstream.outage.probe_path);
  if (probeIssue !== null) issues.push({ pointer: '/outage/probe_path', code: 'invalid', message: probeIssue.message });
  if (upstream.tls != null) issues.push(...tlsIssues(upstream.tls, options));
  return issues;
}

export function headersIssues(
  headers: Upstream['headers'],
  idempotencyHeader: string | null,
  options: CheckOptions,
): Issue[] {
  const issues: Issue[] = [];
  const seen = new Set<string>();
  for (const [name, value] of Object.entries(headers)) {
    const issue = headerIssue(name, value, idempotencyHeader, seen);
    const pointer = jsonPointer(['headers', name]);
    if (issue !== null) issues.push({ pointer, code: 'invalid', message: issue[1] });
    issues.push(...secretIssues(value, options).map((issue) => ({ ...issue, pointer })));
  }
  return issues;
}

/** Checks the certificates and the key. The PEM text behind a `${NAME}` is checked only if `readSecret` is given. */
function tlsIssues(tls: Tls, options: CheckOptions): Issue[] {
  const issues: Issue[] = [];
  const invalid = (field: string, message: string) =>
    issues.push({ pointer: `/tls/${field}`, code: 'invalid', message });
  const texts: Tls = {};
  for (const field of ['ca', 'cert', 'key'] as const) {
    const template = tls[field];
    if (template === undefined) continue;
    // The text that would be stored: all but the `${NAME}`s.
    const written = template.replace(secretPattern, '');
    const ofSecrets = secretIssues(template, options);
    if (field === 'key' ? written !== '' : written.includes('PRIVATE KEY-----')) {
      invalid(field, `must be a secret like \${NAME}, because a private key is never stored`);
    } else if (ofSecrets.length > 0) {
      issues.push(...ofSecrets.map((issue) => ({ ...issue, pointer: `/tls/${field}` })));
    } else if (written === template || options.readSecret !== undefined) {
      texts[field] = template.replace(secretPattern, (_whole, name: string) => options.readSecret?.(name) ?? '');
    }
  }
  if (tls.cert !== undefined && tls.key === undefined) invalid('key', 'is required, because cert is set');
  if (tls.key !== undefined && tls.cert === undefined) invalid('cert', 'is required, because key is set');
  for (const { field, message } of pemIssues(texts)) invalid(field, message);
  return issues;
}

/** @param userAdvice where a user and a password belong, which depends on the owner of the URL */
export function baseUrlIssues(baseUrl: string, allowPrivateAddresses: boolean, userAdvice: string): Issue[] {
  const pointer = '/base_url';
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the check looks for them
  if (/[\x00-\x20\x7f-\x9f]|\p{Surrogate}/u.test(baseUrl)) {
    return [{ pointer, code: 'invalid', message: 'must not have white space, control characters or lone surrogates' }];
  }
  const url = new URL(baseUrl);
  if (url.username !== '' || url.password !== '') {
    return [{ pointer, code: 'invalid', message: `must not have a user or password: ${userAdvice}` }];
  }
  if (url.hash !== '') return [{ pointer, code: 'invalid', message: 'must not have a fragment' }];
  if (allowPrivateAddresses || !isPrivateHost(url)) return [];
  const message = `${url.hostname} is not a public address: set allow_private_addresses if calls may go there`;
  return [{ pointer, code: 'base_url_private', message }];
}

/**
 * URL has turned every spelling of an IPv4 address (`0x7f.1`) into dotted form. Names in `localhost` always resolve to
 * loopback (RFC 6761, section 6.3); other names are judged when a call connects.
 */
function isPrivateHost({ hostname }: URL): boolean {
  if (/(^|\.)localhost\.?$/.test(hostname)) return true;
  const isAddress = hostname.startsWith('[') || /^\d+(\.\d+){3}$/.test(hostname);
  return isAddress && !isPublicAddress(hostname.replace(/^\[|\]$/g, ''));
}

function keyFormatIssues({ key_format, idempotency_header }: Partial<Upstream>): Issue[] {
  if (!key_format || idempotency_header !== null) return [];
  const message = 'needs an "idempotency_header". Name the header, or remove "key_format"';
  return [{ pointer: '/key_format', code: 'invalid', message }];
}

function idempotencyHeaderIssues(name: string | null): Issue[] {
  if (name === null || !(isConnectionHeader(name) || name.toLowerCase().startsWith('sluice-'))) return [];
  return [{ pointer: '/idempotency_header', code: 'invalid', message: `${name} has another meaning already` }];
}

/** One text can name thousands of secrets, and the "did you mean" hint for each takes time. */
const maxSecretIssues = 5;

export function secretIssues(template: string, { secrets, readSecret, listed }: CheckOptions): Issue[] {
  const issues: Issue[] = [];
  for (const name of secretsIn(template, listed)) {
    if (issues.length === maxSecretIssues) break;
    if (!secrets.has(name)) {
      const message = `\${${name}} may not be used: ${name} is not in SLUICE_SECRETS${didYouMean(name, secrets)}`;
      issues.push({ code: 'secret_not_allowed', message });
    } else if (readSecret !== undefined && readSecret(name) === undefined) {
      issues.push({ code: 'missing_environment_variable', message: `the environment variable ${name} is not set` });
    }
  }
  // Where every name is a secret, any other `${` is probably a mistake.
  const allowsEvery = listed?.includes(everyName) ?? true;
  if (allowsEvery && template.replace(secretPattern, '').includes('${')) {
    const message = template.includes('${env:')
      ? `has \${env:, which works only in a config file, in an upstream's base_url and token_url; use a secret \${NAME}`
      : `has \${ that does not begin a \${NAME} (letters, digits, underscore)`;
    issues.push({ code: 'invalid', message });
  }
  return issues;
}
