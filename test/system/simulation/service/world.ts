/**
 * Runs one quiet application on the real intake, claims, attempts, settles and sweeps. Only the sender and the clock are replaced.
 * It has one worker, and checks nothing: `judge.ts` reads the result. A run may span a day, so it makes as few claims as it can.
 */
import type { Database } from '../../../../src/db/database.ts';
import { runAttempt } from '../../../../src/engine/io/attempt/run-attempt.ts';
import { newSweepCursor, sweepLanes, sweepOrders, sweepTargets } from '../../../../src/engine/io/claim/sweep.ts';
import type { Sender } from '../../../../src/engine/io/outbound/send-request.ts';
import { type SettleRow, settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { fetchToken } from '../../../../src/engine/io/tokens/fetch-token.ts';
import { endFetch, leaseTokens } from '../../../../src/engine/io/tokens/token-store.ts';
import type { Upstream } from '../../../../src/engine/model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { KnownUpstreams } from '../../../../src/engine/worker/known-upstreams.ts';
import { SeenResponses, targetOf } from '../../../../src/engine/worker/seen-responses.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { type Claims, newWorker } from '../../../support/claims.ts';
import { testLogger } from '../../../support/log.ts';
import { Api } from '../quiet/api.ts';
import { declare, submit, vault } from '../quiet/application.ts';
import { dayS, type QuietScenario } from '../quiet/scenario.ts';
import { Worker } from '../worker.ts';

const never = Number.POSITIVE_INFINITY;
const slots = 32;
/** Outcomes within this time are written together. */
const writeMs = 10;
/** Sluice sweeps more often, but keeps the row of a target for twice this time. */
const sweepMs = 300_000;
const idleLaneSeconds = 60;
const maxIdleClaims = 1000;
const logger = testLogger();

export class QuietWorld {
  readonly api: Api;
  /** What happened, for a person who reads a failure. */
  readonly trace: string[] = [];
  /** Ahead of the real clock, which the defaults of columns use. */
  readonly beginMs = (Math.ceil(systemClock.wallMs() / 1000 / dayS) + 1) * dayS * 1000;
  readonly #store: Claims;
  readonly #database: Database;
  readonly #scenario: QuietScenario;
  readonly #upstreams = new KnownUpstreams();
  readonly #responses = new SeenResponses({ ...systemClock, monotonicMs: () => this.#nowMs });
  readonly #agenda: { atMs: number; run(): Promise<void> }[] = [];
  readonly #unwritten = new Map<ClaimedJob, SettleRow>();
  #worker!: Worker;
  #nowMs = 0;
  #toldMs = -1;
  #sweptMs = 0;
  #submittedMs = 0;

  /** @param store empty, with one connection */
  constructor(store: Claims, scenario: QuietScenario) {
    this.#store = store;
    this.#database = store.database;
    this.#scenario = scenario;
    this.api = new Api(scenario);
  }

  async run(): Promise<void> {
    const { events, untilS = 3 * dayS } = this.#scenario;
    await this.#tellTime();
    await declare(this.#database, this.#scenario);
    this.#worker = new Worker(await newWorker(this.#database), slots);
    for (const atS of new Set(events.map((event) => event.atS))) this.#at(atS * 1000, () => this.#submit(atS));
    for (let idleClaims = 0; ; ) {
      if (idleClaims > maxIdleClaims) throw new Error(`${idleClaims} claims in a row have found no job`);
      const eventMs = this.#agenda[0]?.atMs ?? never;
      // While a probe runs, a worker keeps looking again. Here it does so ever later, and the end of the call wakes it.
      const lateMs = this.#worker.held.size > 0 && idleClaims > 0 ? 100 * 10 ** idleClaims : 0;
      const claimMs = Math.max(this.#nowMs + lateMs, this.#worker.claimsAtUs / 1000 - this.beginMs);
      this.#nowMs = Math.min(eventMs, claimMs);
      if (this.#nowMs > untilS * 1000) return;
      if (eventMs <= claimMs) {
        await this.#agenda.shift()!.run();
        if (this.#worker.claimsAtUs === 0) idleClaims = 0;
      } else idleClaims = (await this.#claim()) ? 0 : idleClaims + 1;
    }
  }

  async #submit(atS: number): Promise<void> {
    const indexes = this.#scenario.events.flatMap((event, index) => (event.atS === atS ? [index] : []));
    await this.#tellTime();
    if (this.#nowMs >= this.#submittedMs + idleLaneSeconds * 1000) {
      await sweepLanes(this.#database, newSweepCursor(), { idleSeconds: idleLaneSeconds, maxRows: 1000 });
      await sweepOrders(this.#database, newSweepCursor(), 1000);
    }
    this.#submittedMs = this.#nowMs;
    await submit(this.#database, this.#scenario, indexes);
    this.#note(`submitted: ${indexes}`);
    this.#worker.wake();
  }

  /** Returns whether it has found a job. */
  async #claim(): Promise<boolean> {
    await this.#tellTime();
    const claimedMs = this.#nowMs;
    const claim = await this.#worker.claim(this.#database, this.#nowUs);
    const upstream = this.#upstreams.read(claim.upstreams).get('api')!;
    if (claim.wantsToken) await this.#fetchTokens();
    for (const job of claim.jobs) {
      const startsMs = job.startsAtMs === null ? claimedMs : job.startsAtMs - this.beginMs;
      this.#at(startsMs, () => this.#call(job, upstream, targetOf(job, claim.partitioned), claimedMs));
    }
    return claim.jobs.length > 0;
  }

  async #call(job: ClaimedJob, upstream: Upstream, target: string, claimedMs: number): Promise<void> {
    const deps = this.#depsOfCall();
    const booking = { waitMs: this.#nowMs - claimedMs, untilStart: async () => true };
    const terms = { startedAtMs: claimedMs, mayStillSend: () => true, signal: { aborted: false }, booking };
    const row = await runAttempt(job, upstream, terms, deps);
    this.#at(deps.clock.monotonicMs(), async () => {
      if (this.#unwritten.size === 0) this.#at(this.#nowMs + writeMs, () => this.#write());
      const noted = this.#responses.note(target, row);
      this.#unwritten.set(job, job.token === undefined ? noted : { ...noted, tokenVersion: job.token.version });
    });
  }

  async #write(): Promise<void> {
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
      this.#note(
        `job ${job.idempotencyKey}: ${outcome ?? 'no call'} ${status}, spends ${charge}, ${JSON.stringify(next)}`,
      );
      this.#worker.release(job);
    }
    this.#worker.wake();
  }

  async #fetchTokens(): Promise<void> {
    const { leases } = await leaseTokens(this.#database, { max: 1, ofOneUpstream: 1, busy: {} });
    for (const lease of leases) {
      const deps = this.#depsOfCall();
      const upstream = this.#upstreams.read([lease.upstream]).get('api')!;
      const end = await fetchToken(lease, upstream, () => deps.clock.monotonicMs() - this.#nowMs, deps);
      this.#at(deps.clock.monotonicMs(), async () => {
        await this.#tellTime();
        await endFetch(this.#database, lease, end);
        this.#note(`token: ${end.kind}`);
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
        const { result, tookMs } = this.api.receive(request, nowMs / 1000, nowMs - startedAtMs);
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

  #note(text: string): void {
    this.trace.push(`${(this.#nowMs / 1000).toFixed(3)} s: ${text}`);
  }
}
