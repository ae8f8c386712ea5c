/**
 * Makes live calls obey the same rate limits as jobs. For each call, this class stores a ticket
 * (sql/basics/tickets.sql).
 *
 * 1. The gateway calls `run`. `#keepPosting` writes the ticket to the database, and renews it while it waits.
 * 2. When the limits have room, the worker of this process claims the ticket. It calls `admitted`, `attempt` and
 * `ended`, and `settled` once the outcome is written. After a 429, the ticket can wait again.
 * 3. Meanwhile, `#keepChecking` asks why tickets still wait. If the caller will wait 10 s and the upstream is paused
 * for 60 s, the call is refused without that wait.
 *
 * Both loops run only while calls wait.
 */
import { v7 as newId } from 'uuid';
import type { Database } from '../../../db/database.ts';
import { DatabaseUnavailableError } from '../../../db/unavailable.ts';
import type { Clock } from '../../../system/clock.ts';
import { deadlines } from '../../../system/deadlines.ts';
import type { Logger } from '../../../system/logger.ts';
import { WakeSignal } from '../../../system/wake-signal.ts';
import type { KnownUpstream } from '../../decisions/definitions/read-stored.ts';
import { returnUnstarted, type SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { AttemptOptions } from '../attempt/run-attempt.ts';
import { ThrottleMessages } from './throttle-messages.ts';
import type { LiveCall, LiveCalls, LiveEnd, Refusal } from './ticket.ts';
import { late, quoting, refusalOf } from './ticket-refusal.ts';
import { mayRepeat, repeatInMs, rowOfTicket } from './ticket-row.ts';
import { type NewTicket, postTickets, readProspects } from './ticket-store.ts';

/**
 * A stored ticket expires after this time unless it is renewed. Other workers leave room in the rate limits for it, so
 * the tickets of a dead process must not last long.
 */
const validMs = 2_000;
const renewEveryMs = 500;
/** When to ask first why a ticket still waits. Most tickets are claimed before that. */
const firstCheckMs = 25;
/** The pauses between the checks of a ticket grow fourfold, up to this time. */
const longestCheckPauseMs = 1_000;
/** The most tickets in one check, because reading obstacles can take some milliseconds for each. */
const maxChecked = 50;
/** Even a call with a `waitMs` of 0 gets this time to be claimed. A known obstacle still refuses it earlier. */
const shortestWaitMs = 1_000;

const shuttingDown: Refusal = {
  kind: 'unavailable',
  reason: 'shutting_down',
  retryAfterMs: null,
  cause: 'This process of Sluice is shutting down.',
};

export interface TicketsOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Called after each write of tickets. A claim may then find new tickets, or the room that withdrawn ones have left.
   */
  readonly onPosted: () => void;
}

interface Ticket {
  readonly id: string;
  readonly call: LiveCall;
  readonly deadlineMs: number;
  /** Aborted when the call ends, to cancel its timers. */
  readonly over: AbortController;
  readonly resolve: (end: LiveEnd | Promise<never>) => void;
  /** `resting`: between two attempts, until the outcome is written and its own backoff is over. */
  state: 'waiting' | 'running' | 'resting';
  /** How often it was added to the database: once for each wait. */
  posts: number;
  checks: number;
  checkAtMs: number;
  isOverdue: boolean;
  /** What the caller gets if the time runs out. */
  refusal: Refusal;
  /** The API's message in the 429 that makes the ticket wait. A refusal quotes it. */
  message: string | null;
  /** Aborts the last attempt. */
  permit: { abort(): void } | undefined;
  /** The last attempt has passed nothing to the caller, so the call may be repeated. */
  isWithheld: boolean;
  /** The API has refused the last attempt's OAuth token. If no repeat starts in time, the caller gets that response. */
  isRejected: boolean;
}

