/**
 * Draws a few jobs, and each feature by itself. The definition may leave out what would help, but states nothing false.
 * The API hides an effect only behind a 5xx or no response, so never behind a 403 or a 429.
 * Every third seed has an API with the habits of a middleware for idempotency keys: slow calls behind a gateway, and stored errors.
 */
import { outboundKey } from '../../../../src/engine/decisions/requests/outbound-key.ts';
import { Dice } from '../dice.ts';
import { withKeyHabits, withNextSteps } from './draw-keys.ts';
import type { Act, Api, Fault, Job, Packs, Scenario, Setting } from './scenario.ts';

const questionReplies = [429, 401, 403, 404, 500, 503, 'reset', 'timeout', 'no connection', 'page'] as const;
const searches = ['exact', 'exact', 'exact', 'single', 'path', 'path', 'paged', 'paged', 'paged', 'fuzzy'] as const;
const bucket = (per: number) => ({ limit: 1, per, algorithm: 'token_bucket', burst: 1 });

export function drawEvidence(seed: number): Scenario {
  const dice = new Dice(seed);
  const rare = dice.next();
  if (rare < 0.005) return { ...changingRecord(12, 2), seed };
  if (rare < 0.015) return { ...retriedBacklog(dice.int(5, 6)), seed };
  const middleware = seed % 3 === 0;
  const shares = middleware
    ? { lookups: 0.3, follow: 0.1, packs: 0.25, keys: 1, fifo: 0.2 }
    : { lookups: 0.65, follow: 0.35, packs: 0.45, keys: 0.25, fifo: 0.2 };
  const has = Object.fromEntries(Object.entries(shares).map(([name, share]) => [name, dice.next() < share])) as Has;
  has.middleware = middleware;
  // The other times grow with this one, so that a long seed costs few requests too.
  const longestS = has.follow ? dice.pick([4, 60, 60, 600, 10_800]) : 60;
  const hasRetryPeriod = dice.next() < 0.7;
  const api = drawApi(dice, has, longestS, hasRetryPeriod);
  const tenants = Array.from({ length: dice.pick([1, 1, 1, 2]) }, () => dice.pick(['default', 'north']));
  const keyPrefix = dice.pick(['key-', 'key-', 'INV/2026/', 'Nr. ü&+#']);
  const jobs = drawJobs(dice, has, api, tenants.length, longestS);
  const writesHashes = dice.next() < 0.1;
  const hashOf = ({ shop }: Job, job: number) =>
    outboundKey({ tenant: tenants[shop]!, key: keyPrefix + job, keySource: 'given' });
  const delayS = (api.searchLagS ?? 0) + (api.lateS ?? 0);
  const scenario: Scenario = {
    seed,
    tenants,
    keyPrefix,
    api,
    jobs: writesHashes ? jobs.map((each, job) => ({ ...each, reference: hashOf(each, job) })) : jobs,
    ...drawPerson(dice, has, jobs.length, longestS),
    ...(has.lookups && {
      lookups: {
        // Without rules, a definition states that each record is finished.
        ...dice.maybe(api.stores === 'unfinished' ? 1 : api.stores ? 0.5 : 0.15, { hasRules: true }),
        ...dice.maybe(0.85, { absentAfterS: delayS }),
      },
    }),
    ...(has.follow && {
      follow: {
        get: dice.pick(['/tasks/{/id}', '{header:location}']),
        every_s: dice.next() < 0.05 ? 1 : longestS / 2,
        // Beside lookups, `for_s` states that no operation takes longer.
        for_s: longestS * dice.pick([1.5, 3, has.lookups ? 1 : 0.5]),
      },
    }),
    ...(has.packs && { packs: drawPacks(dice, api) }),
    ...(has.fifo && { isFifo: true }),
    upstream: {
      retry: {
        base_ms: 20_000,
        // A sealed pack that is too slow is repeated for all of this time.
        ...(hasRetryPeriod ? { for_s: api.slow ? 200 : 86_400 } : { max_attempts: dice.int(1, 3) }),
      },
      // Two sealed packs that always fail look like an outage, which would last for a day.
      outage: { max_s: 300, ...dice.maybe(0.4, { failures: 2 }) },
      ...dice.maybe(0.12, { retry_statuses: [408, 500, 502, 503, 504] }),
    },
    limits: [
      dice.maybe(api.token ? 0.6 : 0.2, { limit: 2, per: dice.pick([10, longestS]), by_partition: tenants.length > 1 }),
      dice.maybe(0.1, dice.pick([bucket(10), { limit: 100, per: 1, max_in_flight: 1 }])),
    ].filter((limit) => limit !== undefined),
    ...dice.maybe(0.15, { hasHostPerShop: true }),
    ...dice.maybe(0.25, {
      lostLeases: dice.several(1, 2, () => ({
        request: dice.int(1, 5),
        ...dice.maybe(0.5, { frozenS: dice.pick([10, 15.1, 17, 90]) }),
      })),
    }),
  };
  return withNextSteps(dice, middleware ? withKeyHabits(dice, scenario) : scenario);
}

