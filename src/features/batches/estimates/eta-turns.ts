/**
 * How much work of other lanes passes a gate together with the work of one lane. As in a claim, tenants take turns, then
 * the flows of a tenant by the weights of their queues, then the lanes of a flow.
 */

/** A number of calls, and what they cost together. */
export interface Work {
  readonly count: number;
  readonly cost: number;
}

export interface Rival extends Work {
  /** null: no stored lane, but one that a dry run would add, or one that stands for a lane that was not read. */
  readonly id: number | null;
  readonly tenant: string;
  readonly queue: string;
  readonly upstream: string;
  readonly weight: number;
}

type Lane = Omit<Rival, keyof Work>;

export function sumOf(parts: readonly Work[]): Work {
  return parts.reduce((a, b) => ({ count: a.count + b.count, cost: a.cost + b.cost }), { count: 0, cost: 0 });
}

/** Returns all work that passes until the last job of `own` has passed. @param unit what the turns of flows are measured in */
export function turnsAmong(rivals: readonly Rival[], unit: keyof Work): (lane: Lane, own: Work) => Work {
  const flowOf = ({ tenant, queue, upstream }: Lane) => `${tenant}/${queue}/${upstream}`;
  const lanesOf = Map.groupBy(rivals, flowOf);
  const flows = [...lanesOf.values()].map((lanes) => ({ ...lanes[0]!, ...sumOf(lanes) }));
  const flowsOf = Map.groupBy(flows, ({ tenant }) => tenant);
  return (lane, own) => {
    const beside = (lanesOf.get(flowOf(lane)) ?? []).filter(({ id }) => id === null || id !== lane.id);
    const flow = { ...lane, ...sumOf([own, ...beside.map((each) => upTo(each, 'count', own.count))]) };
    const ofTenant = (flowsOf.get(lane.tenant) ?? [])
      .filter((each) => flowOf(each) !== flowOf(lane))
      .map((each) => ({ ...each, ...upTo(each, unit, (flow[unit] / lane.weight) * each.weight) }))
      .concat(flow);
    const virtualTime = ofTenant.reduce((sum, each) => sum + each[unit] / each.weight, 0);
    const others = [...flowsOf].flatMap(([tenant, each]) => {
      const meanWeight = each.reduce((sum, { weight }) => sum + weight, 0) / each.length;
      return tenant === lane.tenant ? [] : upTo(sumOf(each), unit, virtualTime * meanWeight);
    });
    return sumOf([...ofTenant, ...others]);
  };
}

function upTo(work: Work, unit: keyof Work, max: number): Work {
  return work[unit] <= max ? work : { count: (work.count * max) / work[unit], cost: (work.cost * max) / work[unit] };
}
