/**
 * `sluice run --to URL --rate 20/s` needs no service, because it starts the engine in its own process. This file turns
 * the options into the definitions that an operator would otherwise write: one upstream for the URL, and its rate
 * limits. `--preset` adds the built-in settings for a well-known API. Nothing is stored here.
 *
 * `planLocal` is the entry. The functions after it read the preset, and then build the rate limits.
 */

import type { Environment } from '../../../config/variables.ts';
import { inheritedEnvironment } from '../../../config.ts';
import { findMissingPaces } from '../../../engine/decisions/definitions/missing-paces.ts';
import { largestCost } from '../../../engine/model/definitions/costs.ts';
import {
  type RateLimit,
  rateLimitSchema,
  type Upstream,
  upstreamSchema,
} from '../../../engine/model/definitions/definitions.ts';
import type { QuerySecret, RunSettings } from '../../../engine/model/definitions/run-settings.ts';
import {
  findPreset,
  forPacks,
  hasCredentials,
  type Preset,
  packsProblem,
  presetNames,
} from '../../../features/definitions/presets.ts';
import { quoted } from '../../../system/errors.ts';
import { didYouMean } from '../../../system/near-name.ts';
import { secretMark, secretPattern } from '../../../system/request/request-rules.ts';
import { sha256 } from '../../../system/sha256.ts';
import { UsageError } from '../../commands/run-client-command.ts';
import { type LocalFlags, maxInFlight, type PresetLimit, type Rate } from './options.ts';
import { checkExpected, joinRules, readPacks, readRules } from './rule-options.ts';
import { type Header, hideSecrets, keyHeader, type SecretVersion, variablesIn, versionOf } from './secret-headers.ts';
import { variableReader } from './variables.ts';

export interface LocalRequest extends LocalFlags {
  /** Default: that of the preset. */
  readonly origin?: string | undefined;
  /** Default: POST. */
  readonly method?: string | undefined;
  /** The template of the path and the query in `--to`, as the user wrote it. */
  readonly path?: string | undefined;
  /** The headers that all calls have, as the user wrote them. */
  readonly headers: readonly Header[];
}

export interface LocalPlan {
  readonly origin: string;
  /** The name of the upstream. It depends only on the origin, so that a later run recognises the same calls. */
  readonly upstream: string;
  /** The template of the path and the query, without secrets. */
  readonly path: string | undefined;
  readonly maskedHeaders: Readonly<Record<string, string>>;
  readonly definition: Upstream;
  /** `definition.packs` lists the API's bulk endpoints, the user's first. This many at its end are from the preset. */
  readonly presetEntries: number;
  readonly runSettings: RunSettings;
  readonly rateLimits: ReadonlyMap<string, RateLimit>;
  /** For people, in the words of the options. */
  readonly warnings: readonly string[];
  readonly secrets: ReadonlyMap<string, string>;
  readonly secretVersions: readonly SecretVersion[];
  readonly concurrency: number;
  readonly database: string | undefined;
  readonly environment: Environment;
}

const missingPaceWarning =
  'warning: --pace even spreads no call, because no limit has a period of a minute or less. If the API refuses bursts, add --rate N/min with the calls that it accepts in a minute';
const usualConcurrency = 32;
const calendarSeconds = { hour: 3_600, day: 86_400, month: 2_678_400 };

interface SecretQuery {
  /** The template, with a mark for each `${NAME}`. */
  readonly path: string;
  readonly secrets: readonly QuerySecret[];
}

