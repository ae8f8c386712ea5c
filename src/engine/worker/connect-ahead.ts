/**
 * Opens the connection of a call shortly before its start, so that the TCP and TLS handshake costs no quota and delays
 * no call.
 *
 * Suppose that an API allows 5 calls a second and closes each connection, and a handshake takes 150 ms. The loop in
 * `run` asks the database which calls come next (`#ask`), and has *spare* connections opened for them
 * (`spare-connections.ts`). It asks only while recent calls of an upstream need handshakes of 15 ms or more. If the
 * calls are evenly spaced, the database then reserves them for this worker (sql/claim/next-calls.sql). The worker must
 * still lease each job as usual, with a claim.
 *
 * Under a pace, each replica needs slots for the whole rate: 5 calls a second that take 10 s each need more than 50.
 * Without a pace, each replica may connect for the same call. If the unused connections make the server refuse calls,
 * `"pace": "even"` or a larger `slack_ms` helps.
 *
 * The worker tells this class what happens through `called`, `claimed` and `during`.
 */
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { WakeSignal } from '../../system/wake-signal.ts';
import type { ReadSecret } from '../decisions/credentials/fill-secrets.ts';
import { type Destination, routeOf } from '../decisions/requests/route-of.ts';
import type { Claim, ClaimRequest } from '../io/claim/claim-jobs.ts';
import { findUpstreamsWithJobs, reserveNextCalls } from '../io/claim/next-calls.ts';
import { maxRoutes } from '../io/outbound/routes.ts';
import type { Sender } from '../io/outbound/send-request.ts';
import { minHandshakeMs, type SpareConnections } from '../io/outbound/spare-connections.ts';
import type { Upstream } from '../model/definitions/definitions.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';
import type { KnownUpstreams } from './known-upstreams.ts';

/** The pause of the loop while calls are expected. It is longer than the time from a claim to its calls. */
const stepMs = 50;
/**
 * How much earlier than needed a handshake may start. The loop notices a call up to one pause late, and the handshakes
 * of a burst delay each other.
 */
const earlyMs = 3 * stepMs;
/** The longest pause, because an ended call or a changed rate limit can let calls start earlier than expected. */
const maxPauseMs = 250;
/**
 * A route is forgotten this long after its last call. If calls are further apart, a handshake takes about a hundredth
 * of the rate limit's period or less, and hardly matters.
 */
const forgetMs = 30_000;
/** For evenly spaced calls, their gap is added to `forgetMs`, up to this much. No rate limit sets a longer gap. */
const maxGapMs = 60_000;
/** How long a call may be due without being made (`#noteDue`). It is longer than a claim and the wait for a start. */
const maxDueMs = 500;
/** A pause lasts at least this many times as long as the queries before it, which get slower with many accounts. */
const restFactor = 3;

export interface ConnectAheadOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly workerId: string;
  readonly sender: Sender;
  readonly readSecret: ReadSecret;
  readonly upstreams: KnownUpstreams;
  /**
   * The claim that the worker would make next. Its free slots are the most spare connections of all routes together.
   * null: the worker can take no job.
   */
  readonly nextClaim: () => ClaimRequest | null;
  /** A call is due, and other workers may be leaving it to this one. */
  readonly onDue: () => void;
}

/**
 * The routes that an upstream's calls have used lately, each given by its `SpareConnections`.
 * - `untilMs`: when to forget the route.
 * - `newUntilMs`: only if accounts have their own hosts. A call was the first to its host, so until this time, assume
 *   that the next calls go to new hosts too, and need a first handshake.
 */
type RecentCalls = Map<SpareConnections, { readonly untilMs: number; readonly newUntilMs: number }>;
/** How many calls will soon need a connection, by route. */
type Expected = Map<SpareConnections, number>;

