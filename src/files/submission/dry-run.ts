/** The text of `--dry-run`: the first requests, the number of calls, and the expected time. Credentials are masked. */
import type { DryRunAnswer } from '../../client/api-types.ts';
import { type LineDefaults, type SluiceClient, SluiceConnectionError, SluiceError } from '../../client/index.ts';
import { secretPattern } from '../../system/request/request-rules.ts';
import type { Calls } from '../calls/calls.ts';
import { type Members, membersOf } from '../json/json-object.ts';

export interface DryRunOptions {
  /** The origin, or the name of the upstream. */
  readonly target: string;
  /** For items without their own. */
  readonly method?: string | undefined;
  readonly path?: string | undefined;
  /** Headers that are not in the items, as the user typed them. */
  readonly headers?: readonly string[] | undefined;
  /** The expected time, or else the rate from which it follows. */
  readonly seconds?: number | undefined;
  readonly perSecond?: number | undefined;
}

const maxShown = 5;
/** In characters, for a path or a body. */
const maxLength = 2_000;
/** A JSON batch has at most 10,000 items and 16 MiB, and a character has at most three bytes. */
const [sampleItems, sampleLength] = [10_000, 5_000_000];
const credentialName = /auth|token|key|secret|pass|cookie|credential|signature|session/i;

export async function firstRequestLines(calls: Calls, options: DryRunOptions): Promise<string[]> {
  const lines: string[] = [];
  let index = 0;
  for await (const item of calls.items()) {
    const members = membersOf(item);
    const [first, ...rest] =
      members === undefined ? ['not an item; it would be rejected'] : requestLines(members, options);
    lines.push(`${calls.unit} ${calls.numberOf(index)}: ${first}`, ...rest.map((line) => `  ${line}`));
    if (++index === maxShown) break;
  }
  if (calls.total > index) lines.push(`… and ${calls.total - index} more`);
  return lines;
}

export async function dryRunLines(calls: Calls, options: DryRunOptions): Promise<string[]> {
  const lines = await firstRequestLines(calls, options);
  const { distinct, total, unit } = calls;
  const count = `${distinct} ${distinct === 1 ? 'call' : 'calls'}${distinct === total ? '' : ` for ${total} ${unit}s`}`;
  const seconds = options.seconds ?? (options.perSecond === undefined ? undefined : distinct / options.perSecond);
  const time = seconds === undefined ? 'the expected time is unknown' : `expected time: ${timeWords(seconds)}`;
  return [...lines, `${count}; ${time}. Nothing was sent.`];
}

/**
 * Asks the service how long the calls would take. It stores nothing. Of a large file, it gets the first calls, and the time for the
 * others follows from them. undefined: the service does not know it, or cannot be asked.
 */
export async function expectedSeconds(
  calls: Calls,
  client: SluiceClient,
  { derive_keys, correlation_id: _id, ...defaults }: LineDefaults,
  signal?: AbortSignal,
): Promise<number | undefined> {
  const sample: string[] = [];
  let [read, length] = [0, 0];
  for await (const item of calls.items()) {
    length += item.length;
    if (read === sampleItems || length > sampleLength) break;
    read += 1;
    if (membersOf(item) !== undefined) sample.push(item);
  }
  const batch = `${JSON.stringify({ derive_keys, defaults }).slice(0, -1)},"items":[${sample.join(',')}]}`;
  try {
    // Unlike `client.dryRun`, this does not wait for a service that is not running.
    const request = { body: batch, query: { dry_run: true }, signal };
    const { created_at, eta } = await client.call<DryRunAnswer>('POST', '/v1/batches', request);
    return eta === null ? undefined : ((Date.parse(eta.at) - Date.parse(created_at)) / 1_000) * (calls.total / read);
  } catch (error) {
    if (error instanceof SluiceError || error instanceof SluiceConnectionError) return undefined;
    throw error;
  }
}

function requestLines(item: Members, options: DryRunOptions): string[] {
  const field = (name: string) => (item.has(name) ? textOf(item.get(name)!) : undefined);
  const path = (field('path') ?? options.path ?? '').replace(
    /(?<=[?&])([^=&]+)=([^&]*)/g,
    (_all, name: string, value: string) => `${name}=${masked(name, value)}`,
  );
  const target = field('upstream') ?? options.target;
  const own = [...(membersOf(item.get('headers') ?? '{}') ?? [])].map(([name, json]) => [name, textOf(json)]);
  const constant = (options.headers ?? []).map((header) => header.split(/:(.*)/s));
  const body = item.get('body') ?? item.get('body_text') ?? item.get('body_base64');
  return [
    `${field('method') ?? options.method ?? 'POST'} ${target.includes('://') ? target + cut(path) : `${cut(path)} (upstream ${target || 'missing'})`}`,
    ...[...constant, ...own].map(([name = '', value = '']) => `${name}: ${masked(name, value.trim())}`),
    ...(body === undefined ? [] : [cut(body)]),
  ];
}

function textOf(json: string): string {
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}

/** Keeps the scheme of a credential, such as `Bearer`. */
function masked(name: string, value: string): string {
  if (!credentialName.test(name)) return value.replace(secretPattern, '***');
  return `${/^(?:bearer|basic|token) /i.exec(value)?.[0] ?? ''}***`;
}

function cut(text: string): string {
  return text.length > maxLength ? `${text.slice(0, maxLength)}…` : text;
}

function timeWords(seconds: number): string {
  if (seconds < 120) return `${Math.max(1, Math.round(seconds))} s`;
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${(seconds / 3_600).toFixed(1)} h` : `${(seconds / 86_400).toFixed(1)} days`;
}