export class Tickets implements LiveCalls {
  readonly #options: TicketsOptions;
  /** In the order of their arrival. */
  readonly #tickets = new Map<string, Ticket>();
  /** The waiting tickets that the database has, or is getting. */
  readonly #posted = new Set<string>();
  readonly #withdrawn: string[] = [];
  readonly #wake: WakeSignal;
  #posting: Promise<void> | undefined;
  readonly #messages = new ThrottleMessages();
  /**
   * A call that times out after this time gets "database unavailable" instead of its usual refusal. It is the deadline
   * of the write in progress, Infinity after a successful write, and -Infinity after a failed one.
   */
  #unavailableAtMs = Infinity;
  #isChecking = false;
  #isClosed = false;

  constructor(options: TicketsOptions) {
    this.#options = options;
    this.#wake = new WakeSignal(options.clock);
  }

  run(call: LiveCall): Promise<LiveEnd> {
    const { clock } = this.#options;
    const { promise, resolve } = Promise.withResolvers<LiveEnd>();
    const ticket: Ticket = {
      id: newId(),
      call,
      deadlineMs: clock.monotonicMs() + call.waitMs,
      over: new AbortController(),
      resolve,
      state: 'waiting',
      posts: 0,
      checks: 0,
      checkAtMs: Infinity,
      isOverdue: false,
      refusal: late(0),
      message: null,
      permit: undefined,
      isWithheld: true,
      isRejected: false,
    };
    this.#tickets.set(ticket.id, ticket);
    call.signal.addEventListener('abort', () => {
      ticket.permit?.abort();
      this.#review(ticket);
    });
    void clock.sleep(Math.max(shortestWaitMs, call.waitMs), ticket.over.signal).then(() => {
      ticket.isOverdue = true;
      this.#review(ticket);
    });
    this.#review(ticket);
    this.#postSoon();
    return promise;
  }

  get wantsClaim(): boolean {
    return this.#posted.size > 0;
  }

