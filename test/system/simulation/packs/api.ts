/** A bulk endpoint that writes a record for each element that it applies. While it knows a key, it applies no element twice under it. */
import type { OutboundRequest } from '../../../../src/engine/decisions/requests/outbound-request.ts';
import type { CallResult } from '../../../../src/engine/model/jobs/outcome.ts';
import { response } from '../../../support/packed-jobs.ts';
import type { SimulatedApi } from '../service/world.ts';
import type { Fault, PackScenario } from './scenario.ts';

interface Call {
  /** Indexes in the scenario. */
  readonly jobs: readonly number[];
  readonly key?: string;
  readonly atS: number;
}

export interface BulkRecord {
  readonly job: number;
  readonly call: Call;
}

const callMs = 200;

export class BulkApi implements SimulatedApi {
  readonly records: BulkRecord[] = [];
  calls = 0;
  readonly #scenario: PackScenario;
  readonly #faultsOfJobs: Fault[][];

  constructor(scenario: PackScenario) {
    this.#scenario = scenario;
    this.#faultsOfJobs = scenario.jobs.map(({ faults = [] }) => [...faults]);
  }

  receive({ headers, body, timeoutMs }: OutboundRequest, atS: number, sentAfterMs: number) {
    this.calls += 1;
    const jobs = JSON.parse(String(body)).inputs.map(({ job }) => job);
    const call = { jobs, key: headers['idempotency-key'], atS };
    const fault = this.#takeFault(call);
    const result = this.#respond(call, fault);
    return {
      result: result.kind === 'not_sent' ? result : { ...result, sentAfterMs },
      tookMs: fault?.reply === 'timeout' ? timeoutMs : callMs,
    };
  }

  #takeFault({ jobs, atS }: Call): Fault | undefined {
    const { outage, endpoint } = this.#scenario;
    if (outage && atS >= outage.fromS && atS < outage.fromS + outage.forS) return outage;
    if (endpoint.slow && jobs.length > endpoint.slow.above) return endpoint.slow;
    return this.#faultsOfJobs.find((faults, job) => faults.length > 0 && jobs.includes(job))?.shift();
  }

  #respond(call: Call, fault?: Fault): CallResult {
    const { kind, refusal, isTerse } = this.#scenario.endpoint;
    const { reply, applies } = fault ?? { applies: 'all' };
    const results = applies && this.#apply(call, applies);
    if (reply === 'no connection') return { kind: 'not_sent', code: 'ECONNREFUSED', error: reply };
    if (reply === 'reset' || reply === 'timeout')
      return { kind: 'no_answer', reason: reply, error: reply, sentAfterMs: 0 };
    if (typeof reply === 'number') return failure(reply, applies === 'all' ? {} : { results });
    const flaw = call.jobs.map((job) => this.#scenario.jobs[job]!.flaw).find(Boolean);
    if (flaw && kind !== 'partial') return failure(flaw === 'exists' ? 409 : refusal, isTerse ? {} : { results });
    return response(200, { results: results!.slice(reply === 'short' ? 1 : 0) });
  }

  /** Returns the results, if there are any. */
  #apply(call: Call, applies: Fault['applies']): object[] | undefined {
    const { endpoint, jobs } = this.#scenario;
    if (endpoint.kind === 'all or nothing' && call.jobs.some((job) => jobs[job]!.flaw)) return undefined;
    const results = call.jobs.map((job, index) => {
      if (this.#remembers(call, job)) return { job, index };
      const error = jobs[job]!.flaw ?? (applies !== 'all' && job === call.jobs.at(-1) ? 'busy' : undefined);
      if (error === undefined) this.records.push({ job, call });
      return { job, index, error };
    });
    return endpoint.reorders ? results.reverse() : results;
  }

  #remembers({ key, atS }: Call, job: number): boolean {
    const ofKey = this.records.filter(({ call }) => call.key === key);
    return ofKey.some((each) => each.job === job) && atS < ofKey[0]!.call.atS + (this.#scenario.endpoint.keyTtlS ?? 0);
  }
}

/** The pause after a 409 makes the wait for an earlier call cheap. */
function failure(status: number, body: object): CallResult {
  const pause = { 409: '250', 429: '20' }[status];
  return response(status, body, pause ? { 'retry-after': pause } : {});
}
