/**
 * Limits the memory for the responses that a worker is reading, so that one API's large responses cannot block the
 * others. The memory is shared among targets.
 *
 * Responses may use three quarters of the process's memory budget, such as 180 of 240 MB. A target is *full* when it
 * has two thirds of what the other targets leave. So a lone target gets 120 MB, and the next one gets 40 of the other
 * 60.
 *
 * A full target keeps reading its oldest response, and pauses its others. So responses end one after the other, and
 * cannot deadlock. The call's timeout runs on during a pause, so the worker claims no job of a full target
 * (sql/claim/4-visit/slow-lanes.sql).
 *
 * The worker calls `grow` for each chunk, and `end` after the call. From then until the compressed response is in the
 * database, its bytes count between `add` and `give`.
 */
import type { MemoryBudget } from '../../system/memory-budget.ts';
import type { ClaimedCall } from './claimed-calls.ts';

/** The name under which responses count in the memory budget. The slash keeps it apart from the tenants' names. */
const owner = '/answers';
/** The rest stays free for the bodies of submissions and calls. */
const budgetShare = 3 / 4;

type Call = Pick<ClaimedCall, 'target'>;

interface Target {
  bytes: number;
  /** In the order of their first bytes. */
  readonly calls: Set<Call>;
}

interface Answer {
  readonly target: Target;
  bytes: number;
  /** Bytes that are asked for, but not granted yet: the last chunk that arrived, or a buffer for decompression. */
  wantedBytes: number;
  /** Continues to read the response. undefined: it is being read. */
  readOn?: (() => void) | undefined;
}

export class AnswerMemory {
  readonly #budget: MemoryBudget;
  /** Both in the order of their first bytes. */
  readonly #answers = new Map<Call, Answer>();
  readonly #targets = new Map<string, Target>();
  #readBytes = 0;
  #unwrittenBytes = 0;

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
  }

  /** No target has room. */
  get isFull(): boolean {
    return !this.#hasRoom(0);
  }

  get fullTargets(): string[] {
    return [...this.#targets.keys()].filter((name) => !this.hasRoomFor(name));
  }

  hasRoomFor(target: string): boolean {
    return this.#hasRoom(this.#targets.get(target)?.bytes ?? 0);
  }

  /** Asks for more bytes. Returns whether to read on. If not, it calls `readOn` later. */
  grow(call: Call, bytes: number, readOn: () => void): boolean {
    const answer = this.#answers.get(call) ?? this.#begin(call);
    answer.wantedBytes += bytes;
    if (this.#tryToGrow(call, answer)) return true;
    answer.readOn = readOn;
    return false;
  }

  /** The call has ended, and its response is compressed or dropped. */
  end(call: Call): void {
    const answer = this.#answers.get(call);
    if (answer === undefined) return;
    const { target, bytes } = answer;
    this.#answers.delete(call);
    target.calls.delete(call);
    if (target.calls.size === 0) this.#targets.delete(call.target);
    target.bytes -= bytes;
    this.#readBytes -= bytes;
    this.#release(bytes);
  }

  /** Counts a compressed response that waits to be written to the database. */
  add(bytes: number): void {
    this.#unwrittenBytes += bytes;
    this.#budget.add(owner, bytes);
  }

  /** Frees the bytes of compressed responses that have been written. */
  give(bytes: number): void {
    this.#unwrittenBytes -= bytes;
    this.#release(bytes);
  }

  #begin(call: Call): Answer {
    const target = this.#targets.getOrInsertComputed(call.target, () => ({ bytes: 0, calls: new Set() }));
    target.calls.add(call);
    const answer = { target, bytes: 0, wantedBytes: 0 };
    this.#answers.set(call, answer);
    return answer;
  }

  /** Continues to read where there is room. */
  #release(bytes: number): void {
    this.#budget.give(owner, bytes);
    for (const [call, answer] of this.#answers) {
      const { readOn } = answer;
      if (readOn === undefined || !this.#tryToGrow(call, answer)) continue;
      answer.readOn = undefined;
      readOn();
    }
  }

  #tryToGrow(call: Call, answer: Answer): boolean {
    const { target, wantedBytes } = answer;
    if (!this.#hasRoom(target.bytes) && !this.#mayExceedShare(call, target)) return false;
    answer.wantedBytes = 0;
    answer.bytes += wantedBytes;
    target.bytes += wantedBytes;
    this.#readBytes += wantedBytes;
    this.#budget.add(owner, wantedBytes);
    return true;
  }

  #mayExceedShare(call: Call, target: Target): boolean {
    const [oldest] = target.calls;
    // When all memory is used up, only the two oldest targets keep reading. If only one could, and its API stalled, it
    // would block all others.
    const [first, second] = this.#targets.values();
    return call === oldest && (!this.isFull || target === first || target === second);
  }

  /**
   * Less than twice the free bytes is the same as less than two thirds of what the others leave. Responses that wait
   * for the database belong to no target, so they count for every target.
   */
  #hasRoom(targetBytes: number): boolean {
    const usedBytes = this.#readBytes + this.#unwrittenBytes;
    const leftBytes = budgetShare * (this.#budget.freeBytes + usedBytes) - usedBytes;
    return targetBytes + this.#unwrittenBytes < 2 * leftBytes;
  }
}
