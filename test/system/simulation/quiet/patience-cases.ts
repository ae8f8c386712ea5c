/** Stories in which jobs keep failing for hours, because the upstream has `for_s`. */
import { dayS, every, forADay, hourS, inOrder, type QuietScenario, withoutKeys } from './scenario.ts';

const patient = { seed: 1, definition: forADay, outages: [] };

export function daily(limit: number, algorithm = 'fixed_window') {
  return { limit, per: dayS, algorithm };
}

export const sixBadRecords: QuietScenario = {
  ...patient,
  limit: daily(1000),
  events: inOrder(
    every(288, 300),
    every(0, 6, (nth) => ({ atS: 100 + 600 * nth, bad: { status: 500 } })),
  ),
};

export const brokenPath: QuietScenario = {
  ...patient,
  events: inOrder(
    every(30, 120),
    every(0, 120, (nth) => ({ atS: 15 + 30 * nth, path: '/invoices', bad: { status: 502 } })),
  ),
  untilS: hourS + 300,
};

export const longOutageUnderQuota: QuietScenario = {
  ...patient,
  limit: daily(1000),
  events: every(hourS, 20),
  outages: [{ status: 503, fromS: 0, forS: 22 * hourS }],
};

export function thirtyHoursWithoutKeys(method: 'GET' | 'PUT'): QuietScenario {
  return {
    ...patient,
    definition: { retry: { for_s: 3 * dayS }, ...withoutKeys },
    events: [{ atS: 0, method }],
    outages: [{ status: 500, fromS: 0, forS: 30 * hourS }],
  };
}

export const pausedAfterOneFailure: QuietScenario = {
  ...patient,
  events: [{ atS: 0, method: 'GET' }],
  outages: [{ status: 500, fromS: 0, forS: 1 }],
  pause: { fromS: 0.03, forS: 25 * hourS },
};
