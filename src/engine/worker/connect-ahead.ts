/**
 * Opens connections shortly before a full rate window has room again or a pace has its next start, so that a handshake costs
 * no quota and delays no call. It watches the routes of recent calls. Only while one of them needs slow handshakes does it ask
 * the database which calls come next.
 * A wrong forecast costs connections, and has no effect on any job.
 */
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { WakeSignal } from '../../system/wake-signal.ts';
import type { SpareConnections } from '../io/outbound/spare-connections.ts';
import { type CallSource, type Forecast, forecastCalls } from '../io/windows/forecast-calls.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';

/** Between two forecasts while calls are expected. It is longer than the way from a claim to its calls. */
const stepMs = 50;
/** A handshake starts at most this much too early. One step can be lost to the pause, and the handshakes of a burst delay each other. */
const earlyMs = 3 * stepMs;
/** The longest pause, because a settle or a change of a limit can open a window earlier than forecast. */
const maxPauseMs = 250;
/** If calls without a pace are further apart, a handshake takes about a hundredth of the period or less. */
const forgetMs = 30_000;
/** A paced call is awaited for its gap too. No stated pace has a longer one. */
const maxGapMs = 60_000;
/** Bounds the work of one forecast. Further sources connect after their permit. */
const maxSources = 256;

export interface ConnectAheadOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Bounds the spare connections of all routes together. */
  readonly freeSlots: () => number;
}

interface Watched extends Omit<CallSource, 'aheadMs'> {
  readonly spares: SpareConnections;
  readonly untilMs: number;
}

export class ConnectAhead {
  readonly #options: ConnectAheadOptions;
  readonly #watched = new Map<number, Watched>();
  readonly #wake: WakeSignal;

  constructor(options: ConnectAheadOptions) {
    this.#options = options;
    this.#wake = new WakeSignal(options.clock);
  }

  /** A call uses this route. The next jobs of its group will probably use it too. */
  called(job: ClaimedJob, upstreamVersion: number | undefined, spares: SpareConnections): void {
    if ((job.permitMs === null && job.writeGapMs === null) || upstreamVersion === undefined) return;
    const { groupId } = job;
    const key = keyOf(job);
    const laneId = key < 0 ? job.laneId : null;
    if (this.#watched.size >= maxSources && !this.#watched.has(key)) return;
    if (this.#watched.size === 0) this.#wake.set();
    const untilMs = this.#options.clock.monotonicMs() + Math.min(job.writeGapMs ?? 0, maxGapMs) + forgetMs;
    this.#watched.set(key, { groupId, laneId, upstreamVersion, spares, untilMs });
  }

  /** Opens a connection for a booked call while it waits for its start. */
  during<T>(job: ClaimedJob, upstreamVersion: number | undefined, wait: Promise<T>): Promise<T> {
    const watched = this.#watched.get(keyOf(job));
    return watched !== undefined && watched.upstreamVersion === upstreamVersion
      ? wait.finally(watched.spares.book(job.writeGapMs !== null))
      : wait;
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#wake.set());
    while (!signal.aborted) {
      const pauseMs = await this.#prepare(signal).catch((err: unknown) => {
        // Claims report a database that fails.
        this.#options.logger.debug({ err }, 'calls could not be forecast');
        return maxPauseMs;
      });
      await this.#wake.wait(this.#watched.size === 0 ? Infinity : pauseMs);
    }
  }

  /** Returns how long to pause. */
  async #prepare(signal: AbortSignal): Promise<number> {
    const { database, clock, freeSlots } = this.#options;
    const askedAtMs = clock.monotonicMs();
    const sources: (CallSource & { readonly spares: SpareConnections })[] = [];
    for (const [key, watched] of this.#watched) {
      const { handshakeMs } = watched.spares;
      if (askedAtMs > watched.untilMs) this.#watched.delete(key);
      else if (handshakeMs !== null) sources.push({ ...watched, aheadMs: handshakeMs + earlyMs });
    }
    if (sources.length === 0) return maxPauseMs;
    const takenBefore = new Map(sources.map(({ spares }) => [spares, spares.taken + spares.booked]));
    const forecasts = await forecastCalls(database, sources, freeSlots());
    if (signal.aborted) return 0;
    for (const [spares, before] of takenBefore) {
      const own = forecasts.filter((_, nth) => sources[nth]!.spares === spares);
      const calls = own.reduce((sum, forecast) => sum + forecast.calls, 0);
      const pacedAtMs = own.flatMap(({ pacedInMs }) => pacedInMs.map((inMs) => askedAtMs + inMs));
      // The forecast may include calls that were admitted since it was asked for.
      spares.expect(calls - (spares.taken + spares.booked - before), pacedAtMs);
    }
    return pauseAfter(forecasts);
  }
}

/** The id of the group, or the negative id of the lane if its account has its own host. */
function keyOf({ account, groupId, laneId }: ClaimedJob): number {
  return account?.baseUrl === undefined ? groupId : -laneId;
}

function pauseAfter(forecasts: readonly Forecast[]): number {
  return Math.max(stepMs, Math.min(maxPauseMs, ...forecasts.map(({ askInMs }) => askInMs ?? Infinity)));
}
