/**
 * Reads the presets: definitions for well-known APIs, one file for each in the package's folder `presets`. The tests check the
 * definitions, so this file checks only what surrounds them.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import type { Credentials } from '../../engine/decisions/credentials/schema.ts';
import type { rateLimitSchema, upstreamSchema } from '../../engine/model/definitions/definitions.ts';
import type { packEntrySchema } from '../../engine/model/definitions/pack-entry.ts';
import { secretPattern } from '../../system/request/request-rules.ts';

const folder = new URL('../../../presets/', import.meta.url);
const extension = '.json';

/** The share of each limit that `--gateway` keeps for live calls, unless the limit has its own. */
const liveReserve = 0.2;

const daySeconds = 86_400;

/** How long `--unattended` tries a job. */
const unattendedSeconds = daySeconds;

/** The first wait of a stopped lane with `--unattended`, as after a plain 401. */
const stopProbeSeconds = 60;

/** The share of a daily quota that `--packs` lets through at once. The rest is spread over the day. */
const burstShare = 0.1;

type Limit = z.input<typeof rateLimitSchema>;
type Rule = NonNullable<z.input<typeof upstreamSchema>['rules']>[number];
type Conditions = Pick<Rule, 'status' | 'header' | 'body'>;

const limitsSchema = z.record(z.string(), z.custom<Limit>());

const fileSchema = z.strictObject({
  title: z.string(),
  /** The limits, in a few words. */
  quota: z.string(),
  /** What a user must know or change. */
  caveats: z.array(z.string()),
  /** What the sources do not confirm. */
  unconfirmed: z.array(z.string()),
  sources: z.array(z.string()).min(1),
  /** Absent: the preset is for one set of credentials. */
  account: z
    .strictObject({
      /** What the provider calls a customer with its own credentials and quota. */
      each: z.string(),
      /** The body of a PUT of an account. */
      example: z.record(z.string(), z.unknown()),
    })
    .optional(),
  /** A cheap GET that the provider documents. `--unattended` makes it the `outage.probe_path` of these upstreams. */
  probe: z.strictObject({ path: z.string(), upstreams: z.array(z.string()), source: z.string() }).optional(),
  /** The responses to a banned account. More calls could count against an appeal, so `--unattended` lets them wait for a person. */
  bans: z.array(z.custom<Conditions>()).default([]),
  /** A run has only one upstream. If its method is not GET, it also gets this limit, unless its path ends with `except`. */
  writes: z.strictObject({ limit: z.string(), except: z.string() }).optional(),
  /** A configuration file. Its first upstream takes the ordinary calls. */
  definitions: z.strictObject({
    upstreams: z.record(z.string(), z.custom<z.input<typeof upstreamSchema> & { credentials?: Credentials }>()),
    rate_limits: limitsSchema,
  }),
  /** What `--gateway` adds. */
  gateway: z
    .strictObject({
      /** The official SDK follows links in bodies. */
      rewrite_urls: z.literal(true),
      /** Of the first upstream. A new name in a route becomes a copy of that upstream. */
      routes: z.array(z.strictObject({ path: z.string(), upstream: z.string() })),
      rate_limits: limitsSchema,
      caveats: z.array(z.string()),
    })
    .partial()
    .optional(),
  /** What `--packs` adds. */
  packs: z
    .strictObject({
      caveats: z.array(z.string()),
      unconfirmed: z.array(z.string()),
      sources: z.array(z.string()).min(1),
      /** Items that can share a call. */
      examples: z.array(z.strictObject({ method: z.string(), path: z.string(), body: z.unknown() })).min(1),
      /** The names of the daily limits on calls. */
      spread: z.array(z.string()).default([]),
      /** The limits of the bulk endpoints. */
      rate_limits: limitsSchema.default({}),
      /** The time that a full pack may take, if the first upstream allows less. */
      timeout_ms: z.int().optional(),
      /** Of the first upstream. */
      entries: z.array(z.custom<z.input<typeof packEntrySchema>>()).min(1),
    })
    .optional(),
});

export interface Preset extends Readonly<z.output<typeof fileSchema>> {
  readonly name: string;
  /** The names of the secrets that the definitions use. */
  readonly secrets: readonly string[];
}

/** In alphabetical order. */
export function presetNames(): string[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith(extension))
    .map((file) => file.slice(0, -extension.length))
    .sort();
}

export function listPresets(): Preset[] {
  return presetNames().map(readPreset);
}

/** The name may come from a user: it becomes a path only if it is the name of a preset. */
export function findPreset(name: string): Preset | undefined {
  return presetNames().includes(name) ? readPreset(name) : undefined;
}

/** The preset for customers with their own credentials. Its upstreams and accounts have no secrets, and it takes only the items of accounts. */
export function forAccounts(preset: Preset): Preset {
  const upstreams = Object.entries(preset.definitions.upstreams).map(([name, upstream]) => {
    const headers = Object.entries(upstream.headers ?? {}).filter(([, value]) => value.search(secretPattern) < 0);
    return [name, { ...upstream, headers: Object.fromEntries(headers), accounts: 'required', account_secrets: [] }];
  });
  return { ...preset, secrets: [], definitions: { ...preset.definitions, upstreams: Object.fromEntries(upstreams) } };
}

