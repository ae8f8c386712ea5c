/**
 * Estimates how long a run without a service will take, for `--dry-run`. It counts the calls of the file, and takes
 * into account what earlier runs have used of each rate limit. A dry run must neither create a database nor store its
 * limits. So this file passes them straight to the estimate that the service uses for a batch (eta.ts), and describes
 * the calls as one lane.
 */

import { type CountedCalls, countCalls, type PackRules } from '../../../engine/decisions/items/count-calls.ts';
import { type BodyRules, examineBody } from '../../../engine/decisions/items/examine-body.ts';
import type { StoredWindow } from '../../../engine/io/windows/read-rate-windows.ts';
import { type BatchLane, projectEnd } from '../../../features/batches/estimates/eta.ts';
import { readItem } from '../../../features/submit/read-item.ts';
import { systemClock } from '../../../system/clock.ts';
import { parseJson } from '../../../system/json/json-pointer.ts';
import { JsonReader, writtenMember } from '../../../system/json/json-reader.ts';
import type { LineDefaults } from '../../library/index.ts';
import type { Calls } from '../../spreadsheet/calls/calls.ts';
import type { Forecast } from '../../spreadsheet/submission/dry-run.ts';
import { HashIndex, hashOf } from '../../spreadsheet/submission/hash-index.ts';
import type { Rejections } from '../../spreadsheet/submission/rejections.ts';
import { hasRows } from '../../spreadsheet/submission/submission.ts';
import { invalidItems, itemContext } from '../items.ts';
import type { LocalPlan } from './plan.ts';

type Rules = PackRules & Pick<BodyRules, 'limits'>;

/** @param used what earlier runs have used of the limits */
export async function forecastLocal(
  { upstream, definition, rateLimits }: LocalPlan,
  calls: Calls,
  defaults: LineDefaults,
  used: readonly StoredWindow[],
): Promise<Forecast> {
  const rejections = await invalidItems(calls, defaults);
  const rules = [...rateLimits].map(([name, limit]) => ({ ...limit, name }));
  const windowsOf = (name: string) => ({ '': { state: used.find(({ limit }) => limit === name)?.state ?? null } });
  const work = await countWork(calls, defaults, rejections, { packs: definition.packs ?? null, limits: rules });
  // With `packs`, several jobs share one call to a bulk endpoint, so there can be fewer calls than jobs.
  const packedCalls = definition.packs && work.calls < work.jobs ? work.calls : undefined;
  const lane: BatchLane = {
    ready: { count: work.calls, cost: work.cost },
    costFactors: Object.fromEntries(Object.entries(work.costs).map(([name, sum]) => [name, sum / work.cost])),
    id: 0,
    tenant: '',
    queue: '',
    upstream,
    partitionKey: '',
    weight: 1,
    limits: [...rateLimits.keys()],
    fifo: false,
    isEven: definition.pace === 'even',
    hasOwnHost: false,
    paces: [],
    quota: null,
    scheduled: null,
  };
  const nowUs = used[0]?.nowUs ?? Math.round(systemClock.wallMs() * 1_000);
  // The estimate applies `max_in_flight` only once it has seen a call end, and a dry run makes none. So the lowest
  // `max_in_flight` is passed as the number of worker slots. Every plan has one, for `--concurrency`.
  const slots = Math.min(...rules.flatMap(({ max_in_flight }) => max_in_flight ?? []));
  const inFlight = lane.ready.count > slots ? rules.find(({ max_in_flight }) => max_in_flight === slots) : undefined;
  const end = projectEnd({
    nowUs,
    lanes: lane.ready.count === 0 ? [] : [lane],
    limits: new Map(rules.map((rule) => [rule.name, { rule, windows: windowsOf(rule.name) }])),
    slots,
    obstacles: [],
    busy: [],
    totals: [],
    orders: [],
    running: 0,
    observed: { callsPerJob: 1, callMs: null, perSecond: null },
  });
  if (end === null) return { ...rejections.forecast(), packedCalls };
  return {
    ...rejections.forecast(),
    packedCalls,
    seconds: (end.atUs - nowUs) / 1e6,
    limitedBy: end.limitedBy ?? inFlight?.name,
  };
}

async function countWork(
  calls: Calls,
  defaults: LineDefaults,
  rejections: Rejections,
  rules: Rules,
): Promise<CountedCalls> {
  // Each row is one call of cost 1, unless rows share bulk calls or a limit reads the cost from the body. The table
  // then need not be read again.
  if (hasRows(calls) && !rules.packs && !rules.limits.some(({ cost_from }) => cost_from)) {
    return { jobs: calls.distinct, calls: calls.distinct, cost: calls.distinct, costs: {} };
  }
  return countCalls(distinctJobs(calls, defaults, rejections, rules), rules);
}

/**
 * The valid jobs, one for each key. An item is added to `rejections` if it lacks the id that its bulk endpoint needs,
 * or if it conflicts with an earlier item.
 */
async function* distinctJobs(calls: Calls, defaults: LineDefaults, rejections: Rejections, rules: Rules) {
  const context = itemContext(defaults);
  const keys = new HashIndex();
  let index = -1;
  for await (const text of calls.items()) {
    if (rejections.rejected[++index] === 1) continue;
    const item = parseJson(text);
    if (typeof item !== 'object' || item === null || Array.isArray(item)) continue;
    const { job } = readItem(item, writtenMember(new JsonReader(text), 'body', item), index, context);
    if (job === null) continue;
    const { costs, issue } = examineBody(job, { ...rules, contentType: null });
    if (issue?.code === 'missing_pack_key') {
      rejections.add(index, [issue]);
      continue;
    }
    // The index has room for 32 bits of the request's hash.
    const [key, request] = [hashOf(job.key), hashOf(job.fingerprint) >>> 0];
    const known = keys.get(key);
    if (known === undefined) {
      keys.set(key, request);
      yield { ...job, costs };
    } else if (known !== request)
      rejections.add(index, [{ message: 'an earlier line has its key and another request' }]);
  }
}