type Has = Record<'lookups' | 'follow' | 'packs' | 'keys' | 'fifo' | 'middleware', boolean>;

function drawApi(dice: Dice, has: Has, longestS: number, hasRetryPeriod: boolean): Api {
  const delays = {
    ...dice.maybe(0.3, { searchLagS: dice.pick([3, 20]) }),
    ...dice.maybe(has.keys || has.follow ? 0 : 0.2, { lateS: 40 }),
    ...(has.middleware && !has.follow && { lateS: dice.pick([3, 25, 50]) }),
  };
  const isPrompt = !has.follow && Object.keys(delays).length === 0;
  const loose = [...searches, dice.pick(['unfiltered', 'forbidden'])];
  // Under `for_s`, a job that always gets a 500 would make a seed expensive.
  const refusal = dice.pick([400, 403, 409, 422, hasRetryPeriod ? 400 : 500]);
  const tooLarge = dice.pick([{ reply: 413 }, { reply: 504 }, { reply: 'timeout', applies: 'all' }]);
  const atomic = 'all or nothing';
  return {
    bulk: dice.pick([atomic, has.packs || !has.follow ? 'partial' : atomic, has.follow ? atomic : 'one status']),
    refusal,
    ...dice.maybe(refusal === 403 ? 0 : 0.3, { isTerse: true }),
    ...dice.maybe(0.25, { reorders: true }),
    search: dice.pick(has.lookups ? loose : ['exact', isPrompt ? 'single' : 'exact']),
    ...delays,
    ...dice.maybe(has.lookups ? 0.2 : 0, { hasBranches: true }),
    ...dice.maybe(has.lookups ? 0.35 : 0, { stores: dice.pick(['failed', isPrompt ? 'failed' : 'unfinished']) }),
    ...(has.follow && {
      operations: { showsBy: dice.pick(['body', 'body', 'status']), ...dice.maybe(0.15, { keptS: longestS }) },
    }),
    // The short time has passed when the person comes.
    ...(has.keys && { keyTtlS: dice.pick([150, 86_400]) }),
    ...dice.maybe(0.25, { token: { lifeS: Math.max(45, longestS * 0.6), isLifeStated: dice.next() < 0.4 } }),
    ...dice.maybe(has.packs && !has.follow ? 0.1 : 0, { slow: { ...tooLarge, above: dice.int(1, 2) } }),
    ...dice.maybe(0.35, {
      questionFaults: dice.several(1, 3, () => dice.maybe(0.7, { reply: dice.pick(questionReplies) }) ?? null),
    }),
    ...dice.maybe(0.15, {
      outage: {
        ...dice.pick([{ reply: 429 }, { reply: 503 }, { reply: 'no connection' }, { reply: 502 }, { reply: 500 }]),
        fromS: dice.pick([0, 0.1, longestS / 4]),
        forS: dice.pick([10, 40, 120]),
        hits: dice.pick(['all', 'all', 'calls', 'questions']),
      },
    }),
  };
}

