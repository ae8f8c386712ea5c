/** Stories in which jobs keep failing for hours, because the upstream has `for_s`. */
import { Dice } from '../dice.ts';
import {
  daily,
  dayS,
  type Event,
  every,
  forADay,
  hourS,
  inOrder,
  type QuietScenario,
  withoutKeys,
} from './scenario.ts';

const patient = { seed: 1, definition: forADay, outages: [] };

export const sixBadRecords: QuietScenario = {
  ...patient,
  limit: daily(1000),
  events: inOrder(
    every(288, 300),
    every(0, 6, (nth) => ({ atS: 100 + 600 * nth, bad: { status: 500 } })),
  ),
};

/** Ten shops share 300 calls a day. The 60 events of one shop get a 500. @param gapS between these events */
export function brokenShop(gapS: number): QuietScenario {
  return {
    ...patient,
    limit: daily(300),
    events: inOrder(
      every(720, 120, (nth) => ({ account: nth % 9 })),
      every(0, 60, (nth) => ({ atS: 100 + gapS * nth, account: 9, bad: { status: 500 } })),
    ),
  };
}

export function unreliableApi(jobs: number, limit: QuietScenario['limit'] & {}): QuietScenario {
  return { ...patient, limit, failureRate: 0.3, events: every(0, jobs) };
}

const arrivals = new Dice(1);

/** The times are random, so that several bad jobs sometimes arrive in a row. */
export const brokenPath: QuietScenario = {
  ...patient,
  events: inOrder(
    every(0, 120, () => ({ atS: arrivals.int(0, hourS) })),
    every(0, 120, () => ({ atS: arrivals.int(0, hourS), path: '/invoices', bad: { status: 502 } })),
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

/** Four bad records, and a good one each hour, under 250 calls a day. */
export function fourBadRecords(fields: (nth: number) => Partial<Event> = () => ({})): QuietScenario {
  const bad = every(0, 4, (nth) => ({ atS: 100 + 600 * nth, bad: { status: 500 }, ...fields(nth) }));
  return { ...patient, limit: daily(250, 'sliding_window'), events: inOrder(every(hourS, 24), bad) };
}

export const healingRecords = fourBadRecords(() => ({ healsAtS: 10 * hourS }));

export const healingInLastHour = fourBadRecords(() => ({ atS: 100, healsAtS: 23.5 * hourS }));

/** The bad records arrive together with a good one. */
export const badRecordsInPacks: QuietScenario = { ...fourBadRecords(() => ({ atS: hourS })), packSize: 10 };

export const slowOrderedRecords: QuietScenario = {
  ...patient,
  definition: { ...forADay, timeout_ms: 30_000 },
  limit: daily(250),
  callS: 20,
  events: inOrder(
    every(hourS, 24, (nth) => ({ record: `order-${nth % 12}` })),
    every(600, 4, (nth) => ({ record: `order-${nth}`, bad: { status: 504 } })),
  ),
};

export const badRecordInEachAccount: QuietScenario = {
  ...patient,
  limit: daily(500),
  events: inOrder(
    every(1800, 48, (nth) => ({ account: nth % 10 })),
    every(0, 10, (account) => ({ atS: 100 + 600 * account, account, bad: { status: 500 } })),
  ),
};

/** Three of six endpoints die after an hour. All share one quota. */
export const dyingEndpoints: QuietScenario = {
  ...patient,
  limit: daily(600),
  hasHostPerAccount: true,
  events: every(1800, 48, (nth) => ({ account: nth % 6, ...(nth % 6 >= 3 && { bad: { status: 503 } }) })),
  outages: [3, 4, 5].map((account) => ({ account, status: 503, fromS: hourS, forS: dayS })),
  untilS: dayS,
};
