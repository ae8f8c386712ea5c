/** A model of an API that writes records. Its ledger has each effect, and it knows no rule of Sluice. */
import type { CallResult } from '../../../src/engine/model/jobs/outcome.ts';
import { lost, response, type SentCall } from '../../support/packed-jobs.ts';
import type { Case, Fault } from './draw-case.ts';

interface Input {
  readonly id: string;
  readonly alwaysGets?: number;
}

export class LedgerApi {
  /** The name of the item, once for each effect. */
  readonly ledger: string[] = [];
  /** The response for each idempotency key. */
  readonly keys = new Map<string, CallResult>();
  /** The remaining faults of each item. */
  readonly faults: Map<string, readonly Fault[]>;
  readonly #operations: Fault[] = [];
  readonly #case: Case;

  constructor(drawn: Case) {
    this.#case = drawn;
    this.faults = new Map(drawn.items.map(({ name, faults }) => [name, faults]));
  }

  respond({ method, key, body }: SentCall, path: string): CallResult {
    if (method === 'GET') return this.#read(path);
    const inputs: Input[] = JSON.parse(body).inputs;
    const fault = this.#takeFault(inputs);
    const stored = key === undefined ? undefined : this.keys.get(key);
    if (stored !== undefined) return fault === undefined || fault.stores ? stored : this.#show(fault);
    if (fault?.acts ?? fault === undefined) this.ledger.push(...inputs.map(({ id }) => id));
    const success = response(this.#case.omitsStatus ? 201 : 200, { results: inputs });
    const result = fault === undefined ? success : this.#show(fault);
    if (key === undefined) return result;
    if (fault?.stores) this.keys.set(key, fault.stores === 'silent' ? result : markReplayed(result));
    else if (fault === undefined || fault.acts) this.keys.set(key, markReplayed(success));
    return result;
  }

  #takeFault(inputs: readonly Input[]): Fault | undefined {
    for (const { alwaysGets } of inputs) if (alwaysGets) return { gives: alwaysGets };
    const { id } = inputs[0]!;
    const [fault, ...later] = this.faults.get(id) ?? [];
    if (later.length > 0) this.faults.set(id, later);
    return fault;
  }

  #show(fault: Fault): CallResult {
    const { gives } = fault;
    if (gives === 'no response') return lost;
    if (gives === 'no connection') return { kind: 'not_sent', code: 'ECONNREFUSED', error: 'refused' };
    if (gives === 202) return response(202, { id: this.#operations.push(fault) });
    return response(gives, { error: 'not now' }, gives === 429 ? { 'retry-after': '1' } : {});
  }

  #read(path: string): CallResult {
    const [, kind, id] = path.split('/');
    if (kind === 'tasks') {
      const { acts, pollSays } = this.#operations[Number(id) - 1]!;
      const truth = acts ? 'done' : 'failed';
      return response(200, { status: this.faults.size > 0 ? (pollSays ?? truth) : truth });
    }
    const found = this.#case.lookups === 'are unclear' ? ['other'] : this.ledger.filter((name) => name === id);
    return response(200, { orders: found.map((ref) => ({ ref })) });
  }
}

function markReplayed(result: CallResult): CallResult {
  if (result.kind !== 'answered') return result;
  const headers = { ...result.answer.headers, 'idempotent-replayed': 'true' };
  return { ...result, answer: { ...result.answer, headers } };
}
