/**
 * The rate limit algorithm for a quota that resets by the calendar, such as 1,000 calls a day from midnight in
 * Europe/Berlin.
 *
 * It admits at most `limit` starts in every hour, day or month of a time zone. The API's day may begin a moment before
 * or after ours, so no call starts within `slack_ms` of an edge. In the state, `anchorUs` is the time of the first call
 * that the open window has admitted, and null while none is open.
 */
import { z } from 'zod';
import { type PeriodRule, usPerMs, usPerSecond, type WindowAlgorithm } from './algorithm.ts';
import { fixedWindow } from './fixed-window.ts';

const usPerHour = 3_600 * usPerSecond;

/**
 * The length of each period, which is stored as `per`. A month has its shortest length, so that no interval of `per`
 * seconds touches three windows.
 */
const secondsOf = { hour: 3_600, day: 86_400, month: 28 * 86_400 } as const;

const fields = {
  calendar: z
    .enum(['hour', 'day', 'month'])
    .optional()
    .describe('For `calendar_window`, in place of `per`: the length of a window'),
  timezone: z
    .string()
    .refine(isTimeZone, 'must be an IANA time zone such as Europe/Berlin')
    .optional()
    .describe('For `calendar_window`: the IANA time zone in which a window begins. Default: UTC'),
};

type CalendarRule = PeriodRule & {
  readonly calendar?: keyof typeof secondsOf | undefined;
  readonly timezone?: string | undefined;
};

export const calendarWindow = {
  fields,
  periodField: 'calendar',
  capacity: fixedWindow.capacity,
  bound: fixedWindow.bound,
  add: fixedWindow.add,

  complete: ({ calendar = 'day', timezone = 'UTC' }) => ({ calendar, timezone, per: secondsOf[calendar] }),

  endsUs: ({ anchorUs }, rule, nowUs) => boundaryUs(rule, anchorUs ?? nowUs, 1) - rule.slack_ms * usPerMs,

  // A call that is within `slack_ms` of an edge, on either side, waits until `slack_ms` after that edge.
  startsUs(rule, nowUs) {
    const slackUs = rule.slack_ms * usPerMs;
    const edgeUs = boundaryUs(rule, nowUs - slackUs, 1);
    return edgeUs - slackUs <= nowUs ? edgeUs + slackUs : nowUs;
  },

  roll: (state, rule, nowUs) =>
    state.anchorUs !== null && boundaryUs(rule, state.anchorUs, 1) <= nowUs
      ? { ...state, anchorUs: null, used: 0 }
      : state,

  freesUs(state, rule, nowUs, need) {
    const windows = Math.ceil((need - Math.max(0, rule.limit - state.used)) / rule.limit);
    return boundaryUs(rule, state.anchorUs ?? nowUs, windows) + rule.slack_ms * usPerMs;
  },
} satisfies WindowAlgorithm<CalendarRule>;

/** The end of the `count`th hour, day or month. The period that contains `atUs` is the first. */
export function boundaryUs({ calendar, timezone: zone = 'UTC' }: CalendarRule, atUs: number, count: number): number {
  const offsetUs = zoneOffsetUs(zone, atUs);
  // The hour that is repeated when clocks are set back is an hour of its own.
  if (calendar === 'hour') return (Math.floor((atUs + offsetUs) / usPerHour) + count) * usPerHour - offsetUs;
  const local = new Date((atUs + offsetUs) / usPerMs);
  const [year, month, day] = [local.getUTCFullYear(), local.getUTCMonth(), local.getUTCDate()];
  const next = calendar === 'month' ? Date.UTC(year, month + count) : Date.UTC(year, month, day + count);
  // The clocks may be set differently by then. If they are set forward at midnight, the day begins at that moment.
  const guessUs = next * usPerMs - offsetUs;
  const guessOffsetUs = zoneOffsetUs(zone, guessUs);
  const endsUs = next * usPerMs - guessOffsetUs;
  return zoneOffsetUs(zone, endsUs) === guessOffsetUs ? endsUs : guessUs;
}

/** By how much the clocks of a time zone are ahead of UTC at a moment. */
function zoneOffsetUs(timeZone: string, atUs: number): number {
  const text = formatOf(timeZone).format(atUs / usPerMs);
  const [, sign, hours, minutes] = /GMT(?:([+-])(\d\d):(\d\d))?/.exec(text)!;
  return (sign === '-' ? -1 : 1) * (Number(hours ?? 0) * 60 + Number(minutes ?? 0)) * 60 * usPerSecond;
}

/** Kept, because they are slow to make. There are some 400 time zones. */
const formats = new Map<string, Intl.DateTimeFormat>();

function formatOf(timeZone: string): Intl.DateTimeFormat {
  const known = formats.get(timeZone) ?? new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
  formats.set(timeZone, known);
  return known;
}

/** PostgreSQL reads names without a slash, such as CET, as offsets that never change. */
function isTimeZone(name: string): boolean {
  if (name !== 'UTC' && !/^[A-Za-z_]+\//.test(name)) return false;
  try {
    return formatOf(name) !== undefined;
  } catch {
    return false;
  }
}
