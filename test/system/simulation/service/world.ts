/**
 * The real claims, attempts, settles and sweeps of one worker. Only the sender and the clock are replaced.
 * Each simulation brings its own API, users and judge. A run may span a day, so it makes as few claims as it can.
 */
import type { Database } from '../../../../src/db/database.ts';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import type { OutboundRequest } from '../../../../src/engine/decisions/requests/outbound-request.ts';
import { runAttempt } from '../../../../src/engine/io/attempt/run-attempt.ts';
import type { Claim } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { newSweepCursor, sweepLanes, sweepOrders, sweepTargets } from '../../../../src/engine/io/claim/sweep.ts';
import type { Sender } from '../../../../src/engine/io/outbound/send-request.ts';
import { type SettleRow, settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { fetchToken } from '../../../../src/engine/io/tokens/fetch-token.ts';
import { endFetch, leaseTokens } from '../../../../src/engine/io/tokens/token-store.ts';
import type { Upstream } from '../../../../src/engine/model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import type { CallResult } from '../../../../src/engine/model/jobs/outcome.ts';
import { KnownUpstreams } from '../../../../src/engine/worker/known-upstreams.ts';
import { reap } from '../../../../src/engine/worker/maintenance.ts';
import { SeenResponses, targetOf } from '../../../../src/engine/worker/seen-responses.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { type Claims, newWorker } from '../../../support/claims.ts';
import { emptyTables } from '../../../support/empty-tables.ts';
import { testLogger } from '../../../support/log.ts';
import { Dice } from '../dice.ts';
import { Worker } from '../worker.ts';

export interface SimulatedApi {
  receive(request: OutboundRequest, atS: number, sentAfterMs: number): { result: CallResult; tookMs: number };
}

export type ClaimListener = (claim: Claim, nowMs: number) => Promise<void>;

export const vault = new Vault([Buffer.alloc(32)]);

const never = Number.POSITIVE_INFINITY;
const dayMs = 86_400_000;
/** Sluice's time at second 0. It is ahead of the real clock, which the defaults of columns use. */
export const firstMs = (Math.ceil(systemClock.wallMs() / dayMs) + 1) * dayMs;
const leaseMs = 15_000;
/** Outcomes within this time are written together. */
const writeMs = 10;
/** Sluice sweeps more often, but keeps the row of a target for twice this time. */
const sweepMs = 300_000;
const idleLaneSeconds = 60;
const maxIdleClaims = 1000;
/** After a vacuum, PostgreSQL plans each statement again. */
const claimsPerVacuum = 1500;
let claimsSinceVacuum = 0;
const logger = testLogger();

/** The intake and the sweeps read `clock_timestamp()`. A function of that name earlier in the search path steps it too. */
const stepWholeClock = `
  create schema if not exists stepped;
  create or replace function stepped.clock_timestamp() returns timestamptz language sql volatile
    as $$ select to_timestamp(current_setting('sluice.now_us')::bigint / 1000000.0) $$;
  set search_path = stepped, pg_catalog`;
const stepped = new WeakSet<Database>();

export class ServiceWorld {
  /** What happened, for a person who reads a failure. */
  readonly trace: string[] = [];
  readonly beginMs = firstMs;
  onClaim: ClaimListener | undefined;
  /** A slot is free when its call ends, as for a call that is safe to repeat. Default: once its outcome is written. */
  freesSlotsEarly = false;
  readonly #store: Claims;
  readonly #database: Database;
  readonly #api: SimulatedApi;
  readonly #jitter: Dice;
  /** When each worker that has lost its lease continues. */
  readonly #wakesAtMs = new Map<Worker, number>();
  readonly #upstreams = new KnownUpstreams();
  readonly #responses = new SeenResponses({ ...systemClock, monotonicMs: () => this.#nowMs });
  readonly #agenda: { atMs: number; run(): Promise<void> }[] = [];
  readonly #unwritten = new Map<ClaimedJob, SettleRow>();
  #worker!: Worker;
  #nowMs = 0;
  #toldMs = -1;
  #sweptMs = 0;
  #actedMs = 0;
  #leaseEndsMs = 0;

  private constructor(store: Claims, api: SimulatedApi, seed: number) {
    this.#store = store;
    this.#database = store.database;
    this.#api = api;
    this.#jitter = new Dice(seed + 2 ** 30);
  }

  /** Empties the database. @param store with one connection, and for no other kind of world */
  static async open(store: Claims, api: SimulatedApi, seed: number, slots = 32): Promise<ServiceWorld> {
    const { database } = store;
    if (!stepped.has(database)) await database.query(stepWholeClock);
    stepped.add(database);
    const tables = await emptyTables(database);
    if (claimsSinceVacuum > claimsPerVacuum) {
      await database.query(`vacuum (truncate false) ${tables.join(', ')}`);
      claimsSinceVacuum = 0;
    }
    await database.query('select setseed($1)', [(seed % 1e6) / 1e6]);
    const world = new ServiceWorld(store, api, seed);
    await world.#tellTime();
    world.#worker = new Worker(await newWorker(database, slots), slots);
    return world;
  }

  get nowS(): number {
    return this.#nowMs / 1000;
  }

  /** Plans a step of a user, such as a submission. */
  actAt(atS: number, what: string, act: () => Promise<unknown>): void {
    this.#at(atS * 1000, async () => {
      await this.#tellTime();
      if (this.#nowMs >= this.#actedMs + idleLaneSeconds * 1000) {
        await sweepLanes(this.#database, newSweepCursor(), { idleSeconds: idleLaneSeconds, maxRows: 1000 });
        await sweepOrders(this.#database, newSweepCursor(), 1000);
      }
      this.#actedMs = this.#nowMs;
      this.note(what);
      await act();
      this.#worker.wake();
    });
  }

  /** Another worker takes over. @param frozenS after this time, the old worker writes its outcomes. Default: it is dead */
  loseLease(frozenS = never): void {
    this.actAt(this.nowS, 'the worker stands still', async () => {
      await this.#write();
      const { id, slots } = this.#worker;
      this.#wakesAtMs.set(this.#worker, this.#nowMs + frozenS * 1000);
      this.#worker = new Worker(await newWorker(this.#database, slots), slots);
      this.#leaseEndsMs = this.#nowMs + leaseMs;
      this.actAt(this.#leaseEndsMs / 1000, 'its lease ends', async () => {
        await this.#database.query(`update sluice.workers set lease_expires_at = 'epoch' where id = $1`, [id]);
        await reap({ database: this.#database, clock: this.#depsOfCall().clock });
      });
    });
  }

  /** Returns when nothing more happens until this time. The clock stays at the last step, so a run can continue. */
  async run(untilS: number, isOver = () => false): Promise<void> {
    // The jitter of an attempt has no other seam.
    const { random } = Math;
    Math.random = () => this.#jitter.next();
    await this.#takeSteps(untilS, isOver).finally(() => {
      Math.random = random;
    });
  }

  note(text: string): void {
    this.trace.push(`${this.nowS.toFixed(3)} s: ${text}`);
  }

  async #takeSteps(untilS: number, isOver: () => boolean): Promise<void> {
    for (let idleClaims = 0; !isOver();) {
      if (idleClaims > maxIdleClaims) throw new Error(`${idleClaims} claims in a row have found no job`);
      const eventMs = this.#agenda[0]?.atMs ?? never;
      // While a probe runs, a worker keeps looking again. Here it does so ever later, and the end of the call wakes it.
      const isCalling = this.#worker.held.size > 0 || this.#nowMs < this.#leaseEndsMs;
      const lateMs = isCalling && idleClaims > 0 ? 100 * 10 ** idleClaims : 0;
      const claimMs = Math.max(this.#nowMs + lateMs, this.#worker.claimsAtUs / 1000 - this.beginMs);
      const nextMs = Math.min(eventMs, claimMs);
      if (nextMs > untilS * 1000) return;
      this.#nowMs = nextMs;
      if (eventMs <= claimMs) {
        await this.#agenda.shift()!.run();
        if (this.#worker.claimsAtUs === 0) idleClaims = 0;
      } else idleClaims = (await this.#claim()) ? 0 : idleClaims + 1;
    }
  }

  /** Returns whether it has found a job. */
  async #claim(): Promise<boolean> {
    await this.#tellTime();
    claimsSinceVacuum += 1;
    const claimedMs = this.#nowMs;
    const claim = await this.#worker.claim(this.#database, this.#nowUs);
    await this.onClaim?.(claim, claimedMs);
    const upstreams = this.#upstreams.read(claim.upstreams);
    if (claim.wantsToken) await this.#fetchTokens();
    for (const job of claim.jobs) {
      const upstream = upstreams.get(job.upstream)!;
      const startsMs = job.startsAtMs === null ? claimedMs : job.startsAtMs - this.beginMs;
      this.#at(startsMs, () => this.#call(job, upstream, targetOf(job, claim.partitioned), claimedMs));
    }
    return claim.jobs.length > 0;
  }

  async #call(job: ClaimedJob, upstream: Upstream, target: string, claimedMs: number): Promise<void> {
    const worker = this.#worker;
    if (!worker.held.has(job)) return;
    const deps = this.#depsOfCall();
    const booking = { waitMs: this.#nowMs - claimedMs, untilStart: async () => true };
    const terms = { startedAtMs: claimedMs, mayStillSend: () => true, signal: { aborted: false }, booking };
    const row = await runAttempt(job, upstream, terms, deps);
    this.#at(deps.clock.monotonicMs(), async () => {
      if (worker !== this.#worker) return this.#writeLate(worker, row);
      if (this.#unwritten.size === 0) this.#at(this.#nowMs + writeMs, () => this.#write());
      if (this.freesSlotsEarly) worker.release(job);
      const noted = this.#responses.note(target, job, row);
      this.#unwritten.set(job, job.token === undefined ? noted : { ...noted, tokenVersion: job.token.version });
    });
  }

  #writeLate(worker: Worker, row: SettleRow): void {
    const atMs = Math.max(this.#nowMs, this.#wakesAtMs.get(worker)!);
    this.actAt(atMs / 1000, 'the old worker writes an outcome', () => settleJobs(this.#database, worker.id, [row]));
  }

  async #write(): Promise<void> {
    if (this.#unwritten.size === 0) return;
    const jobs = [...this.#unwritten.keys()];
    let rows: readonly SettleRow[] = [...this.#unwritten.values()];
    this.#unwritten.clear();
    await this.#tellTime();
    await settleJobs(this.#database, this.#worker.id, rows, {
      onReaction: (reaction) => {
        rows = reaction.rows;
      },
    });
    for (const job of jobs) {
      const { status, outcome, charge, next } = rows.find(({ jobId }) => jobId === job.jobId)!;
      this.note(
        `job ${job.idempotencyKey}: ${outcome ?? 'no call'} ${status}, spends ${charge}, ${JSON.stringify(next)}`,
      );
      this.#worker.release(job);
    }
    this.#worker.wake();
  }

  async #fetchTokens(): Promise<void> {
    const { slots } = this.#worker;
    const { leases } = await leaseTokens(this.#database, { max: slots, ofOneUpstream: slots, busy: {} });
    for (const lease of leases) {
      const deps = this.#depsOfCall();
      const upstream = this.#upstreams.read([lease.upstream]).get('api')!;
      const end = await fetchToken(lease, upstream, () => deps.clock.monotonicMs() - this.#nowMs, deps);
      this.#at(deps.clock.monotonicMs(), async () => {
        await this.#tellTime();
        await endFetch(this.#database, lease, end);
        this.note(`token: ${end.kind}`);
        this.#worker.wake();
      });
    }
  }

  /** The sender returns at once, and moves the clock of this call to its end. */
  #depsOfCall() {
    let nowMs = this.#nowMs;
    const clock: Clock = { ...systemClock, monotonicMs: () => nowMs, wallMs: () => this.beginMs + nowMs };
    const sender: Sender = {
      send: async (request, { startedAtMs }) => {
        const { result, tookMs } = this.#api.receive(request, nowMs / 1000, nowMs - startedAtMs);
        nowMs += tookMs;
        return result;
      },
      close: async () => {},
    };
    return { sender, clock, logger, vault, readSecret: () => undefined };
  }

  get #nowUs(): number {
    return this.beginMs * 1000 + Math.ceil(this.#nowMs * 1000);
  }

  /** Also deletes the idle targets, because Sluice then forgets what it knew about them. */
  async #tellTime(): Promise<void> {
    if (this.#toldMs !== this.#nowMs) await this.#store.setClock(this.#nowUs);
    this.#toldMs = this.#nowMs;
    if (this.#nowMs < this.#sweptMs + sweepMs) return;
    this.#sweptMs = this.#nowMs;
    await sweepTargets(this.#database, 1000);
  }

  #at(atMs: number, run: () => Promise<void>): void {
    const index = this.#agenda.findLastIndex((each) => each.atMs <= atMs) + 1;
    this.#agenda.splice(index, 0, { atMs, run });
  }
}
