/**
 * Decides when a caller gets another session of PostgreSQL, instead of waiting for one that is in use. pool.ts obeys.
 *
 * A session compiles and keeps each stored function that it runs, which takes up to 60 MB and half a second. So each
 * *purpose* has its own session, which compiles only its part and stays warm, and its callers take turns. They get another
 * session only if that helps: theirs are blocked, the database is far away, or their work keeps piling up.
 */

/** `starts`: the short statements for which a call waits, besides its claim. `duties` include the renewal of the lease. */
export type Purpose = 'requests' | 'claims' | 'starts' | 'settles' | 'duties';

/** Further sessions count as blocked after half of this time, so that a caller passes three of them in 400 ms. */
export const usualBlockedMs = 200;
/** The load is averaged over about this time. So a burst must last longer than a second to get a second session. */
const loadMs = 1_000;
/** A pooler keeps each session that a peak has needed, so the slow first seconds of a process must not count as a pile. */
const pooledStart = { lastsMs: 20_000, loadMs: 8_000 };
/** If the sessions are in use for a larger part of the time, the waits grow fast. */
const maxUse = 0.7;
/** A near database ends some statements at once. If so many uses in a row take this long, it is far away. */
const far = { uses: 50, ms: 20 };

/**
 * A pooler gives each transaction any of its sessions, so all of them compile everything. Only fewer transactions at once
 * save memory there, so the statements of calls take turns.
 */
export function purposeBehindPooler(purpose: Purpose): Purpose {
  return purpose === 'starts' || purpose === 'settles' ? 'claims' : purpose;
}

interface Load {
  /** When each current use began, the oldest first. */
  readonly usesMs: number[];
  /** The mean number of sessions in use, until `atMs`. */
  mean: number;
  atMs: number;
}

export class PoolRule {
  readonly #blockedMs: number;
  readonly #isPooled: boolean;
  #firstUseMs: number | undefined;
  readonly #loads = new Map<Purpose, Load>();
  #slowInRow = 0;

  constructor(blockedMs: number, isPooled = false) {
    this.#isPooled = isPooled;
    this.#blockedMs = blockedMs;
  }

  /** How many more sessions this purpose may use now. */
  room(purpose: Purpose, nowMs: number): number {
    if (this.#slowInRow >= far.uses) return Number.POSITIVE_INFINITY;
    const { usesMs, mean } = this.#loadAt(purpose, nowMs);
    const needed = 1 + Math.floor(mean / maxUse);
    if (usesMs.length < needed) return needed - usesMs.length;
    const areBlocked = usesMs.every((sinceMs, nth) => nowMs - sinceMs >= this.#blockedMs / (nth === 0 ? 1 : 2));
    return areBlocked ? 1 : 0;
  }

  beginUse(purpose: Purpose, nowMs: number): void {
    this.#loadAt(purpose, nowMs).usesMs.push(nowMs);
  }

  endUse(purpose: Purpose, sinceMs: number, nowMs: number): void {
    const { usesMs } = this.#loadAt(purpose, nowMs);
    usesMs.splice(usesMs.indexOf(sinceMs), 1);
    this.#slowInRow = nowMs - sinceMs >= far.ms ? this.#slowInRow + 1 : 0;
  }

  #loadAt(purpose: Purpose, nowMs: number): Load {
    const load = this.#loads.getOrInsertComputed(purpose, () => ({ usesMs: [], mean: 0, atMs: nowMs }));
    this.#firstUseMs ??= nowMs;
    const meanMs = this.#isPooled && nowMs < this.#firstUseMs + pooledStart.lastsMs ? pooledStart.loadMs : loadMs;
    load.mean += (load.usesMs.length - load.mean) * (1 - Math.exp((load.atMs - nowMs) / meanMs));
    load.atMs = nowMs;
    return load;
  }
}