function drawJobs(dice: Dice, has: Has, api: Api, shops: number, longestS: number): Job[] {
  const valueShare = has.fifo ? 0 : dice.pick([0, 0, 0, 0.4, 0.6]);
  const isOrdered = !has.fifo && dice.next() < 0.3;
  const [hasPriorities, hasExpiry] = [!has.fifo && dice.next() < 0.3, dice.next() < 0.3];
  const [mayExist, mayBeBusy] = [
    !has.follow && !has.middleware && api.refusal !== 409,
    has.follow || api.bulk === 'partial',
  ];
  const flaws = ['invalid', 'invalid', mayExist ? 'exists' : 'invalid', mayBeBusy ? 'busy' : 'invalid'] as const;
  let atS = 0;
  return dice.several(2, dice.pick([2, 3, 4]), (nth) => {
    if (nth > 0) atS += dice.pick([0, 0, 0, 0, 0, 0.1, longestS / 3]);
    const kind = dice.next() < valueShare ? 'value' : dice.next() < 0.85 ? 'order' : dice.pick(['refund', 'stock']);
    const isOrder = kind === 'order' || kind === 'value';
    return {
      atS,
      shop: dice.pick([0, 0, shops - 1]),
      kind,
      ...((isOrdered || kind === 'value') && { orderingKey: dice.pick(['first', 'first', 'second']) }),
      ...(hasPriorities && { priority: dice.int(0, 2) }),
      ...dice.maybe(hasExpiry && kind !== 'value' ? 0.7 : 0, { expiresAfterS: dice.pick([0.15, 5, longestS]) }),
      ...dice.maybe(isOrder ? (api.stores ? 0.5 : 0.22) : 0, { flaw: dice.pick(flaws) }),
      ...(has.follow && isOrder && { takesS: dice.pick([1, longestS / 2, longestS]) }),
      ...dice.maybe(has.follow && isOrder ? 0.05 : 0, { vanishes: dice.pick(['applied', 'dropped']) }),
      ...dice.maybe(nth === 0 && has.lookups ? 0.9 : 0.4, {
        faults: dice.several(1, dice.pick([1, 2]), () => drawFault(dice, has, api, isOrder)),
      }),
    };
  });
}

function drawFault(dice: Dice, has: Has, { bulk }: Api, isOrder: boolean): Fault {
  const isListed = has.packs && !has.follow && isOrder;
  if (isListed && bulk !== 'all or nothing' && dice.next() < 0.2)
    return { reply: dice.pick([401, 408, 429, 500, 503]), applies: 'all but the last' };
  if (dice.next() < 0.3)
    return { reply: dice.pick([401, 403, 429, 500, 503, 504, 'reset', 'timeout', 'no connection']) };
  const unclear = isListed ? 'short' : has.follow && isOrder ? 202 : 'reset';
  return { reply: dice.pick(['reset', 'timeout', unclear, 408, 500, 502, 503, 503, 504]), applies: 'all' };
}

function drawPacks(dice: Dice, { bulk, refusal, isTerse, reorders, operations }: Api): Packs {
  const refusals = operations ? [422] : [...new Set([refusal, 409])].filter((status) => status < 500);
  const isAtomic = bulk === 'all or nothing';
  const ofErrors = ['errors by key', isAtomic ? 'nothing' : 'errors by index'] as const;
  return {
    matchesBy: dice.pick(['key', 'index', 'echo', reorders ? 'echo' : 'position', ...ofErrors]),
    max_items: dice.pick([2, 4, 4]),
    ...dice.maybe(0.15, { repeatable: true }),
    ...dice.maybe(isAtomic ? 0.6 : 0, { split_on: refusals }),
    ...dice.maybe(bulk === 'one status' && !isTerse ? 0.3 : 0, { statuses: [200, ...refusals] }),
  };
}

