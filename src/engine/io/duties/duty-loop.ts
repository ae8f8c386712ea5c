/**
 * Runs the duties of a process, such as taking back the jobs of dead workers or deleting old rows. The entry is
 * `DutyLoop.keep`, and `#startDue` is one round of the loop.
 *
 * The duties do not poll the database one by one. In each round, one SQL statement returns the *agenda* of what is due
 * (sql/duties/duties.sql): for example, that a worker's lease has expired. The loop then starts the duty for that
 * occasion. A round runs once a second while jobs move, and at least every 5 s at rest. So a lost notification costs 5
 * s at most.
 *
 * Other duties, such as deleting old rows, repeat at intervals. Their pause doubles while no jobs move. Duties run side
 * by side, so a slow one delays no other. All replicas may run the same duty.
 */
import type { Queryable } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { Clock } from '../../../system/clock.ts';
import type { Logger } from '../../../system/logger.ts';
import { WakeSignal } from '../../../system/wake-signal.ts';

const shortestPauseMs = 1_000;
const longestPauseMs = 5_000;
/** The statement follows new work only after this time, so that it does not compete with the claim for that work. */
const afterWorkMs = 250;
/**
 * The statement also writes to the WAL this often, so that an idle process notices commits that hang. The time is
 * shorter than the pause at rest, so each statement of an idle process writes.
 */
const commitEveryMs = 3_500;

/**
 * What can be due:
 * - `claim`: waiting jobs may start again, or a job becomes due or expires.
 * - `leases`: the lease of a worker ends.
 * - `tokens`: an OAuth token is to be fetched.
 * - `cancels`: the cancel of a batch has broken off.
 * - `ends`: a batch with a callback may have ended.
 * - `watched`: a batch with the callback `needs_action` is to be checked.
 * - `snapshot`: the snapshot of the overview is old.
 * - `clock`: the database's clock was set back.
 */
type Occasion = 'claim' | 'leases' | 'tokens' | 'cancels' | 'ends' | 'watched' | 'snapshot' | 'clock';

/** The milliseconds until each occasion. 0: it has come. Absent: not in the next seconds. */
export interface Agenda extends Readonly<Partial<Record<Occasion, number>>> {
  /** Changes when any process stores or ends a job. */
  readonly mark: number;
}

export interface Duty {
  /** For the log. */
  readonly name: string;
  /** It runs when this occasion has come. */
  readonly when?: Occasion;
  /** It also runs at intervals. */
  readonly repeats?: Repetition;
  run(signal: AbortSignal): Promise<NextRun | undefined> | Promise<void>;
}

interface Repetition {
  /** The pause while there is work. */
  readonly everyMs: number;
  /** The longest pause without work. */
  readonly atRestMs: number;
  /** The pause before the first run. Default: none. */
  readonly firstAfterMs?: number;
  /** It repeats only while this occasion is due. */
  readonly onlyIf?: Occasion;
}

export interface NextRun {
  /** The shortest pause. */
  readonly pauseMs: number;
  /** More is left, so the duty repeats after exactly that pause. */
  readonly hasMore?: boolean;
}

interface Entry {
  readonly duty: Duty;
  readonly signal: AbortSignal;
  running?: Promise<void> | undefined;
  /** When the last run ended. */
  endedAtMs?: number;
  notBeforeMs: number;
  hasMore: boolean;
}

