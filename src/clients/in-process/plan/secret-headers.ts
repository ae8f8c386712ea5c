/**
 * Keeps the secrets in the headers of a run out of its database. `--header 'Authorization: Bearer abc123'` is stored as
 * a template like `Bearer ${HEADER_3fa2c1_0}`. The value stays in memory, and the engine redacts it from answers. The
 * six hex digits are a digest of the values, so the next run notices if one has changed (earlier-secrets.ts).
 *
 * A shell may have expanded "$TOKEN" already. So every value counts as a secret, except in headers that are known to
 * have none, such as Accept.
 */
import { scryptSync } from 'node:crypto';
import { quoted } from '../../../system/errors.ts';
import { hasCredential, isWord } from '../../../system/request/credential-header.ts';
import { selectsOrganisation } from '../../../system/request/organisation-header.ts';
import { headerIssue, secretPattern } from '../../../system/request/request-rules.ts';
import { UsageError } from '../../commands/run-client-command.ts';

export type Header = readonly [name: string, value: string];

/** Identifies the values of all secret headers together. A digest for each value would reveal more about them. */
export interface SecretVersion {
  /** Such as `HEADER_3fa2c1`. It is stored in the definition of the upstream. */
  readonly name: string;
  /** Only to recognize the databases of earlier releases: their name, whose digest covers the harmless headers too. */
  readonly formerName: string;
  /** Where the secrets come from, for messages, such as `TOKEN` for `${TOKEN}`, or `the header authorization`. */
  readonly sources: readonly string[];
}

export interface SecretHeaders {
  readonly version: SecretVersion;
  /** The stored value of each header, by its name in lower case. */
  readonly templates: Readonly<Record<string, string>>;
  /** The values of the `${NAME}` in the templates. */
  readonly secrets: ReadonlyMap<string, string>;
  /** The headers with asterisks in place of their secrets, for display. */
  readonly masked: Readonly<Record<string, string>>;
}

export const keyHeader = 'Idempotency-Key';

/** The names of the headers that are known to have no secret. */
const harmless =
  /^(accept(-.+)?|content-(type|language|encoding)|cache-control|prefer|user-agent|x-requested-with|(.+-)?(version|revision))$/;
/** The end of a name that can mean an id or a secret: `X-Project-Key: CRM` is an id, but `pk-live-123456` is a secret. */
const keyOfSelector = /(?<=(?:^|[-_])(?:project|site|tenant))[-_]?key$/;
/**
 * A header with one of these words anywhere in its name, such as `X-Auth-Context`, stays secret even if it seems to
 * select an account. A wrong guess would write a credential to the database.
 */
const hintOfSecret = /auth|key|token|secret|pass|session|credential|security|signature|service[-_]?account/;
/** The start of a value, such as `Bearer `, which stays readable. */
const scheme = /^(?:bearer|basic|token|[a-z]+-api-key) +/i;
/**
 * Headers whose parts are hidden one by one, because a response may quote a single part, such as one cookie's value.
 */
const headersWithParts = /^(authorization|cookie)$/;
/** One part: a run of characters between separators, with the `=` that may pad Base64. */
const part = /[^\s;,"=]+(?:=+(?=$|[\s;,"]))?/g;
const mask = '********';

/** The entry: splits the headers into templates and secrets. Throws a UsageError, which never repeats a value. */
export function hideSecrets(headers: readonly Header[], readVariable: (name: string) => string): SecretHeaders {
  const seen = new Set<string>();
  // Fills in each `${NAME}` from the environment, and checks the resulting headers.
  const expanded = headers.map(([name, value]): Header => {
    if (value.replace(secretPattern, '').includes('${')) {
      throw new UsageError(
        `the header ${quoted(name)} has \${ that does not begin a \${NAME} (letters, digits, underscore)`,
      );
    }
    const text = value.replace(secretPattern, (_whole, variable: string) => readVariable(variable));
    const issue = headerIssue(name, text, keyHeader, seen);
    if (issue !== null) throw new UsageError(`the header ${quoted(name)} ${issue[1]}`);
    return [name.toLowerCase(), text];
  });
  // Computes the digest, from the headers that can have a secret.
  const sources = headers.map(sourcesOf);
  const version = {
    name: `HEADER_${versionOf(expanded.filter((_header, at) => sources[at]!.length > 0))}`,
    formerName: `HEADER_${versionOf(expanded)}`,
    sources: sources.flat(),
  };
  // Replaces each secret by a numbered name. The value of a variable is always a secret.
  const secrets = new Map<string, string>();
  const hide = (text: string) => {
    const name = `${version.name}_${secrets.size}`;
    secrets.set(name, text);
    return `\${${name}}`;
  };
  const templates = headers.map(([given, value]): Header => {
    const name = given.toLowerCase();
    // The names of variables are at the odd indexes.
    const pieces = value.split(secretPattern).map((piece, at) => {
      if (at % 2 === 1) return hideText(name, readVariable(piece), hide);
      return harmless.test(name) || selectsAccount(name, piece) ? piece : hideText(name, piece, hide);
    });
    return [name, pieces.join('')];
  });
  const masked = templates.map(([name, template]) => [name, template.replace(secretPattern, mask)]);
  return { version, templates: Object.fromEntries(templates), secrets, masked: Object.fromEntries(masked) };
}

/**
 * Whether a header only selects an account or a region, as `X-Shop: acme` or `X-Region: eu-west-1` does. Its value is
 * not hidden, because "acme" would then be redacted from the data of every response. It is still part of the digest.
 */
function selectsAccount(name: string, value: string): boolean {
  const stem = isWord(value) ? name.replace(keyOfSelector, '') : name;
  if (hasCredential(name) || hintOfSecret.test(stem)) return false;
  return selectsOrganisation(stem) || /region([-_]?(id|name|code))?$/.test(stem);
}

/** The header's entries in `SecretVersion.sources`. Empty: it cannot have a secret. */
function sourcesOf([given, value]: Header): string[] {
  const [name, variables] = [given.toLowerCase(), variablesIn(value)];
  return variables.length > 0 || value === '' || harmless.test(name) ? variables : [`the header ${name}`];
}

export function variablesIn(text: string): string[] {
  return [...text.matchAll(secretPattern)].map(([, name]) => name!);
}

/** Passes the text after the scheme to `hide`, whole or part by part, and puts in what `hide` returns. */
function hideText(header: string, text: string, hide: (text: string) => string): string {
  const [start = ''] = scheme.exec(text) ?? [];
  const rest = text.slice(start.length);
  return start + rest.replace(headersWithParts.test(header) ? part : /.+/, (secret) => hide(secret));
}

/** Shows the next run that a value has changed. It is slow to compute and too short to identify a value. */
export function versionOf(values: readonly unknown[]): string {
  return scryptSync(JSON.stringify(values), 'sluice run', 3, { N: 4_096 }).toString('hex');
}
