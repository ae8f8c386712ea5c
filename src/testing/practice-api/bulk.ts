/**
 * The bulk endpoint of the simulated upstream. It takes `{ "records": [{ "id": "a", "value": 1 }] }`, and a record without
 * `value` is invalid. The response has the lists `results` and `errors`, in random order, and each element repeats its `id`.
 *
 * A known idempotency key gets the stored response if the body has the same bytes, and a 409 otherwise.
 */
import { draw } from './draw.ts';
import { type KeyOptions, KeyStore } from './keys.ts';
import type { Content } from './reply.ts';
import type { ArrivedRequest, BulkRecord } from './request-log.ts';

export interface BulkOptions {
  readonly path: string;
  /** One invalid record gets a 400 for the whole call, and nothing is applied. Default: it gets an element of `errors`. */
  readonly refusesWhole?: boolean;
  /** The share of calls (0 to 1) whose response lacks the result of one applied record. */
  readonly omitted?: number;
  /** The share of records that are not applied, and get the error `locked`. */
  readonly locked?: number;
}

export class BulkEndpoint {
  readonly #options: BulkOptions;
  readonly #seed: number;
  readonly #stored: KeyStore<{ readonly body: string; readonly content: Content }>;

  constructor(options: BulkOptions, seed: number, keys?: KeyOptions) {
    this.#options = options;
    this.#seed = seed;
    this.#stored = new KeyStore(keys);
  }

  /** Writes into the call's entry of the log what the call did. */
  handle(call: ArrivedRequest): Content {
    const { key, body } = call;
    call.outcome = 'refused';
    const known = this.#stored.get(call);
    if (known !== undefined) {
      if (known.body !== body) return json(409, { message: `the key ${key} was used with another body` });
      call.outcome = 'replayed';
      return known.content;
    }
    const records = readRecords(body);
    if (records === null) return json(400, { message: 'records must be an array of objects with an id' });
    const invalid = records.find(({ value }) => value === undefined);
    if (invalid !== undefined && this.#options.refusesWhole) return json(400, invalidError(invalid));

    const { applied, content } = this.#apply(records, call.number);
    call.outcome = 'effect';
    call.applied = applied;
    this.#stored.set(call, { body, content });
    return content;
  }

  #apply(records: readonly BulkRecord[], call: number): { applied: BulkRecord[]; content: Content } {
    const { omitted = 0, locked = 0 } = this.#options;
    const chance = (what: string) => draw(this.#seed, `${call}\n${what}`);
    const shuffled = <T extends { readonly id: string }>(list: readonly T[]) =>
      [...list].sort((one, other) => chance(`order ${one.id}`) - chance(`order ${other.id}`));
    const applied: BulkRecord[] = [];
    const errors: Array<{ id: string; code: string; message: string }> = [];
    for (const record of records) {
      const { id, value } = record;
      if (value === undefined) errors.push(invalidError(record));
      else if (chance(`lock ${id}`) < locked) errors.push({ id, code: 'locked', message: `record ${id} is locked` });
      else applied.push(record);
    }
    const results = shuffled(applied).map(({ id, value }) => ({ id, value, call }));
    if (chance('omit') < omitted) results.pop();
    return { applied, content: json(200, { results, errors: shuffled(errors) }) };
  }
}

function readRecords(body: string): BulkRecord[] | null {
  try {
    const { records } = JSON.parse(body) as { records: BulkRecord[] };
    return records.every(({ id }) => typeof id === 'string') ? records : null;
  } catch {
    return null;
  }
}

function invalidError({ id }: BulkRecord): { id: string; code: string; message: string } {
  return { id, code: 'invalid', message: `record ${id} has no value` };
}

function json(status: number, body: object): Content {
  return { status, headers: [], body: JSON.stringify(body) };
}