export interface DutyLoopOptions {
  readonly database: Queryable;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class DutyLoop {
  readonly #options: DutyLoopOptions;
  readonly #wake: WakeSignal;
  readonly #entries = new Set<Entry>();
  #isRunning = false;
  #workAtMs = -Infinity;
  #askedAtMs = -Infinity;
  #nextAtMs = -Infinity;
  #committedAtMs = -Infinity;
  #mark: number | undefined;

  constructor(options: DutyLoopOptions) {
    this.#options = options;
    this.#wake = new WakeSignal(options.clock);
  }

  /** Performs these duties until `signal` aborts. Resolves when their last runs have ended. */
  async keep(duties: readonly Duty[], signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const nowMs = this.#options.clock.monotonicMs();
    const entries = duties.map((duty): Entry => {
      return { duty, signal, notBeforeMs: nowMs + (duty.repeats?.firstAfterMs ?? 0), hasMore: false };
    });
    for (const entry of entries) this.#entries.add(entry);
    if (!this.#isRunning) void this.#run();
    await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
    for (const entry of entries) this.#entries.delete(entry);
    this.#wake.set();
    await Promise.all(entries.map(({ running }) => running));
  }

  /** Jobs were stored, claimed or settled, so duties may follow. */
  noteWork(): void {
    if (!this.#isRunning) return;
    this.#workAtMs = this.#options.clock.monotonicMs();
    this.#askBy(this.#workAtMs + afterWorkMs);
  }

  /** Brings the next statement forward to `atMs`, but keeps it at least a second after the last one. */
  #askBy(atMs: number): void {
    const nextAtMs = Math.max(atMs, this.#askedAtMs + shortestPauseMs);
    if (nextAtMs >= this.#nextAtMs) return;
    this.#nextAtMs = nextAtMs;
    this.#wake.set();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#entries.size > 0) {
      const pauseMs = this.#nextAtMs - this.#options.clock.monotonicMs();
      await (pauseMs > 0 ? this.#wake.wait(pauseMs) : this.#startDue());
    }
    this.#isRunning = false;
  }

  async #startDue(): Promise<void> {
    const { clock } = this.#options;
    this.#askedAtMs = clock.monotonicMs();
    // Random pauses, so that replicas do not stay in step.
    this.#nextAtMs = this.#askedAtMs + longestPauseMs * (0.8 + 0.2 * Math.random());
    const answered = new AbortController();
    void this.#claimUntil(answered.signal);
    const agenda = await this.#read();
    answered.abort('answered');
    const nowMs = clock.monotonicMs();
    // The statement has failed.
    if (agenda === undefined) {
      this.#claim();
      this.#askBy(nowMs + shortestPauseMs);
      return;
    }
    if (agenda.mark !== (this.#mark ?? agenda.mark)) this.#workAtMs = nowMs;
    this.#mark = agenda.mark;
    // If the last job moved 2 s ago, the next round is in 2 s. So the pauses double from 1 s up to 5 s.
    this.#askBy(this.#askedAtMs + (nowMs - this.#workAtMs));
    for (const entry of this.#entries) {
      const dueAtMs = Math.max(entry.notBeforeMs, nowMs + dueInMs(agenda, entry.duty.when));
      if (dueAtMs <= nowMs || this.#repeatsNow(entry, agenda, nowMs)) this.#start(entry);
      // Plan a round for when the duty is due. If it is due now, that is in a second, because one run may not do all
      // its work. The snapshot is left out: one run is enough, and it stays due while a slow run is in progress.
      if (entry.duty.when !== 'snapshot') this.#askBy(dueAtMs);
    }
  }

  /**
   * Starts the duties for `claim` without knowing whether they are due, because jobs must not wait while the statement
   * fails or is slow. If the claims fail too, the process reports that it is not ready.
   */
  #claim(): void {
    for (const entry of this.#entries) if (entry.duty.when === 'claim') this.#start(entry);
  }

  /**
   * Claims once a second until the statement returns, because it can wait for a lock on a table that no claim needs.
   */
  async #claimUntil(answered: AbortSignal): Promise<void> {
    while (this.#entries.size > 0) {
      await this.#options.clock.sleep(shortestPauseMs, answered);
      if (answered.aborted) return;
      this.#claim();
    }
  }

  async #read(): Promise<Agenda | undefined> {
    const { database, logger } = this.#options;
    const commits = this.#askedAtMs - this.#committedAtMs >= commitEveryMs;
    if (commits) this.#committedAtMs = this.#askedAtMs;
    try {
      return await readAgenda(database, commits);
    } catch (err) {
      if (this.#entries.size > 0) logger.warn({ err }, 'a round of maintenance failed; the next one tries again');
      return undefined;
    }
  }

  #repeatsNow({ duty: { repeats }, endedAtMs, notBeforeMs, hasMore }: Entry, agenda: Agenda, nowMs: number): boolean {
    if (repeats === undefined || nowMs < notBeforeMs) return false;
    if (repeats.onlyIf !== undefined && dueInMs(agenda, repeats.onlyIf) > 0) return false;
    if (endedAtMs === undefined || hasMore) return true;
    // The pause is as long as no job had moved when the last run ended, between `everyMs` and `atRestMs`.
    const quietMs = endedAtMs - this.#workAtMs;
    return nowMs - endedAtMs >= Math.min(repeats.atRestMs, Math.max(repeats.everyMs, quietMs));
  }

  #start(entry: Entry): void {
    entry.running ??= this.#perform(entry).finally(() => {
      entry.running = undefined;
    });
  }

  async #perform(entry: Entry): Promise<void> {
    const { clock, logger } = this.#options;
    const sinceMs = clock.monotonicMs();
    const next = await entry.duty.run(entry.signal).catch((err: unknown): NextRun => {
      // A process that stops can close its pool under a run.
      if (!entry.signal.aborted) {
        logger.warn({ err, duty: entry.duty.name }, 'a round of maintenance failed; the next one tries again');
      }
      const { when, repeats } = entry.duty;
      // Try again: at the next occasion, or after the usual interval if the duty has no occasion.
      return { pauseMs: when === undefined ? (repeats?.everyMs ?? 0) : 0, hasMore: true };
    });
    entry.endedAtMs = clock.monotonicMs();
    // By default, a duty pauses for as long as it has worked, so it uses at most half of one database connection.
    entry.notBeforeMs = entry.endedAtMs + (next?.pauseMs ?? entry.endedAtMs - sinceMs);
    entry.hasMore = next?.hasMore ?? false;
  }
}

function dueInMs(agenda: Agenda, occasion: Occasion | undefined): number {
  return (occasion === undefined ? undefined : agenda[occasion]) ?? Infinity;
}

/**
 * Sends the statement that says what is due. It also records whether commits wait for a synchronous standby.
 * @param commits the statement writes to the WAL, so it waits for that standby as any write does
 */
export async function readAgenda(database: Queryable, commits: boolean): Promise<Agenda> {
  return selectValue(database, `${fn}.check_duties($1, $2)`, [fn, commits], 'check-duties');
}
