/** The text of `--dry-run`: the first requests, the number of calls, and the expected time. Credentials are masked. */

import { secretMarkPattern, secretPattern } from '../../../system/request/request-rules.ts';
import type { DryRunAnswer } from '../../library/generated/api-types.ts';
import { type LineDefaults, type SluiceClient, SluiceConnectionError, SluiceError } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { withoutLabel } from '../calls/row-label.ts';
import { type Members, membersOf, objectProblem } from '../json/json-object.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { callWords } from './plan-summary.ts';
import type { Rejections } from './rejections.ts';

/** What would happen to the calls. */
export interface Forecast {
  /** The expected time. undefined: unknown. */
  readonly seconds?: number | undefined;
  /** The expected number of calls, if several items travel in one bulk call. */
  readonly packedCalls?: number | undefined;
  /** The limit that sets this time. */
  readonly limitedBy?: string | null | undefined;
  /** By index: 1 if the item would be rejected. */
  readonly rejected?: Uint8Array;
  /** Whether the service has rejected some of the first items, and has not seen the others. */
  readonly mayRejectMore?: boolean;
  /** The first few reasons for a rejection, each with a row or line. */
  readonly reasons?: readonly string[];
  /** The warnings in the service's response. */
  readonly warnings?: readonly string[] | undefined;
}

export interface DryRunOptions extends Forecast {
  /** The origin, or the name of the upstream. */
  readonly target: string;
  /** For items without their own. */
  readonly method?: string | undefined;
  readonly path?: string | undefined;
  /** Headers that are not in the items, as the user typed them. */
  readonly headers?: readonly string[] | undefined;
  /** About the lines that make no call. */
  readonly notes?: readonly string[] | undefined;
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
      members === undefined ? [`it ${objectProblem(item)}; it would be rejected`] : requestLines(members, options);
    const verdict = members !== undefined && options.rejected?.[index] ? '; it would be rejected' : '';
    lines.push(`${calls.unit} ${calls.numberOf(index)}: ${first}${verdict}`, ...rest.map((line) => `  ${line}`));
    if (++index === maxShown) break;
  }
  if (calls.total > index) lines.push(`… and ${calls.total - index} more`);
  return lines;
}

export async function dryRunLines(calls: Calls, options: DryRunOptions): Promise<string[]> {
  const lines = await firstRequestLines(calls, options);
  const { unit } = calls;
  const rejected = options.rejected?.reduce((sum, each) => sum + each, 0) ?? 0;
  const total = calls.total - rejected;
  const distinct = await callsWithout(calls, options.rejected);
  const { seconds, packedCalls } = options;
  const bound = options.mayRejectMore && packedCalls === undefined ? 'at most ' : '';
  const count = `${bound}${callWords(distinct, packedCalls)}${(packedCalls ?? distinct) === total ? '' : ` for ${total} ${unit}s`}`;
  const time = seconds === undefined ? 'the expected time is unknown' : `expected time: ${timeWords(seconds)}`;
  const refused = rejected === 0 ? [] : [`${rejected} ${unit}${rejected === 1 ? '' : 's'} would be rejected`];
  const warnings = (options.warnings ?? []).map((warning) => `Warning: ${warning}`);
  return [
    ...lines,
    ...(options.notes ?? []),
    ...(options.reasons ?? []),
    ...warnings,
    `${[count, ...refused, ...(total === 0 ? [] : [time])].join('; ')}. Nothing was sent.`,
  ];
}

/** The number of calls that the items make if the rejected ones are left out. */
export async function callsWithout(calls: Calls, rejected: Uint8Array | undefined): Promise<number> {
  if (!rejected?.includes(1)) return calls.distinct;
  if (calls.distinct === calls.total) return rejected.reduce((left, each) => left - each, calls.total);
  const distinct = new HashIndex();
  let index = 0;
  for await (const item of calls.items()) if (rejected[index++] === 0) distinct.set(hashOf(withoutLabel(item)));
  return distinct.size;
}

/**
 * Asks the service how long the calls would take, and which it would reject. It stores nothing. For a large file, it
 * sends only the first items, and extrapolates the time.
 * @param rejections those that the client has found already. This function adds the service's
 */
export async function forecastOf(
  calls: Calls,
  client: SluiceClient,
  defaults: LineDefaults,
  rejections: Rejections,
  signal?: AbortSignal,
): Promise<Forecast> {
  const sample: string[] = [];
  const indexes: number[] = [];
  let [read, length] = [0, 0];
  for await (const item of calls.items()) {
    length += item.length;
    if (read === sampleItems || length > sampleLength) break;
    if (rejections.rejected[read] === 0 && membersOf(item) !== undefined) {
      sample.push(item);
      indexes.push(read);
    }
    read += 1;
  }
  try {
    const answer = await askDryRun(client, defaults, sample, signal);
    const { created_at, eta, items, counts, warnings, packing } = answer;
    const seconds =
      eta === null ? undefined : ((Date.parse(eta.at) - Date.parse(created_at)) / 1_000) * (calls.total / read);
    const saved = packing === undefined ? 0 : packing.jobs - packing.calls;
    const packedCalls = saved === 0 ? undefined : Math.ceil(((counts.accepted - saved) * calls.total) / read);
    for (const { index, verdict, errors } of items)
      if (verdict === 'rejected') rejections.add(indexes[index]!, errors ?? []);
    return {
      seconds,
      packedCalls,
      limitedBy: eta?.limited_by,
      ...rejections.forecast(),
      warnings,
      mayRejectMore: counts.rejected > 0 && read < calls.total,
    };
  } catch (error) {
    if (error instanceof SluiceConnectionError) return rejections.forecast();
    if (!(error instanceof SluiceError)) throw error;
    // A wrong option, such as `--upstream CRM` for `crm`, refuses the whole batch.
    const issues = error.problem.errors.filter(({ pointer }) => pointer?.startsWith('/defaults/'));
    for (let index = 0; issues.length > 0 && index < calls.total; index++) rejections.add(index, issues);
    return rejections.forecast();
  }
}

/** Unlike `client.dryRun`, this does not wait for a service that is not running. */
export function askDryRun(
  client: SluiceClient,
  { derive_keys, correlation_id: _id, ...defaults }: LineDefaults,
  items: readonly string[],
  signal: AbortSignal | undefined,
): Promise<DryRunAnswer> {
  const body = `${JSON.stringify({ derive_keys, defaults }).slice(0, -1)},"items":[${items.join(',')}]}`;
  const request = { body, query: { dry_run: true }, signal, member: 'counts' };
  return client.call('POST', '/v1/batches', request);
}

/** A line that is no object would spoil its JSON batch, so an empty item keeps its position. */
export async function* inBatches(texts: AsyncIterable<string> | Iterable<string>): AsyncGenerator<string[]> {
  let [group, length]: [string[], number] = [[], 0];
  for await (const text of texts) {
    if (group.length === sampleItems || (group.length > 0 && length + text.length > sampleLength)) {
      yield group;
      [group, length] = [[], 0];
    }
    group.push(membersOf(text) === undefined ? '{}' : text);
    length += text.length;
  }
  if (group.length > 0) yield group;
}

/** The request of an item, with its secrets masked. */
export function requestLines(item: Members, options: DryRunOptions): string[] {
  const field = (name: string) => (item.has(name) ? textOf(item.get(name)!) : undefined);
  const path = (field('path') ?? options.path ?? '')
    .replace(secretMarkPattern, '***')
    .replace(/(?<=[?&])([^=&]+)=([^&]*)/g, (_all, name: string, value: string) => `${name}=${masked(name, value)}`);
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
