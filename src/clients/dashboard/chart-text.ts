/** The scales and labels of charts, and what the chart of a limit shows in words. */
import type { RateWindowPeriods } from '../library/generated/api-types.ts';
import { count, counted, duration } from './format.ts';

export type Period = RateWindowPeriods['periods'][number];

const brief = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });

/** Leaves room above the line for its label. */
export function topOf({ periods, bound }: RateWindowPeriods): number {
  return 1.15 * Math.max(1, bound ?? 0, ...periods.map(({ starts }) => starts));
}

/** Round steps from 0, with their labels. */
export function ticksOf(top: number): Array<readonly [number, string]> {
  const unit = 10 ** Math.max(0, Math.floor(Math.log10(top / 5)));
  const step = unit * [1, 2, 5, 10].find((factor) => unit * factor * 5 >= top)!;
  const values = Array.from({ length: Math.floor(top / step) + 1 }, (_, nth) => nth * step);
  return values.map((value) => [value, brief.format(value)]);
}

export function periodName({ calendar, per }: RateWindowPeriods): string {
  return calendar ?? duration(per * 1000);
}

/** In local time, with as much detail as tells periods of `per` seconds apart. */
export function timeLabel(per: number, at: string): string {
  const [, month, day, year, time = ''] = new Date(at).toString().split(' ');
  const date = `${Number(day)} ${month}`;
  // The days of another time zone do not begin at midnight.
  if (per >= 86_400 && time === '00:00:00') return per >= 7 * 86_400 ? `${date} ${year}` : date;
  if (per >= 7 * 86_400) return `${date} ${year}, ${time.slice(0, 5)}`;
  if (per >= 1_800) return `${date}, ${time.slice(0, 5)}`;
  return per >= 60 ? time.slice(0, 5) : time;
}

/** Whether the limit was kept, and what else happened. */
export function summaryOf(history: RateWindowPeriods): string {
  const { periods, quota, bound, shortened } = history;
  const sum = (name: 'starts' | 'throttles' | 'underestimated') => periods.reduce((all, each) => all + each[name], 0);
  const present = periods.filter((each) => !each.before_change);
  const max = Math.max(0, ...present.map(({ starts }) => starts));
  const over = present.filter(({ starts }) => bound !== null && starts > bound).length;
  const since = present.length < periods.length ? ' since the last change' : '';
  const fullest = `The fullest period${since} had ${counted(max, 'start')}`;
  const verdict =
    bound === null
      ? `${fullest}.${quota === null ? '' : ` The limit of ${count(quota)} applies to each process.`}`
      : over === 0
        ? `The limit was kept. ${fullest}, of ${count(bound)} allowed.`
        : `${counted(over, 'period')} had more than the ${count(bound)} allowed. ${fullest}.`;
  return [
    max > 0 ? verdict : `No call has started in these periods${since}.`,
    sum('throttles') > 0 && `The upstream throttled ${counted(sum('throttles'), 'call')}.`,
    sum('underestimated') > 0 && `Answers reported a cost of ${count(sum('underestimated'))} beyond the estimates.`,
    shortened && 'Earlier calls are too many to count here, so the first period may be incomplete.',
  ]
    .filter(Boolean)
    .join(' ');
}
