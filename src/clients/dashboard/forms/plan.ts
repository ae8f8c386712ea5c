/** The definitions that the first run creates, from a preset or from an address. */

import { secretPattern } from '../../../system/request/request-rules.ts';
import type { Preset } from '../../library/generated/api-types.ts';
import type { Definition } from './merge.ts';

/** Definitions by name. The first upstream takes the ordinary calls. */
export interface Plan {
  readonly upstreams: ReadonlyMap<string, Definition>;
  readonly limits: ReadonlyMap<string, Definition>;
}

export interface Choices {
  readonly name: string;
  readonly address: string;
  readonly allowPrivate: boolean;
  /** undefined: stored credentials stay. */
  readonly credentials: Definition | undefined;
  /** Values for the preset's other headers with a `${NAME}`. */
  readonly headers: Readonly<Record<string, string>>;
}

export function mainUpstream({ definitions }: Preset): readonly [name: string, upstream: Definition] {
  return Object.entries(definitions.upstreams)[0] as [string, Definition];
}

/** The headers that need a value from the user. The first one carries the credentials. */
export function secretHeaders(preset: Preset): Array<[name: string, template: string]> {
  return headersOf(mainUpstream(preset)[1]).filter(([, value]) => value.search(secretPattern) >= 0);
}

/** The first run asks for one token. A preset that signs its calls has none. */
export function takesToken(preset: Preset): boolean {
  return secretHeaders(preset).length > 0;
}

/** Puts a token into a template such as `Bearer ${NAME}`, unless the user has pasted the whole value. */
export function withToken(template: string, token: string): string {
  const scheme = template.slice(0, template.search(secretPattern));
  return token.toLowerCase().startsWith(scheme.toLowerCase()) ? token : scheme + token;
}

/** @param keys undefined: the API has no idempotency keys, so a POST whose answer is lost is held */
export function planOfAddress(choices: Choices, keys: { readonly seconds: unknown } | undefined): Plan {
  const upstream = {
    base_url: choices.address,
    allow_private_addresses: choices.allowPrivate,
    idempotency_header: keys === undefined ? null : 'Idempotency-Key',
    key_ttl_s: keys?.seconds,
    rate_headers: 'auto',
    credentials: choices.credentials,
  };
  return { upstreams: new Map([[choices.name, upstream]]), limits: new Map() };
}

/** Whether the preset repeats a POST whose answer was lost, although its API has no idempotency keys. */
export function resendsWithoutKeys({ resend_paths, idempotency_header }: Definition): boolean {
  return resend_paths !== undefined && idempotency_header === null;
}

/** The preset's caveats without their sentences about variables, because the token is stored as credentials. */
export function caveatsOf({ caveats }: Preset): string[] {
  const variable = /[A-Z]+_[A-Z_]+/;
  const notes = caveats.map((caveat) =>
    caveat
      .replace(new RegExp(` in ${variable.source}`), '')
      .split(/(?<=\.) /)
      .filter((sentence) => !variable.test(sentence))
      .join(' '),
  );
  return notes.filter((note) => note !== '');
}

/** Without `resends`, a POST whose answer is lost is held, unless the API has idempotency keys. */
export function planOfPreset(preset: Preset, choices: Choices, resends: boolean): Plan {
  const [mainName] = mainUpstream(preset);
  const otherAddresses = otherAddressesOf(preset, choices.address);
  const renamed = (name: string) => {
    if (choices.name === mainName) return name;
    return name.startsWith(mainName) ? choices.name + name.slice(mainName.length) : `${choices.name}-${name}`;
  };
  const upstreams = Object.entries(preset.definitions.upstreams).map(([name, upstream = {}]) => {
    const plain = headersOf(upstream).filter(([, value]) => value.search(secretPattern) < 0);
    const own = { base_url: choices.address, allow_private_addresses: choices.allowPrivate };
    const definition = {
      ...upstream,
      ...(otherAddresses.includes(upstream.base_url as string) ? {} : own),
      ...(resendsWithoutKeys(upstream) && !resends ? { resend_paths: [] } : {}),
      headers: { ...Object.fromEntries(plain), ...choices.headers },
      credentials: choices.credentials,
    };
    return [renamed(name), definition] as const;
  });
  const limits = Object.entries(preset.definitions.rate_limits).map(
    ([name, limit = {}]) =>
      [renamed(name), { ...limit, upstreams: (limit.upstreams as string[]).map(renamed) }] as const,
  );
  return { upstreams: new Map(upstreams), limits: new Map(limits) };
}

/** Stripe takes uploads at a second host. If the user chooses another host, such as a proxy, all calls go there. */
export function otherAddressesOf({ definitions }: Preset, address: string): string[] {
  const [main, ...others] = new Set(Object.values(definitions.upstreams).map((each) => each!.base_url as string));
  return hasSameOrigin(address, main!) ? others : [];
}

export function hasSameOrigin(address: string, other: string): boolean {
  return URL.canParse(address) && new URL(address).origin === new URL(other).origin;
}

function headersOf(upstream: Definition): Array<[string, string]> {
  return Object.entries((upstream.headers ?? {}) as Record<string, string>);
}