  get postedIds(): string[] {
    return [...this.#posted];
  }

  /** A claim has brought this ticket. `ended` must follow. */
  admitted({ jobId }: ClaimedJob, permit: { abort(): void }): void {
    this.#posted.delete(jobId);
    const ticket = this.#tickets.get(jobId);
    if (ticket === undefined) permit.abort();
    else Object.assign(ticket, { state: 'running', permit, isWithheld: true });
  }

  /** Sends the call, and returns its outcome. Never rejects. */
  async attempt(
    job: ClaimedJob,
    upstream: KnownUpstream | undefined,
    attemptOptions: AttemptOptions,
  ): Promise<SettleRow> {
    const ticket = this.#tickets.get(job.jobId);
    if (ticket === undefined || attemptOptions.signal.aborted) return returnUnstarted(job);
    const { call } = ticket;
    if (!upstream?.gateway) {
      this.#end(ticket, { kind: 'no_gateway', cause: `The upstream ${call.upstream} no longer takes live calls.` });
      return returnUnstarted(job);
    }
    // The claim may not have seen this pause: if `routes` count the call under another upstream's limits, it has
    // checked only that other upstream.
    if (upstream.paused || upstream.unreadable !== undefined) {
      const cause = upstream.unreadable ?? `The upstream ${call.upstream} is paused.`;
      this.#end(ticket, { kind: 'unavailable', reason: 'paused', retryAfterMs: null, cause });
      return returnUnstarted(job);
    }
    try {
      const asCalled = { ...job, tenant: call.tenant, upstream: call.upstream };
      const { row, isWithheld, message = null } = await call.attempt(asCalled, upstream, attemptOptions);
      Object.assign(ticket, { isWithheld, message });
      if (message !== null) this.#messages.add(call.tenant, ticket.id, message);
      return rowOfTicket({ ...row, upstream: job.upstream });
    } catch (error) {
      this.#fail(ticket, error);
      // The call may have been sent, so its charge stays.
      return { ...returnUnstarted(job), outcome: 'unknown', permitUnused: false };
    }
  }

  /** The attempt is over. The ticket stays only if the call may be repeated, and `settled` then decides when. */
  ended(row: SettleRow): void {
    const ticket = this.#tickets.get(row.jobId);
    if (ticket === undefined) return;
    ticket.state = 'resting';
    if (row.outcome !== null) ticket.isRejected = row.outcome === 'rejected';
    if (row.throttle !== null)
      ticket.refusal = late(row.throttle.delayMs ?? 0, `${row.upstream} has throttled the call.`);
    if (ticket.isWithheld && mayRepeat(row)) this.#review(ticket);
    else this.#end(ticket, { kind: 'ended' });
  }

  /** These outcomes are written. Tickets that never started are among them. */
  settled(rows: readonly SettleRow[]): void {
    const { clock } = this.#options;
    for (const row of this.#tickets.size === 0 ? [] : rows) {
      const ticket = this.#tickets.get(row.jobId);
      if (ticket === undefined || ticket.state === 'running') continue;
      const delayMs = repeatInMs(row);
      // null: the call is not repeated.
      if (delayMs === null) this.#end(ticket, { kind: 'ended' });
      else if (delayMs === 0) this.#waitAgain(ticket);
      else if (clock.monotonicMs() + delayMs > ticket.deadlineMs)
        this.#refuse(ticket, late(delayMs, ticket.refusal.cause));
      else void clock.sleep(delayMs, ticket.over.signal).then(() => this.#waitAgain(ticket));
    }
  }

  /** Refuses the calls that wait, and all later ones. Resolves when their tickets are withdrawn. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const ticket of this.#tickets.values()) this.#review(ticket);
    this.#wake.set();
    await this.#posting;
  }

  /** Ends a call that is not running, if it must not wait any longer. */
  #review(ticket: Ticket): void {
    if (ticket.state === 'running') return;
    if (ticket.call.signal.aborted) this.#end(ticket, { kind: 'left' });
    else if (this.#isClosed) this.#end(ticket, shuttingDown);
    else if (ticket.isOverdue) this.#timeOut(ticket);
  }

  #timeOut(ticket: Ticket): void {
    if (ticket.isRejected) this.#end(ticket, { kind: 'ended' });
    else if (this.#options.clock.monotonicMs() < this.#unavailableAtMs) this.#refuse(ticket, ticket.refusal);
    else this.#fail(ticket, new DatabaseUnavailableError(new Error('the tickets of live calls cannot be written')));
  }

  #refuse(ticket: Ticket, refusal: Refusal): void {
    this.#end(
      ticket,
      refusal.kind === 'late' ? { ...refusal, cause: quoting(refusal.cause, ticket.message) } : refusal,
    );
  }

  #end(ticket: Ticket, end: LiveEnd | Promise<never>): void {
    if (!this.#tickets.delete(ticket.id)) return;
    ticket.over.abort(end);
    ticket.resolve(end);
    if (!this.#posted.delete(ticket.id)) return;
    this.#withdrawn.push(ticket.id);
    this.#postSoon();
  }

  #fail(ticket: Ticket, error: unknown): void {
    if (this.#tickets.has(ticket.id)) this.#end(ticket, Promise.reject(error));
  }

  #waitAgain(ticket: Ticket): void {
    ticket.state = 'waiting';
    ticket.checks = 0;
    ticket.checkAtMs = Infinity;
    this.#posted.delete(ticket.id);
    this.#postSoon();
  }

  get #waiting(): Ticket[] {
    return [...this.#tickets.values()].filter(({ state }) => state === 'waiting');
  }

