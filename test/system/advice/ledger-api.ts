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
  /** The items whose effect no search shows yet, with the time that is left. */
  readonly #hiddenForMs = new Map<string, number>();
  #writesLeft: number;

  constructor(drawn: Case) {
    this.#case = drawn;
    this.faults = new Map(drawn.items.map(({ name, faults }) => [name, faults]));
    this.#writesLeft = drawn.tokenLasts ?? Infinity;
  }

  get hidesEffect(): boolean {
    return this.#hiddenForMs.size > 0;
  }

  get isTokenExpired(): boolean {
    return this.#writesLeft === 0;
  }

  /** Removes one cause, if possible one that this item has met. */
  repair(name = ''): void {
    const [first = ''] = this.faults.keys();
    if (this.isTokenExpired) this.#writesLeft = Infinity;
    else if (this.#case.hasSeparateCauses) this.faults.delete(this.faults.has(name) ? name : first);
    else this.faults.clear();
  }

  passTime(ms: number): void {
    for (const [name, leftMs] of this.#hiddenForMs) {
      if (leftMs > ms) this.#hiddenForMs.set(name, leftMs - ms);
      else this.#hiddenForMs.delete(name);
    }
  }

  search(name: string): string[] {
    return this.#hiddenForMs.has(name) ? [] : this.ledger.filter((each) => each === name);
  }

  respond({ method, key, body }: SentCall, path: string): CallResult {
    if (this.isTokenExpired) return response(403, { error: 'token expired' });
    if (method === 'GET') return this.#read(path);
    this.#writesLeft -= 1;
    const inputs: Input[] = JSON.parse(body).inputs;
    const fault = this.#takeFault(inputs);
    const stored = key === undefined ? undefined : this.keys.get(key);
    if (stored !== undefined) return fault === undefined || fault.stores ? stored : this.#show(fault);
    if (fault?.acts ?? fault === undefined) this.ledger.push(...inputs.map(({ id }) => id));
    const { lagS } = this.#case;
    if (fault?.acts && lagS > 0) for (const { id } of inputs) this.#hiddenForMs.set(id, lagS * 1_000);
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
    const found = this.#case.lookups === 'are unclear' ? ['other'] : this.search(id!);
    return response(200, { orders: found.map((ref) => ({ ref })) });
  }
}

function markReplayed(result: CallResult): CallResult {
  if (result.kind !== 'answered') return result;
  const headers = { ...result.answer.headers, 'idempotent-replayed': 'true' };
  return { ...result, answer: { ...result.answer, headers } };
}