/** No act shares its instant with a submission or the end of a first call. */
function drawPerson(dice: Dice, has: Has, jobs: number, longestS: number) {
  const drawTime = () => dice.pick([0.11, 0.11, 0.51, 5.01, longestS * 0.7 + 0.01, longestS * 2 + 0.01]);
  const drawPause = () => dice.pick([0.02, 1, longestS * 2]);
  const acts: Act[] = [];
  let setting: Setting = {};
  const drawJob = () => dice.pick([0, dice.int(0, jobs - 1)]);
  const retryAt = (atS: number) =>
    acts.push({ atS, job: drawJob(), does: 'retry', by: dice.pick(['id', 'batch', 'redrive']) });
  const cancelAt = (atS: number, undoShare = 0.9) => {
    const job = drawJob();
    acts.push({ atS, job, does: 'cancel', by: dice.pick(['id', 'filter', 'batch']) });
    if (dice.next() < undoShare)
      acts.push({ atS: atS + drawPause(), job, does: 'retry', by: dice.pick(['id', 'filter', 'filter', 'batch']) });
  };
  const editAt = (atS: number, to: Setting) => {
    acts.push({ atS, does: 'edit', to });
    if (dice.next() < 0.8) dice.pick([cancelAt, retryAt])(atS + 0.02);
  };
  if (dice.next() < 0.35) cancelAt(drawTime(), 0.6);
  if (dice.next() < 0.1) retryAt(drawTime() + drawPause());
  if (dice.next() < 0.2) acts.push({ atS: drawTime(), does: 'erase', job: drawJob() });
  if (has.lookups && dice.next() < 0.2) {
    setting = { lacksLookups: true };
    editAt(drawTime() + drawPause(), { lacksLookups: false });
  }
  if (has.follow && dice.next() < 0.12) {
    setting = { ...setting, wrongGet: dice.pick(['/task/{/id}', '/tasks/{/uid}', '{header:operation}']) };
    editAt(drawTime(), { wrongGet: null });
  }
  if (dice.next() < 0.15) {
    const [atS, baseUrl] = [drawTime(), dice.pick(['slash', 'other'])];
    if (baseUrl === 'other') acts.push({ atS, does: 'edit', to: { baseUrl } });
    editAt(atS + drawPause(), { baseUrl: baseUrl === 'other' ? 'usual' : baseUrl });
  }
  return { setting, acts: acts.toSorted((a, b) => a.atS - b.atS), ...dice.maybe(0.3, { readsOverview: true }) };
}

/** Good orders at an API without faults or idempotency keys. The jobs and the fields override that. */
export function plain(jobs: readonly Partial<Job>[], fields: Partial<Scenario> = {}, api: Partial<Api> = {}): Scenario {
  const operations = fields.follow && ({ showsBy: 'body' } as const);
  return {
    seed: 1,
    tenants: ['default'],
    keyPrefix: 'key-',
    jobs: jobs.map((job) => ({ atS: 0, shop: 0, kind: 'order', ...job })),
    acts: [],
    upstream: { retry: { for_s: 86_400, base_ms: 20_000 } },
    ...fields,
    api: { bulk: 'all or nothing', refusal: 400, search: 'exact', operations, ...api },
  };
}

/** Between two calls, a new value of one refused record arrives, and so many good records. */
export function changingRecord(rounds: number, good: number): Scenario {
  const periodS = 10;
  const jobs = Array.from({ length: rounds * (good + 1) }, (_, job): Partial<Job> => {
    const atS = Math.max(0, Math.floor(job / (good + 1)) - 0.5) * periodS;
    if (job % (good + 1) > 0) return { atS, kind: 'value', orderingKey: `good-${job}` };
    return { atS, kind: 'value', orderingKey: 'bad', flaw: 'invalid' };
  });
  const packs = { matchesBy: 'key', max_items: 100 } as const;
  const currentFromS = 0.75 * rounds * periodS;
  return plain(jobs, { packs, upstream: { retry: {} }, limits: [bucket(periodS)], currentFromS });
}

/** A cancelled batch is retried while a newer job follows an operation that the API soon forgets. */
function retriedBacklog(size: number): Scenario {
  const acts = [
    { atS: 0.11, does: 'cancel', by: 'batch', job: 0 },
    { atS: 25, does: 'retry', by: 'batch', job: 0 },
  ] as const;
  const follow = { get: '/tasks/{/id}', every_s: 1, for_s: 60 };
  const operations = { showsBy: 'body', keptS: 45 } as const;
  return plain([...Array(size).fill({}), { atS: 1 }], { acts, follow, limits: [bucket(10)] }, { operations });
}