/** The preset with upstreams that take live calls, and with limits that keep room for these calls. */
export function forGateway(preset: Preset): Preset {
  const { routes, rate_limits: routeLimits, caveats = [], ...fields } = preset.gateway ?? {};
  const upstreams = addToEach(preset.definitions.upstreams, {
    gateway: true,
    live_streams: true,
    rewrite_urls: false,
    ...fields,
  });
  const [name, first] = Object.entries(upstreams)[0]!;
  if (routes !== undefined) upstreams[name] = { ...first, routes };
  for (const { upstream } of routes ?? []) upstreams[upstream] ??= first;
  const rate_limits = addToEach({ ...preset.definitions.rate_limits, ...routeLimits }, { live_reserve: liveReserve });
  return { ...preset, caveats: [...preset.caveats, ...caveats], definitions: { upstreams, rate_limits } };
}

/** Such a preset has `credentials`, which only a service can store. The others have their secrets in headers. */
export function hasCredentials({ definitions }: Preset): boolean {
  return Object.values(definitions.upstreams).some(({ credentials }) => credentials !== undefined);
}

/** Why `--packs` is refused for a preset. undefined: it is not. */
export function packsProblem({ name, packs }: Preset): string | undefined {
  if (packs !== undefined) return undefined;
  const names = listPresets().flatMap((each) => (each.packs === undefined ? [] : [each.name]));
  return `the preset "${name}" has no entries for packs; these have some: ${names.join(', ')}`;
}

/**
 * The preset whose jobs share the calls to its bulk endpoints.
 * @param spreads adds a token bucket to each daily quota. Jobs share a call only while they wait, so single jobs would otherwise
 * use up the quota early in the day
 */
export function forPacks(preset: Preset, { spreads = true } = {}): Preset {
  const { packs, definitions } = preset;
  if (packs === undefined) return preset;
  const [name, first] = Object.entries(definitions.upstreams)[0]!;
  const { entries, timeout_ms } = packs;
  const upstream = { ...first, ...(timeout_ms !== undefined && { timeout_ms }), packs: entries };
  const daily = spreads ? packs.spread : [];
  const buckets = daily.map((each) => [`${each}-spread`, bucketFor(definitions.rate_limits[each]!)]);
  return {
    ...preset,
    caveats: [
      ...preset.caveats,
      ...packs.examples.map(
        ({ method, path, body }) => `Packs: an item looks like ${method} ${path} ${JSON.stringify(body)}`,
      ),
      ...packs.caveats,
      ...daily.map(
        (each) =>
          `Packs: ${each}-spread spreads the calls of ${each} over the day, so that jobs wait and share calls. Keep the sum of its limit and burst equal to the limit of ${each}.`,
      ),
    ],
    unconfirmed: [
      ...preset.unconfirmed,
      `Packs: the entries were not run against ${preset.title}.`,
      ...packs.unconfirmed,
    ],
    sources: [...preset.sources, ...packs.sources],
    definitions: {
      upstreams: { ...definitions.upstreams, [name]: upstream },
      rate_limits: { ...definitions.rate_limits, ...packs.rate_limits, ...Object.fromEntries(buckets) },
    },
  };
}

/** Its burst and its refills of one day add up to the daily limit. */
function bucketFor({ limit, by_partition, upstreams }: Limit): Limit {
  const burst = Math.round(limit! * burstShare);
  return { algorithm: 'token_bucket', limit: limit! - burst, per: daySeconds, burst, by_partition, upstreams };
}

/** The preset with upstreams whose jobs outlast an outage without a person. */
export function forUnattended(preset: Preset): Preset {
  const { probe, bans, definitions } = preset;
  const upstreams = Object.entries(definitions.upstreams).map(([name, upstream]) => {
    const retry = { ...upstream.retry, for_s: unattendedSeconds };
    const rules = unattendedRules(upstream.rules ?? [], bans);
    const patient = { ...upstream, retry, ...(rules.length > 0 && { rules }) };
    if (!probe?.upstreams.includes(name)) return [name, patient];
    return [name, { ...patient, outage: { ...upstream.outage, probe_path: probe.path } }];
  });
  const sources = probe === undefined ? preset.sources : [...preset.sources, `${probe.source} (GET ${probe.path})`];
  const exception = bans.length === 0 ? '' : `, except after ${bans.map(describeBan).join(' or ')}`;
  const caveats = [
    ...preset.caveats,
    `Unattended: a lane that a response has stopped tries again by itself${exception}.`,
  ];
  return { ...preset, caveats, sources, definitions: { ...definitions, upstreams: Object.fromEntries(upstreams) } };
}

/** The bans come first, because a broader rule may match them too. Every other stop ends by itself. */
function unattendedRules(rules: readonly Rule[], bans: readonly Conditions[]): Rule[] {
  const stops = bans.map((ban): Rule => ({ ...ban, then: 'stop' }));
  const others = rules
    .filter((rule) => !stops.some((stop) => isDeepStrictEqual(stop, rule)))
    .map((rule) => (rule.then === 'stop' ? { ...rule, probe_s: rule.probe_s ?? stopProbeSeconds } : rule));
  return [...stops, ...others];
}

function describeBan({ status, header, body }: Conditions): string {
  const [value] = Object.values({ ...body, ...header });
  return value === undefined ? `the status ${status}` : JSON.stringify(value);
}

function addToEach<T>(definitions: Record<string, T>, defaults: NoInfer<Partial<T>>): Record<string, T> {
  return Object.fromEntries(Object.entries(definitions).map(([name, each]) => [name, { ...defaults, ...each }]));
}

function readPreset(name: string): Preset {
  const file = fileSchema.parse(JSON.parse(readFileSync(new URL(name + extension, folder), 'utf8')));
  const secrets = [...JSON.stringify(file.definitions).matchAll(secretPattern)].map(([, secret]) => secret!);
  return { name, ...file, secrets: [...new Set(secrets)] };
}