/** Throws a UsageError. */
export function planLocal(request: LocalRequest, environment: Environment = inheritedEnvironment()): LocalPlan {
  const { rate = [], rule = [], expect = [], onUnknown, timeout, concurrency = usualConcurrency, database } = request;
  if (request.packs && request.preset === undefined)
    throw new UsageError('--packs needs --preset. Without a preset, describe the bulk endpoint with --pack');
  const preset = request.preset === undefined ? undefined : readPreset(request.preset, request);
  const origin = new URL(request.origin ?? ownAddress(preset)).origin;
  const upstream = `run-${sha256(origin).slice(0, 16)}`;
  const given = new Set(request.headers.map(([name]) => name.toLowerCase()));
  const ofPreset = Object.entries(preset?.upstream.headers ?? {}).filter(([name]) => !given.has(name.toLowerCase()));
  const rules = readRules(rule);
  checkExpected(expect);
  // Secrets must not reach the database. They are replaced by names, and their values stay in memory.
  const readVariable = variableReader(environment);
  const { templates, secrets, masked, version } = hideSecrets([...ofPreset, ...request.headers], readVariable);
  const query = request.path === undefined ? undefined : hideQuerySecrets(request.path, readVariable);
  const querySecrets = query?.secrets.length ? query.secrets : undefined;
  const queryDigests = querySecrets === undefined ? [] : [`QUERY_${versionOf(querySecrets)}`];
  // The next run must notice a changed secret (earlier-secrets.ts), so a digest of the values is stored, as a name such
  // as `QUERY_3fa2c1`. The digest of the headers is usually in their templates. If no template has it, it goes with
  // that of the query into `account_secrets`, a field that a run does not otherwise need.
  const digestNames = [...(version.sources.length > 0 && secrets.size === 0 ? [version.name] : []), ...queryDigests];
  const definition = upstreamSchema.parse({
    rate_headers: rate.length === 0 ? 'auto' : 'off',
    ...preset?.upstream,
    ...(onUnknown === undefined ? {} : { on_unknown: onUnknown }),
    ...(request.pace === undefined ? {} : { pace: request.pace }),
    ...(timeout === undefined ? {} : { timeout_ms: timeout }),
    // Retries get no extra time beyond their number of attempts. A person is waiting, and can retry with a second run.
    retry: { ...preset?.upstream.retry, for_s: 0 },
    // The address and the key's header are the same in every run to an origin. After a change of either, the unfinished
    // jobs of earlier runs would wait for a person's decision.
    base_url: origin,
    idempotency_header: keyHeader,
    headers: templates,
    rules: joinRules(rules, preset?.upstream.rules ?? []),
    packs: readPacks(request.pack ?? [], preset?.upstream.packs ?? []),
    account_secrets: digestNames,
    allow_private_addresses: true,
  });
  const limits = limitsOf(upstream, rate, concurrency, resizeLimits(preset, request.presetLimit ?? [], rate));
  const lacksPace = definition.pace === 'even' && findMissingPaces([{ name: upstream }], limits).size > 0;
  return {
    origin,
    upstream,
    path: query?.path,
    maskedHeaders: masked,
    definition,
    presetEntries: preset?.upstream.packs?.length ?? 0,
    runSettings: {
      querySecrets,
      expectation: expect.length === 0 ? undefined : { pointers: expect, ownRules: rules.length },
    },
    rateLimits: limits,
    warnings: lacksPace ? [missingPaceWarning] : [],
    secrets: new Map([...secrets, ...digestNames.map((name) => [name, ''] as const)]),
    secretVersions: [
      version,
      ...queryDigests.map((name) => ({ name, formerName: name, sources: variablesIn(request.path!) })),
    ],
    concurrency,
    database,
    environment,
  };
}

/** One upstream of a preset, and the limits that cover it. */
interface PresetPart {
  readonly name: string;
  readonly upstream: Preset['definitions']['upstreams'][string];
  readonly limits: ReadonlyArray<readonly [string, RateLimit]>;
}

/** Takes the upstream with this origin, or else the first one. */
function readPreset(name: string, { origin, packs, method, path }: LocalRequest): PresetPart {
  const found = findPreset(name);
  if (found === undefined) {
    const hint = `${didYouMean(name, presetNames())}; \`sluice presets\` lists them`;
    throw new UsageError(`--preset: there is no preset ${quoted(name)}${hint}`);
  }
  if (hasCredentials(found))
    throw new UsageError(
      `--preset ${name} signs its calls, which needs a service; \`sluice presets ${name}\` prints its config file`,
    );
  const problem = packs ? packsProblem(found) : undefined;
  if (problem !== undefined) throw new UsageError(`--packs: ${problem}`);
  // Only with `--packs`, which sends several rows in one bulk call. A service spreads a daily quota over the day, so
  // that jobs gather for such calls. Here all rows are there from the start, so that would only slow them down.
  const preset = packs ? forPacks(found, { spreads: false }) : found;
  const upstreams = Object.entries(preset.definitions.upstreams);
  const [chosen, upstream] = upstreams.find(([, { base_url }]) => base_url === origin) ?? upstreams[0]!;
  // A preset can have a limit that only counts writes. It does not apply if this run sends GETs, or if its path ends in
  // `writes.except`.
  const { writes } = preset;
  const ofWrites = writes && method?.toUpperCase() !== 'GET' && !path?.endsWith(writes.except) ? writes.limit : null;
  const limits = Object.entries(preset.definitions.rate_limits)
    .filter(([limitName, limit]) => limit.upstreams?.includes(chosen) || limitName === ofWrites)
    .map(([limitName, limit]) => [limitName, rateLimitSchema.parse(limit)] as const);
  return { name, upstream, limits };
}