  #postSoon(): void {
    this.#wake.set();
    this.#posting ??= this.#keepPosting();
  }

  async #keepPosting(): Promise<void> {
    const { clock } = this.#options;
    let renewAtMs = clock.monotonicMs() + renewEveryMs;
    do {
      await this.#wake.wait(Math.max(0, renewAtMs - clock.monotonicMs()));
      const renews = clock.monotonicMs() >= renewAtMs;
      if (renews) renewAtMs = clock.monotonicMs() + renewEveryMs;
      await this.#post(renews);
    } while (this.#withdrawn.length > 0 || this.#waiting.length > 0);
    this.#posting = undefined;
  }

  async #post(renews: boolean): Promise<void> {
    const { database, clock, logger, onPosted } = this.#options;
    const renewed: string[] = [];
    const added: Ticket[] = [];
    for (const ticket of this.#waiting) {
      if (!this.#posted.has(ticket.id)) added.push(ticket);
      else if (renews) renewed.push(ticket.id);
    }
    const withdrawn = this.#withdrawn.splice(0);
    if (added.length + renewed.length + withdrawn.length === 0) return;
    for (const ticket of added) {
      ticket.posts += 1;
      this.#posted.add(ticket.id);
    }
    this.#unavailableAtMs = Math.min(this.#unavailableAtMs, clock.monotonicMs() + deadlines.ticketsMs);
    try {
      const lost = await postTickets(database, { added: added.map(newTicket), renewed, withdrawn }, validMs);
      this.#unavailableAtMs = Infinity;
      // A ticket that the database has lost, as by its expiry, is added again in the next round.
      for (const id of lost) if (this.#posted.delete(id)) this.#wake.set();
      for (const ticket of added) ticket.checkAtMs = clock.monotonicMs() + firstCheckMs;
      onPosted();
      if (!this.#isChecking) void this.#keepChecking();
    } catch (err) {
      this.#unavailableAtMs = -Infinity;
      logger.warn({ err }, 'the tickets of live calls could not be written');
      for (const ticket of added) {
        this.#posted.delete(ticket.id);
        // A new call fails at once. One that has waited before is posted again in the next round.
        if (ticket.posts === 1 && ticket.state === 'waiting') this.#fail(ticket, err);
      }
    }
  }

  /** It pauses three times as long as it has worked, so it uses at most a quarter of one database connection. */
  async #keepChecking(): Promise<void> {
    const { clock, logger } = this.#options;
    this.#isChecking = true;
    for (let tookMs = 0; this.#waiting.length > 0;) {
      await clock.sleep(Math.max(firstCheckMs, 3 * tookMs));
      const sinceMs = clock.monotonicMs();
      const due = this.#waiting
        .filter(({ checkAtMs }) => checkAtMs <= sinceMs)
        .sort((a, b) => a.checkAtMs - b.checkAtMs)
        .slice(0, maxChecked);
      for (const ticket of due) {
        ticket.checks += 1;
        ticket.checkAtMs = sinceMs + Math.min(longestCheckPauseMs, firstCheckMs * 4 ** ticket.checks);
      }
      if (due.length > 0)
        await this.#check(due).catch((err) => logger.warn({ err }, 'waiting live calls could not be checked'));
      tookMs = clock.monotonicMs() - sinceMs;
    }
    this.#isChecking = false;
  }

  async #check(tickets: readonly Ticket[]): Promise<void> {
    const { database, clock } = this.#options;
    const ids = tickets.map(({ id }) => id);
    for (const [id, prospect] of await readProspects(database, ids)) {
      const ticket = this.#tickets.get(id);
      if (ticket?.state !== 'waiting') continue;
      const { refusal, isCertain } = refusalOf(prospect, ticket.deadlineMs - clock.monotonicMs());
      ticket.message ??= this.#messages.behind(ticket.call.tenant, prospect.obstacles) ?? null;
      if (isCertain) this.#refuse(ticket, refusal);
      else ticket.refusal = refusal;
    }
  }
}

function newTicket({ id, posts, call }: Ticket): NewTicket {
  const { tenant, queue, upstream, routedTo, partitionKey, cost, costs } = call;
  const upstreams = routedTo === undefined ? { upstream } : { upstream: routedTo, routedFrom: upstream };
  return { id, epoch: posts, tenant, queue, ...upstreams, partitionKey, cost, costs };
}
