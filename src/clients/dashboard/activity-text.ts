/** What the charts of the last hour or day show, in words. */
import type { History } from '../library/generated/api-types.ts';
import { timeLabel } from './chart-text.ts';
import { count, counted, duration } from './format.ts';

export type Period = History['periods'][number];

/** In the order of a bar, from below. */
export const outcomes = ['successes', 'throttles', 'failures'] as const;
const outcomeWords = { successes: 'succeeded', throttles: 'throttled', failures: 'failed calls' } as const;
export type Outcome = (typeof outcomes)[number];

/** A job can succeed after failed calls, so the words say what is counted. */
export function wordsFor(outcome: Outcome, periods: readonly Period[]): string {
  return outcome === 'failures' && total(periods, [outcome]) === 1 ? 'failed call' : outcomeWords[outcome];
}

export function secondsOf({ from, to }: Period): number {
  return (Date.parse(to) - Date.parse(from)) / 1000;
}

export function total(periods: readonly Period[], figures: readonly Outcome[] = outcomes): number {
  return periods.flatMap((period) => figures.map((figure) => period[figure] ?? 0)).reduce((sum, n) => sum + n, 0);
}

/** For each period, whether the figure is missing. The present period may not be written yet, which is no gap. */
export function gapsOf(periods: readonly Period[], figure: Outcome | 'backlog'): boolean[] {
  return periods.map((period, at) => period[figure] === null && at < periods.length - 1);
}

export function callsSummary({ periods, range }: History): string {
  if (periods.every(({ successes }) => successes === null)) return `There is no data for the last ${range}.`;
  const calls = total(periods);
  const ended =
    calls === 0
      ? `No call was counted in the last ${range}.`
      : `${counted(calls, 'call')} in the last ${range}: ${outcomesOf(periods)}.`;
  return ended + missing(periods, 'successes');
}

export function backlogSummary({ periods, range }: History): string {
  const known = periods.filter(({ backlog }) => backlog !== null);
  if (known.length === 0) return `There is no data for the last ${range}.`;
  const peak = known.reduce((highest, each) => (each.backlog! > highest.backlog! ? each : highest));
  const waited =
    peak.backlog === 0
      ? `No backlog was seen in the last ${range}.`
      : `The backlog was highest at ${timeLabel(secondsOf(peak), peak.from)}, with ${counted(peak.backlog!, 'job')}.`;
  return waited + missing(periods, 'backlog');
}

export function packsSummary(packs: NonNullable<History['packs']>, range: History['range']): string {
  const average = `${packs.jobs_per_call} ${packs.jobs_per_call === 1 ? 'job' : 'jobs'} per call`;
  return `${average} on average: ${counted(packs.calls, 'pack')} carried ${counted(packs.jobs, 'job')} in the last ${range}.`;
}

export function latencySummary({ latency, range }: History): string {
  if (!latency) return `No call was measured in the last ${range}.`;
  return `Latency in the last ${range}: ${percentilesOf(latency)}.`;
}

function percentilesOf({ median_ms, p95_ms }: NonNullable<History['latency']>): string {
  return `median ${duration(median_ms)}, 95th percentile ${duration(p95_ms)}`;
}

/** Shown on hover. */
export function periodText(period: Period): string {
  const { from, successes, backlog, latency } = period;
  return [
    `${timeLabel(secondsOf(period), from)} (${from.slice(0, 10)} ${from.slice(11, 16)} UTC)`,
    successes === null ? 'No data' : outcomesOf([period]),
    ...(backlog === null ? [] : [`Backlog: ${counted(backlog, 'job')}`]),
    ...(latency ? [`Latency: ${percentilesOf(latency)}`] : []),
  ].join('\n');
}

function outcomesOf(periods: readonly Period[]): string {
  return outcomes.map((outcome) => `${count(total(periods, [outcome]))} ${wordsFor(outcome, periods)}`).join(', ');
}

function missing(periods: readonly Period[], figure: Outcome | 'backlog'): string {
  const gaps = gapsOf(periods, figure).filter(Boolean).length;
  if (gaps === 0) return '';
  const ms = gaps * secondsOf(periods[0]!) * 1000;
  return ` There is no data for ${duration(ms)}.`;
}