function ownAddress(preset: PresetPart | undefined): string {
  if (preset === undefined) throw new UsageError('give the address of the API with --to');
  const { base_url } = preset.upstream;
  // Some presets have only an example host, `your-…`. A call to it would give the secret to that host's owner.
  if (!base_url.includes('//your-')) return base_url;
  throw new UsageError(
    `--preset ${preset.name}: each account has its own address, like ${base_url}; give yours with --to`,
  );
}

/** The limits of the preset, with the sizes of `--preset-limit`. */
function resizeLimits(
  preset: PresetPart | undefined,
  sizes: readonly PresetLimit[],
  rates: readonly Rate[],
): PresetPart['limits'] {
  const limits = new Map(preset?.limits);
  for (const [name, size] of new Map(sizes)) {
    if (preset === undefined) throw new UsageError('--preset-limit needs --preset. Without a preset, use --rate');
    const limit = limits.get(name);
    if (limit === undefined) {
      const names = [...limits.keys()].join(', ') || 'none';
      throw new UsageError(`--preset-limit: ${preset.name} has no limit ${quoted(name)}. It has ${names}`);
    }
    if (isReplaced(limit, rates))
      throw new UsageError(`--preset-limit and --rate both set ${name}. Leave out one of them`);
    limits.set(name, resize(limit, size));
  }
  return [...limits];
}

function resize(limit: RateLimit, size: number): RateLimit {
  if (limit.limit === null) return { ...limit, max_in_flight: Math.min(size, maxInFlight) };
  if (limit.burst == null) return { ...limit, limit: size };
  // The burst is scaled with the limit. Otherwise it could exceed a lower quota at once.
  const burst = Math.floor((limit.burst * size) / limit.limit);
  return { ...limit, limit: size, burst: Math.min(Math.max(1, burst), largestCost) };
}

/**
 * The limits of the preset, of `--rate` and of `--concurrency`. Used quota is stored under the name of its limit. The
 * names depend only on the origin and the period, so the calls of earlier runs still count.
 */
function limitsOf(
  upstream: string,
  rates: readonly Rate[],
  concurrency: number,
  ofPreset: PresetPart['limits'],
): Map<string, RateLimit> {
  const limits = new Map<string, RateLimit>();
  const add = (name: string, limit: object) =>
    limits.set(name, rateLimitSchema.parse({ ...limit, upstreams: [upstream] }));
  for (const [name, limit] of ofPreset) {
    add(name, isReplaced(limit, rates) ? { limit: null, max_in_flight: limit.max_in_flight } : limit);
  }
  // Two rates with the same period get the same name, so the lower one, which is added last, wins.
  for (const { limit, per } of [...rates].sort((a, b) => b.limit - a.limit)) add(`${upstream}-${per}s`, { limit, per });
  add(`${upstream}-in-flight`, { limit: null, max_in_flight: concurrency });
  return limits;
}

/** `--rate 50/min` replaces a preset's limit on calls per minute, but not a limit on something else, such as tokens. */
function isReplaced({ limit, per, calendar, cost_from, settle_from }: RateLimit, rates: readonly Rate[]): boolean {
  if (limit === null || cost_from !== null || settle_from !== null) return false;
  return rates.some((rate) => rate.per === (calendar ? calendarSeconds[calendar] : per));
}

/**
 * Keeps the secrets in the URL of a run out of its database. The path of each call is stored, and is part of the call's
 * idempotency key. So `/search?key=${API_KEY}&q={name}` becomes `/search?key=$(secret1)&q={name}`. The value stays in
 * memory, and the worker fills it in when it sends a call.
 *
 * Throws a UsageError, which never repeats a value.
 */
function hideQuerySecrets(template: string, readVariable: (name: string) => string): SecretQuery {
  const values: string[] = [];
  // Empties each `{column}`, so that a `?`, `&` or `=` in a column's name is not taken for a part of the URL.
  const shapeOf = (text: string) => text.replace(/(?<!\$)\{[^{}]*\}/g, '{}');
  const path = template.replace(secretPattern, (_whole, name: string, at: number) => {
    if (!shapeOf(template.slice(0, at)).includes('?')) {
      throw new UsageError(`\${${name}} cannot be part of the path. Put a secret into the query or into a --header`);
    }
    return secretMark(values.push(readVariable(name)));
  });
  if (path.includes('${'))
    throw new UsageError(`the URL has \${ that does not begin a \${NAME}. Write a dollar sign as %24`);
  const shape = shapeOf(path);
  const pairs = shape.slice(shape.indexOf('?') + 1).split('&');
  const secrets = values.map((value, at) => {
    const parameter = pairs.find((pair) => pair.includes(secretMark(at + 1)))!.split('=')[0]!;
    if (parameter.includes('{'))
      throw new UsageError('a parameter with a secret cannot have a placeholder in its name');
    return { parameter, value };
  });
  return { path, secrets };
}
