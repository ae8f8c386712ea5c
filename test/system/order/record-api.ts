/**
 * An API that stores one value for each record, and logs what it does. Its log is the oracle of the test.
 * It applies an idempotency key once, and answers 409 while it works on that key. It does not remember a refusal.
 * It goes on working when its caller is gone, so a value that it applies late can overwrite a newer one.
 */
import type { ServerResponse } from 'node:http';
import { type SeenRequest, sendJson, startRecordingApi } from '../../support/recording-api.ts';
import type { Scope } from '../../support/scope.ts';

/** What the API does with the calls of one value. */
export type Fate =
  | 'sound'
  /** 403, or an error inside a 200, until the API is repaired. */
  | 'refused'
  | 'error in a 200'
  /** Only the first call gets a 403, or a 503. */
  | 'refused once'
  | 'unavailable once'
  /** Applies the value, and cuts the connection. */
  | 'lost'
  /** Applies the value after `finish`. The first call gets no response, or its connection is cut. */
  | 'slow'
  | 'slow and cut'
  /** Applies the value, and responds after `finish`. With `lost`, the call that hangs is a repeat. */
  | 'hangs'
  | 'lost, then hangs';

export interface Change {
  readonly record: string;
  /** Counts from 1, in the order in which Sluice accepted the changes of the record. */
  readonly value: number;
  readonly fate: Fate;
  readonly supersede: boolean;
  readonly runAtMs?: number;
  readonly timeoutMs?: number;
}

export interface Entry {
  readonly record: string;
  readonly value: number;
  readonly what: string;
}

export const keyOf = ({ record, value }: Pick<Change, 'record' | 'value'>) => `${record}-${value}`;

export const inWords = (entries: readonly Entry[]) => entries.map(({ value, what }) => `${value} ${what}`).join('; ');

/** After `finish`, so many repeats still get a 409. Sluice has that long to send a successor too early. */
const conflictsAfterFinish = 2;

export class RecordApi {
  url = '';
  readonly log: Entry[] = [];
  isDown = false;
  isRepaired = false;
  readonly #changes = new Map<string, Change>();
  readonly #called = new Set<Change>();
  readonly #applied = new Set<string>();
  readonly #working = new Map<string, { change: Change; conflicts: number }>();
  readonly #finished = new Set<Change>();
  readonly #hanging = new Map<ServerResponse, Change>();

  static async start(t: Scope): Promise<RecordApi> {
    const api = new RecordApi();
    api.url = (await startRecordingApi(t, (response, request) => api.#respond(response, request))).url;
    return api;
  }

  expect(change: Change): void {
    this.#changes.set(keyOf(change), change);
  }

  note({ record, value }: Change, what: string): void {
    this.log.push({ record, value, what });
  }

  has({ record, value }: Change, what: string): boolean {
    return this.log.some((entry) => entry.record === record && entry.value === value && entry.what === what);
  }

  isHanging(change: Change): boolean {
    return [...this.#hanging.values()].includes(change);
  }

  /** Lets a slow or hanging change come to its end. */
  finish(change: Change): void {
    this.#finished.add(change);
    for (const [response, hanging] of this.#hanging) {
      if (hanging !== change) continue;
      this.#hanging.delete(response);
      sendJson(response, 200, { ok: true });
    }
  }

  #respond(response: ServerResponse, { headers, body }: SeenRequest): void {
    const change = this.#changes.get(keyOf(JSON.parse(body)))!;
    const key = String(headers['idempotency-key']);
    if (Date.now() < (change.runAtMs ?? 0)) this.note(change, 'called before its time');
    if ([...this.#hanging.values()].some(({ record, value }) => record === change.record && value !== change.value))
      this.note(change, 'called beside another call');
    const isFirst = !this.#called.has(change);
    if (!this.isDown) this.#called.add(change);
    const refusal = this.#findRefusal(key, change, isFirst);
    if (refusal === undefined) {
      this.#handle(response, key, change, isFirst);
      return;
    }
    this.note(change, refusal.what);
    sendJson(response, refusal.status, { ok: false });
    const work = this.#working.get(key);
    if (work && !this.isDown && this.#finished.has(change) && ++work.conflicts === conflictsAfterFinish)
      this.#applyLate(key);
  }

  #findRefusal(key: string, { fate }: Change, isFirst: boolean): { status: number; what: string } | undefined {
    if (this.isDown) return { status: 503, what: 'outage' };
    if (this.#working.has(key)) return { status: 409, what: 'in progress' };
    if (fate === 'refused' && !this.isRepaired) return { status: 403, what: 'refused' };
    if (fate === 'refused once' && isFirst) return { status: 403, what: 'refused' };
    if (fate === 'error in a 200' && !this.isRepaired) return { status: 200, what: fate };
    if (fate === 'unavailable once' && isFirst) return { status: 503, what: 'unavailable' };
    return undefined;
  }

  #handle(response: ServerResponse, key: string, change: Change, isFirst: boolean): void {
    const { fate } = change;
    if (fate.startsWith('slow') && isFirst) {
      this.#working.set(key, { change, conflicts: 0 });
      this.note(change, 'began');
      if (fate === 'slow and cut') response.destroy();
      else response.on('close', () => this.note(change, change.timeoutMs ? 'timed out' : 'caller died'));
      return;
    }

    if (this.#applied.has(key)) this.note(change, 'replayed');
    else this.#apply(key, change);
    if (fate.startsWith('lost') && isFirst) {
      this.note(change, 'response lost');
      response.destroy();
    } else if (fate.endsWith('hangs') && !this.#finished.has(change)) {
      this.#hanging.set(response, change);
      response.on('close', () => this.#hanging.delete(response));
    } else sendJson(response, 200, { ok: true });
  }

  #apply(key: string, change: Change): void {
    this.#applied.add(key);
    this.note(change, 'applied');
    // Unfinished work on this record ends at the worst moment.
    for (const [other, work] of this.#working) if (work.change.record === change.record) this.#applyLate(other);
  }

  #applyLate(key: string): void {
    const { change } = this.#working.get(key)!;
    this.#working.delete(key);
    this.note(change, 'ended late');
    this.#apply(key, change);
  }
}
