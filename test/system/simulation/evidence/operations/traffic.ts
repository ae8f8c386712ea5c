/** Judges the API's log alone: where the requests went, how close together they came, and how many were polls. */
import { isPollOf, type LoggedRequest, type OperationApi } from './api.ts';
import { type Limit, type OperationScenario, originOf } from './scenario.ts';

const tooManyPolls = 50;

export function* checkTraffic(
  scenario: OperationScenario,
  { operations, log }: Pick<OperationApi, 'operations' | 'log'>,
) {
  const { jobs, limits = [] } = scenario;
  const requests = log.filter(({ kind, fault }) => kind !== 'token' && fault?.reply !== 'no connection');
  for (const [nth, request] of requests.entries()) {
    const { kind, shop, url } = request;
    const isForeign = request.jobs.some((job) => jobs[job]!.shop !== shop);
    if (isForeign || url.origin !== originOf(scenario, shop)) yield `a ${kind} has the credentials of another shop`;
    if (kind === 'poll' && !operations.some((each) => isPollOf(each, request))) yield 'a poll names no operation';
    for (const [at, limit] of limits.entries()) {
      if (exceeds(limit, request, requests.slice(0, nth))) yield `a ${kind} exceeds limit ${at}`;
    }
  }
  for (const operation of operations) {
    const untilS = Math.min(operation.endS, operation.atS + 3600);
    // One more poll reads the end.
    const polls = requests.filter((each) => isPollOf(operation, each) && each.atS < untilS).length + 1;
    // A person's retry begins the polls anew.
    const rounds = 1 + operation.jobs.filter((job) => jobs[job]!.act?.kind === 'cancel').length;
    if (polls >= tooManyPolls * rounds) yield `an operation costs ${polls} polls in an hour`;
  }
}

function exceeds(limit: Limit, { shop, atS }: LoggedRequest, earlier: readonly LoggedRequest[]): boolean {
  const counted = earlier.filter((each) => !limit.by_partition || each.shop === shop);
  if (counted.filter((each) => each.atS > atS - limit.per).length >= limit.limit) return true;
  return counted.filter(({ endS }) => endS > atS).length >= (limit.max_in_flight ?? Number.POSITIVE_INFINITY);
}