export class ConnectAhead {
  readonly #options: ConnectAheadOptions;
  readonly #recent = new Map<string, RecentCalls>();
  /** By upstream: since when a call has been due, and none was made. */
  readonly #dueSinceMs = new Map<string, number>();
  /**
   * The *quiet* upstreams, which had no jobs. The loop skips them until a call is made, or `#checkQuiet` finds jobs.
   */
  readonly #quiet = new Set<string>();
  /** Since the last check of the quiet upstreams, a claim has left jobs waiting at some upstream. */
  #jobsWait = false;
  #checkedAtMs = -Infinity;
  readonly #wake: WakeSignal;

  constructor(options: ConnectAheadOptions) {
    this.#options = options;
    this.#wake = new WakeSignal(options.clock);
  }

  /** A call uses this route. */
  called({ upstream, account, permitMs, writeGapMs }: ClaimedJob, spares: SpareConnections): void {
    // The call is neither under a rate limit nor evenly spaced.
    if (permitMs === null && writeGapMs === null) return;
    this.#dueSinceMs.delete(upstream);
    this.#quiet.delete(upstream);
    if (this.#recent.size === 0) this.#wake.set();
    const recent = this.#recent.getOrInsertComputed(upstream, () => new Map());
    if (recent.size >= maxRoutes && !recent.has(spares)) return;
    const untilMs = this.#options.clock.monotonicMs() + Math.min(writeGapMs ?? 0, maxGapMs) + forgetMs;
    const isNewHost = account?.baseUrl !== undefined && spares.taken === 0;
    recent.set(spares, { untilMs, newUntilMs: isNewHost ? untilMs : (recent.get(spares)?.newUntilMs ?? 0) });
  }

  /**
   * Notes a sign that a quiet upstream may have jobs again. Each new job leads to a claim, and if the job must wait for
   * quota, that claim has a `nextInMs`.
   */
  claimed({ nextInMs }: Pick<Claim, 'nextInMs'>): void {
    this.#jobsWait ||= nextInMs !== null;
  }

  /** Opens a connection for a claimed call while it waits for its start time. */
  during<T>(job: ClaimedJob, upstream: Upstream, wait: Promise<T>): Promise<T> {
    const spares = this.#recent.has(job.upstream) ? this.#sparesOf(upstream, job.account) : undefined;
    return spares === undefined ? wait : wait.finally(spares.book(job.writeGapMs !== null));
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#options;
    signal.addEventListener('abort', () => this.#wake.set());
    let expected: Expected = new Map();
    while (!signal.aborted) {
      const before = expected;
      expected = new Map();
      let pauseMs = before.size > 0 ? stepMs : maxPauseMs;
      const sinceMs = clock.monotonicMs();
      await this.#checkQuiet().catch((err: unknown) => logger.debug({ err }, 'the waiting jobs are unknown'));
      for (const [name, recent] of this.#recent) {
        try {
          pauseMs = Math.min(pauseMs, await this.#ask(name, recent, expected, before));
        } catch (err) {
          // Claims report a database that fails, and a definition that cannot be read.
          logger.debug({ err }, 'the next calls are unknown');
        }
      }
      const restMs = Math.min(maxPauseMs, restFactor * (clock.monotonicMs() - sinceMs));
      if (signal.aborted) return;
      for (const spares of new Set([...before.keys(), ...expected.keys()])) spares.expect(expected.get(spares) ?? 0);
      await this.#wake.wait(this.#recent.size === 0 ? Infinity : Math.max(stepMs, pauseMs, restMs));
    }
  }

  /** One statement checks all quiet upstreams, about once in the longest pause at most. */
  async #checkQuiet(): Promise<void> {
    const { clock, database } = this.#options;
    for (const name of this.#quiet) if (!this.#recent.has(name)) this.#quiet.delete(name);
    if (!this.#jobsWait || clock.monotonicMs() - this.#checkedAtMs < maxPauseMs - stepMs) return;
    this.#jobsWait = false;
    if (this.#quiet.size === 0) return;
    this.#checkedAtMs = clock.monotonicMs();
    for (const name of await findUpstreamsWithJobs(database, [...this.#quiet])) this.#quiet.delete(name);
  }

  /** Adds the next calls of an upstream to `expected`. Returns how long to pause. */
  async #ask(name: string, recent: RecentCalls, expected: Expected, before: Expected): Promise<number> {
    const { database, workerId, upstreams, nextClaim } = this.#options;
    const slowestMs = this.#slowestHandshakeMs(name, recent);
    if (this.#quiet.has(name) || slowestMs < minHandshakeMs || this.#isCutOff([...recent.keys()])) return Infinity;
    // Ask for the next calls, but for no more than the worker has free slots.
    const { slots = 0, memory = {} } = nextClaim() ?? {};
    const maxCalls = Math.max(0, slots - [...expected.values()].reduce((sum, calls) => sum + calls, 0));
    const claimedBefore = new Map([...recent.keys(), ...before.keys()].map((each) => [each, each.taken + each.booked]));
    const ask = { workerId, memory, upstream: name, aheadMs: slowestMs + earlyMs, maxCalls };
    const next = await reserveNextCalls(database, ask);
    if (next.isQuiet) this.#quiet.add(name);
    if (next.calls?.some(({ inMs }) => inMs < stepMs)) this.#noteDue(name);
    else this.#dueSinceMs.delete(name);
    if (next.calls === null) return next.askInMs ?? Infinity;
    const upstream = upstreams.read([next.stored]).get(name)!;
    if (upstream.unreadable !== undefined) return Infinity;
    // Count the calls by route. A route gets its first spare connection only when its call is about a handshake away.
    for (const call of next.calls) {
      const spares = this.#sparesOf(upstream, call);
      if (spares === undefined) continue;
      if (!before.has(spares) && call.inMs > (spares.handshakeMs ?? slowestMs) + earlyMs) continue;
      // Calls that were claimed during the query may still be in the list, so subtract them. With 5 listed and 2
      // claimed meanwhile, 3 are expected. `taken + booked` counts the claimed calls of a route.
      const claimed = spares.taken + spares.booked - (claimedBefore.get(spares) ?? spares.taken + spares.booked);
      expected.set(spares, (expected.get(spares) ?? -claimed) + 1);
    }
    return stepMs;
  }

  /**
   * A call is due, so this wakes the claim loop. If the worker still has not made the call after `maxDueMs`, for
   * example because it has lost its lease, it forgets the upstream. Otherwise it would keep the call from other
   * workers.
   */
  #noteDue(name: string): void {
    const nowMs = this.#options.clock.monotonicMs();
    const sinceMs = this.#dueSinceMs.getOrInsert(name, nowMs);
    if (nowMs - sinceMs > maxDueMs) this.#recent.delete(name);
    this.#options.onDue();
  }

  /** A handshake has failed, and none has succeeded since. Other workers may still reach the API, so this one reserves nothing. */
  #isCutOff(routes: readonly SpareConnections[]): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    const connectedAtMs = Math.max(...routes.map((spares) => spares.connectedAtMs));
    return routes.some(({ failsAtMs }) => connectedAtMs < failsAtMs && failsAtMs <= nowMs);
  }

  /** The longest handshake among the routes whose next calls may need one. Also forgets the old routes. */
  #slowestHandshakeMs(name: string, recent: RecentCalls): number {
    const nowMs = this.#options.clock.monotonicMs();
    let slowestMs = 0;
    for (const [spares, { untilMs, newUntilMs }] of recent) {
      if (nowMs > untilMs) recent.delete(spares);
      else if (spares.failsAtMs <= nowMs) continue;
      else if (nowMs < newUntilMs) slowestMs = Math.max(slowestMs, spares.firstHandshakeMs ?? 0);
      else if (spares.isWanted) slowestMs = Math.max(slowestMs, spares.handshakeMs ?? 0);
    }
    if (recent.size === 0) this.#recent.delete(name);
    return slowestMs;
  }

  #sparesOf(upstream: Upstream, account: Destination | undefined): SpareConnections | undefined {
    const route = routeOf(upstream, account, this.#options.readSecret);
    return route && this.#options.sender.sparesOf(route);
  }
}
