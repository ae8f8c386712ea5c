/**
 * The options of `sluice run` for a run without a service, such as `--rate 20/s`. They replace a service's settings.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { durationMs } from '../../../engine/decisions/outcome/duration.ts';
import { largestCost } from '../../../engine/model/definitions/costs.ts';
import { maxTimeoutMs, type Upstream, upstreamSchema } from '../../../engine/model/definitions/definitions.ts';
import { maxPeriodSeconds } from '../../../engine/model/definitions/field-forms.ts';
import { integerOption } from '../../../system/integer-option.ts';

export interface Rate {
  readonly limit: number;
  /** Seconds. */
  readonly per: number;
}

export type PresetLimit = readonly [name: string, size: number];

export interface LocalFlags {
  readonly rate?: readonly Rate[] | undefined;
  readonly pace?: Upstream['pace'] | undefined;
  readonly concurrency?: number | undefined;
  /** Milliseconds. */
  readonly timeout?: number | undefined;
  readonly onUnknown?: 'resend' | 'hold' | undefined;
  readonly rule?: readonly string[] | undefined;
  readonly expect?: readonly string[] | undefined;
  readonly preset?: string | undefined;
  readonly presetLimit?: readonly PresetLimit[] | undefined;
  readonly packs?: boolean | undefined;
  readonly pack?: readonly string[] | undefined;
  readonly database?: string | undefined;
}

export const maxInFlight = 5_000;
const maxCalls = 1_000_000_000;
const units: ReadonlyArray<readonly [RegExp, number]> = [
  [/^(s|secs?|seconds?)$/, 1],
  [/^(m|mins?|minutes?)$/, 60],
  [/^(h|hrs?|hours?)$/, 3_600],
  [/^(d|days?)$/, 86_400],
  [/^(w|weeks?)$/, 604_800],
  // The longest month, so that no month has more calls.
  [/^months?$/, maxPeriodSeconds],
];

export function localOptions(command: Command): Command {
  return command
    .option(
      '--rate <n/period>',
      'at most so many calls, such as 20/s, 600/min, 190/10s or 10000/day; can be repeated',
      (text: string, before: readonly Rate[] = []) => [...before, parseRate(text)],
    )
    .addOption(
      new Option(
        '--pace <when>',
        "even: spread all calls at a --rate of a minute or less; auto: only after refusals (default: auto, or the preset's)",
      ).choices(upstreamSchema.shape.pace.unwrap().options),
    )
    .option('--concurrency <n>', 'at most so many calls at a time (default: 32)', integerOption(1, maxInFlight))
    .option(
      '--timeout <time>',
      "the time limit of each call, like 90s or 5min (default: 15s, or the preset's)",
      parseTimeout,
    )
    .addOption(
      new Option(
        '--on-unknown <what>',
        'if the answer to a call is lost (default: hold POST and PATCH, resend the others)',
      ).choices(['resend', 'hold']),
    )
    .option(
      '--rule <json>',
      'what a response means, as JSON or @file; also judges earlier answers; repeatable',
      collect,
    )
    .option(
      '--expect <pointer>',
      'fail a 2xx whose value there is empty, like /id; also judges earlier answers; repeatable',
      collect,
    )
    .option('--preset <name>', 'use the rules, limits and secrets of a well-known API (see "sluice presets")')
    .option(
      '--preset-limit <name=n>',
      'change a limit of the preset, like openai-tokens=2000000; repeatable',
      (text: string, before: readonly PresetLimit[] = []) => [...before, parsePresetLimit(text)],
    )
    .option('--packs', 'let rows share the calls to the bulk endpoints of the preset')
    .option('--pack <json>', 'a bulk endpoint whose calls rows share, as JSON or @file; repeatable', collect)
    .option('--database <url>', 'keep the calls in this PostgreSQL, not in .sluice; DATABASE_URL is ignored');
}

function collect(text: string, before: readonly string[] = []): string[] {
  return [...before, text];
}

export function parseRate(text: string): Rate {
  const [, calls, count = '1', unit = ''] =
    /^(\d+(?:\.\d+)?) *(?:\/|per) *(\d+)? *([a-z]+)$/.exec(text.trim().toLowerCase()) ?? [];
  const seconds = units.find(([spelling]) => spelling.test(unit))?.[1];
  if (seconds === undefined) {
    throw new InvalidArgumentError('Write the calls and their period, such as 20/s, 600/min, 190/10s or 10000/day.');
  }
  // 10.000 is ten thousand in many countries.
  if (/^[1-9]\d*\.\d{3}$/.test(calls!)) throw new InvalidArgumentError('Write the calls without a separator.');
  const rate = inWholeCalls(Number(calls), Number(count) * seconds);
  if (!(rate.limit >= 1 && rate.limit <= maxCalls && rate.per >= 1 && rate.per <= maxPeriodSeconds)) {
    throw new InvalidArgumentError(`It must be 1 to ${maxCalls} calls in a period of 1 second to 31 days.`);
  }
  return rate;
}

/** Never faster than given: 0.5/s is 1/2s, and 2.5/s is 2/s. */
function inWholeCalls(calls: number, per: number): Rate {
  return calls < 1 ? { limit: 1, per: Math.ceil(per / calls) } : { limit: Math.floor(calls), per };
}

export function parseTimeout(text: string): number {
  const ms = durationMs(text.trim().toLowerCase());
  if (ms !== null && ms >= 1 && ms <= maxTimeoutMs) return ms;
  throw new InvalidArgumentError('Write a time with its unit, such as 90s or 5min, of at most 2 hours.');
}

function parsePresetLimit(text: string): PresetLimit {
  const [, name, size] = /^([^=]+)=([1-9]\d*)$/.exec(text) ?? [];
  if (name !== undefined && Number(size) <= largestCost) return [name, Number(size)];
  throw new InvalidArgumentError(`Write a name and an integer from 1 to ${largestCost}, like openai-tokens=2000000.`);
}
