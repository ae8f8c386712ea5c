/** An API that keeps records and has no idempotency keys: each call that it applies writes a record with a new id. */
import type { OutboundRequest } from '../../../../src/engine/decisions/requests/outbound-request.ts';
import type { CallResult } from '../../../../src/engine/model/jobs/outcome.ts';
import { response } from '../../../support/packed-jobs.ts';
import type { SimulatedApi } from '../service/world.ts';
import type { EvidenceScenario, Fault } from './scenario.ts';

export interface ApiRecord {
  readonly id: string;
  /** By the credentials of the request. */
  readonly shop: number;
  /** The index in the scenario; null: the order is older than the story. */
  readonly call: number | null;
  readonly reference?: string;
  readonly atS: number;
}

const callMs = 200;

export class RecordApi implements SimulatedApi {
  readonly records: ApiRecord[];
  readonly #scenario: EvidenceScenario;
  readonly #faultsOfCalls: Fault[][];
  readonly #faultsOfSearches: (Fault | null)[];

  constructor(scenario: EvidenceScenario) {
    this.#scenario = scenario;
    this.#faultsOfCalls = scenario.calls.map(({ faults }) => [...faults]);
    this.#faultsOfSearches = [...scenario.search.faults];
    this.records = scenario.tenants.map((_, shop) => ({
      id: `old-${shop}`,
      shop,
      call: null,
      reference: 'key-10',
      atS: -1e6,
    }));
  }

  receive({ method, url, headers, body, timeoutMs }: OutboundRequest, atS: number, sentAfterMs: number) {
    const shop = Number(headers['x-token']!.split('-').at(-1));
    const result = method === 'GET' ? this.#read(shop, url, atS) : this.#write(shop, String(body), atS);
    const isTimeout = result.kind === 'no_answer' && result.reason === 'timeout';
    return {
      result: result.kind === 'not_sent' ? result : { ...result, sentAfterMs },
      tookMs: isTimeout ? timeoutMs : callMs,
    };
  }

  #write(shop: number, body: string, atS: number): CallResult {
    const { call, order } = JSON.parse(body);
    const fault = this.#outageOf('calls', atS) ?? this.#faultsOfCalls[call]!.shift();
    const afterS = fault ? fault.appliesAfterS : 0;
    if (afterS !== undefined)
      this.records.push({ id: `id-${this.records.length}`, shop, call, ...order, atS: atS + afterS });
    return fault ? resultOf(fault) : response(201, this.records.at(-1));
  }

  #read(shop: number, { pathname, searchParams }: URL, atS: number): CallResult {
    const outage = this.#outageOf('searches', atS);
    if (outage) return resultOf(outage);
    if (pathname !== '/orders') return response(200);
    const fault = this.#faultsOfSearches.shift();
    if (fault) return resultOf(fault);
    const { kind, lagS } = this.#scenario.search;
    const wanted = searchParams.get('reference')!;
    const orders = this.records.filter((each) => each.shop === shop && each.reference && each.atS + lagS <= atS);
    const exact = orders.filter(({ reference }) => reference === wanted);
    switch (kind) {
      case 'exact':
        return response(200, { data: exact });
      case 'single':
        return exact.length === 0 ? response(404) : response(200, exact[0]);
      case 'fuzzy':
        return response(200, { data: orders.filter(({ reference }) => reference!.includes(wanted)) });
      case 'unfiltered':
        return response(200, { data: orders.slice(-3) });
      case 'forbidden':
        return response(403, { data: [] });
    }
  }

  #outageOf(part: 'calls' | 'searches', atS: number): Fault | undefined {
    const { outage } = this.#scenario;
    const isDown =
      outage && [part, 'all'].includes(outage.hits) && atS >= outage.fromS && atS < outage.fromS + outage.forS;
    return isDown ? outage : undefined;
  }
}

/** An error has an empty list too, which must not count as an absence. */
export function resultOf({ reply }: Fault): CallResult {
  if (typeof reply === 'number') return response(reply, { data: [] }, reply === 429 ? { 'retry-after': '20' } : {});
  if (reply === 'page')
    return response(200, '<html><title>Down for maintenance</title></html>', { 'content-type': 'text/html' });
  if (reply === 'no connection') return { kind: 'not_sent', code: 'ECONNREFUSED', error: reply };
  return { kind: 'no_answer', reason: reply, error: reply, sentAfterMs: 0 };
}
