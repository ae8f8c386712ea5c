/**
 * A compact array for the calls that earlier runs have made for the rows of a file. Before a file is sent again, each
 * row needs the facts about its last call, such as "succeeded, after two attempts". An object for each of a million
 * rows would take too much memory, so `set` packs a call into 28 bytes of typed arrays, and `get` unpacks it. Only a
 * call that the new batch must refer to, such as a failed one that it replaces, also keeps its idempotency key and job
 * id.
 */
import type { ListedCall } from '../../library/index.ts';
import { TextList, withRoomFor } from '../calls/packed-lists.ts';
import type { KnownCall } from './decide-row.ts';

const states = ['waiting', 'running', 'held', 'succeeded', 'failed'] as const;
const matches = ['same', 'edited', 'reshaped', 'rekeyed'] as const;
const flags = [
  'hasKeyCell',
  'isOutcomeUnknown',
  'waitsAtConflict',
  'isHeldForEarlier',
  'isDismissed',
  'retryPolls',
  'writesMore',
  'isOvertaken',
  'isCancelled',
  'isOrdered',
  'hasOrderingKey',
  'isDeleted',
  // The call has the row's present idempotency key, apart from a suffix such as `~again-2`.
  'hasOwnKey',
  'isKeyExpiring',
  'isKeyForgotten',
  'hasHeaders',
  'hasOtherHeaders',
  'hasUnknownHeaders',
  // Several rows fit this call, and another of them already replaces it.
  'isTaken',
] as const;

export interface StoredCall
  extends Pick<KnownCall, 'state' | 'match'>,
    Partial<Record<(typeof flags)[number], boolean>> {
  readonly attempts: number;
  /** The number in the suffix of its key: 2 for `~again-2`, and 0 without a suffix. */
  readonly repeat: number;
  /** Part of the id of its batch. */
  readonly batch: number;
  readonly startedMs: number;
  readonly name?: { readonly jobId: string; readonly key: string } | undefined;
}

export function storedCall(listed: ListedCall, repeat = 0, isSubmit = false): StoredCall {
  return {
    state: stateOf(listed.state, listed.reason),
    match: 'edited',
    attempts: listed.attempts,
    repeat,
    // Eight hex digits stand for the batch. The id's last two digits are left out, because they only name the service.
    batch: Number.parseInt(listed.batch_id?.slice(-10, -2) ?? '0', 16),
    // A retried job keeps its position in its ordering key.
    startedMs: Date.parse(listed.ordered_at ?? listed.started_at),
    name: { jobId: listed.job_id, key: listed.idempotency_key },
    isOutcomeUnknown: listed.outcome_unknown,
    waitsAtConflict: listed.waits_at_conflict === true,
    isHeldForEarlier: listed.reason === 'replaced_outcome_unknown',
    isDismissed: listed.dismissed,
    isOvertaken: listed.overtaken === true,
    isCancelled: listed.state === 'cancelled',
    hasOrderingKey: listed.ordering_key !== undefined,
    retryPolls: listed.retry_polls === true,
    isDeleted: listed.method === null,
    isKeyExpiring: listed.key_state === 'expiring' && !isSubmit,
    isKeyForgotten: listed.key_state === 'forgotten',
    hasHeaders: listed.has_headers,
  };
}

export function stateOf(state: ListedCall['state'], reason: string | null): StoredCall['state'] {
  // The API has accepted the call, and Sluice polls for its result.
  if (reason === 'following') return 'running';
  if (state === 'scheduled' || state === 'ready') return 'waiting';
  return state === 'cancelled' || state === 'expired' ? 'failed' : state;
}

/** The state and the match take this many bits each. */
const bits = 3;
const wordsOfCall = 5;
const idLength = 36;

export class CallList {
  #words: Uint32Array;
  #times: Float64Array;
  readonly #names = new TextList();
  #nameCount = 0;
  #length = 0;

  constructor(capacity = 0) {
    this.#words = new Uint32Array(capacity * wordsOfCall);
    this.#times = new Float64Array(capacity);
  }

  /** Returns its slot. */
  push(call: StoredCall): number {
    this.set(this.#length, call);
    return this.#length - 1;
  }

  set(slot: number, call: StoredCall): void {
    this.#length = Math.max(this.#length, slot + 1);
    this.#words = withRoomFor(this.#words, (slot + 1) * wordsOfCall - 1);
    this.#times = withRoomFor(this.#times, slot);
    const set = flags.reduce((sum, name, at) => (call[name] ? sum | (1 << at) : sum), 0);
    // From the lowest bit: the state plus 1, the match, and the flags. So 0 marks an empty slot.
    const head = (((set << bits) | matches.indexOf(call.match)) << bits) | (states.indexOf(call.state) + 1);
    if (call.name !== undefined) this.#names.push(call.name.jobId + call.name.key);
    const name = call.name === undefined ? 0 : ++this.#nameCount;
    this.#words.set([head, call.attempts, call.repeat, call.batch, name], slot * wordsOfCall);
    this.#times[slot] = call.startedMs;
  }

  get(slot: number | undefined): StoredCall | undefined {
    if (slot === undefined) return undefined;
    const word = (at: number) => this.#words[slot * wordsOfCall + at] ?? 0;
    const [head, mask] = [word(0), (1 << bits) - 1];
    if (head === 0) return undefined;
    const text = word(4) === 0 ? undefined : this.#names.at(word(4) - 1);
    const call: StoredCall = {
      state: states[(head & mask) - 1]!,
      match: matches[(head >> bits) & mask]!,
      attempts: word(1),
      repeat: word(2),
      batch: word(3),
      startedMs: this.#times[slot]!,
      name: text === undefined ? undefined : { jobId: text.slice(0, idLength), key: text.slice(idLength) },
    };
    for (let at = 0; at < flags.length; at++) if (head & (1 << (2 * bits + at))) call[flags[at]!] = true;
    return call;
  }
}
