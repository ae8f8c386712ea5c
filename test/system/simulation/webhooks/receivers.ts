/** The endpoints of customers. Each has its own host, whose first label is its name. */
import type { CallResult } from '../../../../src/engine/model/jobs/outcome.ts';
import type { SimulatedApi } from '../service/world.ts';

export interface Reply {
  readonly status: number | 'timeout' | 'no connection';
  readonly retryAfterS?: number;
  readonly tookMs?: number;
}

export interface Endpoint {
  /** When it has an event. */
  readonly eventsAtS: readonly number[];
  /** Default: 200. @param event its index in `eventsAtS` */
  reply?(atS: number, event: number): Reply | undefined;
}

export type Endpoints = Readonly<Record<string, Endpoint>>;

export class Receivers implements SimulatedApi {
  readonly calls: { name: string; event: number; atS: number; status: Reply['status'] }[] = [];
  readonly #endpoints: Endpoints;

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints;
  }

  receive({ url, body, timeoutMs }, atS: number, sentAfterMs: number) {
    const [name] = url.hostname.split('.');
    const { event } = JSON.parse(String(body));
    const reply = this.#endpoints[name].reply?.(atS, event) ?? { status: 200 };
    const { status, tookMs = status === 'timeout' ? timeoutMs : 50 } = reply;
    this.calls.push({ name, event, atS, status });
    return { result: toResult(reply, sentAfterMs), tookMs };
  }

  /** The seconds from each event to the call that the endpoint has accepted; Infinity: there was none. */
  delaysOf(name: string): number[] {
    const accepted = this.calls.filter((call) => call.name === name && call.status === 200);
    return this.#endpoints[name].eventsAtS.map(
      (atS, event) => (accepted.find((call) => call.event === event)?.atS ?? Infinity) - atS,
    );
  }
}

function toResult({ status, retryAfterS }: Reply, sentAfterMs: number): CallResult {
  if (status === 'no connection') return { kind: 'not_sent', code: 'ECONNREFUSED', error: status };
  if (status === 'timeout') return { kind: 'no_answer', reason: status, error: status, sentAfterMs };
  const headers = retryAfterS === undefined ? {} : { 'retry-after': String(retryAfterS) };
  const content = { body: Buffer.alloc(0), excerpt: '', complete: true, truncated: false, sha256: '00'.repeat(32) };
  return { kind: 'answered', answer: { status, headers, ...content }, sentAfterMs };
}
