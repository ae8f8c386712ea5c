/** Runs one scenario on the real SQL. The clock stands still, and jumps to the next event or claim. */

import { fn } from '../../src/db/functions.ts';
import { cancelJobs } from '../../src/engine/cancel-jobs.ts';
import type { ClaimedJob } from '../../src/engine/job.ts';
import { registerWorker } from '../../src/engine/leases.ts';
import type { SettleRow } from '../../src/engine/settle-jobs.ts';
import { resumeLanesOfUpstream } from '../../src/engine/stopped-lanes.ts';
import { outlastSizes } from '../../src/engine/windows/account-sizes.ts';
import { setWindowPaused, withLimitLock } from '../../src/engine/windows/steer-rate-windows.ts';
import { putDefinition, setPaused } from '../../src/features/definitions/manage-definitions.ts';
import { systemClock } from '../../src/system/clock.ts';
import { type Claims, heldUnknown, neverLeft, stoppedLane, throttledFor } from '../support/claims.ts';
import { definitionDependencies } from '../support/definitions.ts';
import { type Call, Invariants, type Job, nameOf, Violation } from './invariants.ts';
import type { Action, Limit, Outcome, Scenario, Sizing, Submission } from './scenario.ts';
import { countStalls, resetHints, waitsBehindSavedRoom } from './scheduler.ts';
import { Worker } from './worker.ts';

const never = Number.POSITIVE_INFINITY;
const dayUs = 86_400_000_000;
/** A job that fits starts within this time. */
const promptUs = 1_000_000;
/** Until a person sees to a held job or a stopped lane, or the lease of a dead worker ends. */
const repairMs = 2500;
const retryMs = 700;
const mostClaimsAtOnce = 200;
const mostClaims = 3000;

const settlements: Record<Outcome, Partial<SettleRow>> = {
  success: {},
  failure: {
    next: { kind: 'done', state: 'failed', reason: 'rejected', evidence: null },
    outcome: 'rejected',
    status: 400,
  },
  retry: { next: { kind: 'scheduled', reason: null, delayMs: retryMs }, outcome: 'error', status: 500 },
  broken: {
    next: { kind: 'scheduled', reason: null, delayMs: retryMs },
    outcome: 'unknown',
    status: null,
    answeredWithoutThrottle: false,
  },
  throttle: throttledFor(2000),
  bare_throttle: throttledFor(null),
  never_left: neverLeft,
  hold: heldUnknown,
  stop: stoppedLane,
};
const orphaned: Partial<SettleRow> = {
  next: { kind: 'ready' },
  outcome: 'unknown',
  status: null,
  answeredWithoutThrottle: false,
};

export class World {
  /** What happened, for a person who reads a failure. */
  readonly trace: string[] = [];
  readonly #store: Claims;
  readonly #scenario: Scenario;
  readonly #invariants: Invariants;
  readonly #definitions;
  readonly #workers: Worker[] = [];
  readonly #agenda: { atUs: number; run(): Promise<void> }[] = [];
  /** Ahead of the real clock, and shortly before the end of a calendar window. */
  readonly #beginUs = (Math.ceil((systemClock.wallMs() * 1000) / dayUs) + 1) * dayUs - 4_000_000;
  #nowUs = this.#beginUs;
  /** When an event happened or a call started. */
  #progressUs = this.#beginUs;
  #probedUs = this.#beginUs;
  /** A job that could have started, if nothing has happened since. */
  #overlooked: { job: Job; atUs: number } | null = null;

  /** @param store empty, with one connection */
  constructor(store: Claims, scenario: Scenario) {
    this.#store = store;
    this.#scenario = scenario;
    this.#invariants = new Invariants(scenario);
    this.#definitions = { ...definitionDependencies(store.database), clock: { ...systemClock, sleep: async () => {} } };
  }

  /** Throws a Violation. */
  async run(): Promise<void> {
    const { contest } = this.#scenario;
    await this.#setUp();
    const untilUs = this.#beginUs + (contest?.untilMs ?? never) * 1000;
    for (let claims = 0; ; ) {
      claims += await this.#comeToRest();
      if (claims > mostClaims) throw new Violation('no busy loop', `${claims} claims`);
      if (this.#agenda.length === 0 && contest === undefined && (await this.#haveAllEnded())) return;
      const nextUs = Math.min(this.#agenda[0]?.atUs ?? never, ...this.#workers.map(({ claimsAtUs }) => claimsAtUs));
      // A reported cost can put a bucket into debt for several refills.
      const patienceUs = this.#progressUs + (10 * this.#invariants.longestRefillMs + 120_000) * 1000;
      if (contest === undefined && this.#isRechecking(nextUs) && nextUs < patienceUs) {
        await this.#skipAhead();
        continue;
      }
      await this.#checkRest(Math.min(nextUs, untilUs, patienceUs));
      if (nextUs >= untilUs && contest !== undefined) break;
      if (nextUs > patienceUs) throw new Violation('every job ends', 'jobs wait, and nothing starts');
      await this.#setClock(nextUs);
    }
    if (contest.rates === undefined) this.#invariants.checkWaits(untilUs);
    if (contest.bottleneck !== undefined) this.#invariants.checkShares(contest.bottleneck);
    if (contest.rates !== undefined) this.#invariants.checkRates(contest.rates, this.#beginUs, untilUs);
  }

  async #setUp(): Promise<void> {
    const { seed, upstreams, paced, queues, limits, workers, events } = this.#scenario;
    await this.#store.database.query('select setseed($1)', [(seed % 1e6) / 1e6]);
    await this.#store.setClock(this.#nowUs);
    for (const name of upstreams) {
      const pace = paced?.includes(name) ? 'even' : 'auto';
      await putDefinition(this.#definitions, 'upstreams', name, { base_url: 'https://api.example.test', pace });
    }
    for (const [name, queue] of Object.entries(queues)) await putDefinition(this.#definitions, 'queues', name, queue);
    for (const [name, limit] of Object.entries(limits)) await this.#putLimit(name, limit);
    for (const slots of workers) this.#workers.push(await this.#newWorker(slots));
    for (const event of events) this.#after(event.atMs, () => this.#act(event));
  }

  /** Does all that is due now. Returns the number of claims. */
  async #comeToRest(): Promise<number> {
    for (let claims = 0; claims < mostClaimsAtOnce; claims += 1) {
      while (this.#agenda.length > 0 && this.#agenda[0]!.atUs <= this.#nowUs) {
        await this.#agenda.shift()!.run();
        this.#progressed();
      }
      const worker = this.#workers.find(({ claimsAtUs }) => claimsAtUs <= this.#nowUs);
      if (worker === undefined) return claims;
      // The next race is won by another worker.
      this.#workers.push(...this.#workers.splice(this.#workers.indexOf(worker), 1));
      const { jobs, more, short, busy, nextInMs } = await worker.claim(this.#store.database, this.#nowUs);
      const got = jobs.map(({ jobId }) => nameOf(this.#job(jobId)));
      this.#note(`worker ${worker.id.slice(-2)} claims ${JSON.stringify({ got, more, short, busy, nextInMs })}`);
      for (const job of jobs) this.#start(worker, job);
    }
    throw new Violation('no busy loop', `${mostClaimsAtOnce} claims at one instant`);
  }

  /** Workers have been told to look again after a moment for over a second, and no job is known to be overlooked. */
  #isRechecking(nextUs: number): boolean {
    const pauseUs = nextUs - this.#nowUs;
    const hasWaited = this.#nowUs - this.#progressUs >= promptUs;
    return hasWaited && this.#overlooked === null && pauseUs > 20_000 && pauseUs <= 250_000;
  }

  /** As if all workers were late, so that an hour of rechecks takes a few claims. */
  async #skipAhead(): Promise<void> {
    await this.#probe();
    if (this.#overlooked !== null) return;
    await this.#setClock(Math.min(this.#agenda[0]?.atUs ?? never, this.#nowUs + 2 * (this.#nowUs - this.#progressUs)));
  }

  async #probe(): Promise<void> {
    this.#probedUs = this.#nowUs;
    const job = await this.#claimWithoutHints();
    if (job === undefined || (await waitsBehindSavedRoom(this.#store.database, job.id))) return;
    this.#overlooked = { job, atUs: this.#nowUs };
  }

  /** Nothing happens before `nextUs`. So no job may be able to start more than a second earlier. */
  async #checkRest(nextUs: number): Promise<void> {
    const atUs = Math.max(this.#nowUs, nextUs - promptUs - 1000);
    const isDue = nextUs - Math.max(this.#probedUs, this.#progressUs) > promptUs;
    if (isDue && this.#overlooked === null) {
      await this.#setClock(atUs);
      await this.#probe();
    }
    if (this.#overlooked !== null && nextUs - this.#overlooked.atUs > promptUs) {
      const { job, atUs: sinceUs } = this.#overlooked;
      throw new Violation('no lost wake-up', `${nameOf(job)} could start at ${(sinceUs - this.#beginUs) / 1000} ms`);
    }
  }

  async #claimWithoutHints(): Promise<Job | undefined> {
    const { database } = this.#store;
    await database.query('begin');
    try {
      const idle = this.#workers.filter(({ hasFreeSlot }) => hasFreeSlot);
      const stalls = await countStalls(database);
      if (stalls > 0) throw new Violation('no stall', `the sweep found ${stalls}`);
      for (const worker of idle) {
        await resetHints(database);
        for (let claims = 0, more = true; more && claims < mostClaimsAtOnce; claims += 1) {
          const claim = await worker.tryClaim(database);
          if (claim.jobs.length > 0) return this.#job(claim.jobs[0]!.jobId);
          more = claim.more;
        }
      }
      return undefined;
    } finally {
      await database.query('rollback');
    }
  }

  async #haveAllEnded(): Promise<boolean> {
    const rows = await this.#store.database.query<{ job_id: string; state: string }>(
      'select job_id, state from sluice.done_jobs',
      [],
      'simulation-ends',
    );
    if (rows.length < this.#invariants.jobs.length) return false;
    this.#invariants.checkEnds(new Map(rows.map(({ job_id, state }) => [job_id, state])), this.#nowUs);
    return true;
  }

  async #act(action: Action): Promise<void> {
    this.#note(JSON.stringify(action));
    switch (action.kind) {
      case 'submit':
        return this.#submit(action);
      case 'cancel': {
        const waiting = this.#invariants.jobs.filter(({ of, end }) => of.id === action.submission && end === undefined);
        return this.#cancel(waiting.slice(0, action.count));
      }
      case 'pause':
        this.#after(action.forMs, () => this.#setPaused(action, false));
        return this.#setPaused(action, true);
      case 'change':
        return this.#putLimit(action.name, action.to);
      case 'size':
        if (action.forMs !== undefined) this.#after(action.forMs, () => this.#putAccount({ ...action, sizes: {} }));
        return this.#putAccount(action);
      case 'crash':
        return this.#crash(action.worker % this.#workers.length);
    }
  }

  async #submit(of: Submission): Promise<void> {
    const dueUs = this.#nowUs + (of.runInMs ?? 0) * 1000;
    const expiresUs = this.#nowUs + (of.expiresInMs ?? never) * 1000;
    await this.#store.addJobs({
      ...of,
      body: JSON.stringify({ estimate: of.estimate ?? 1 }),
      ...(of.runInMs !== undefined && { runAt: `${fn}.at_us(${dueUs})` }),
      ...(of.expiresInMs !== undefined && { expiresAt: `${fn}.at_us(${expiresUs})` }),
    });
    const { jobs } = this.#invariants;
    const rows = await this.#store.database.query<{ id: string }>('select id from sluice.jobs order by seq offset $1', [
      jobs.length,
    ]);
    for (const { id } of rows) jobs.push({ id, nth: jobs.length, of, acceptedUs: this.#nowUs, dueUs, expiresUs });
    this.#notify();
  }

  async #cancel(jobs: readonly Job[]): Promise<void> {
    const ids = jobs.map(({ id }) => id);
    const cancelled = await cancelJobs(this.#store.database, ids);
    for (const id of cancelled) this.#job(id).end = 'cancelled';
    if (cancelled.length > 0) this.#notify();
  }

  async #setPaused({ of, name }: Extract<Action, { kind: 'pause' }>, paused: boolean): Promise<void> {
    if (of === 'limits') {
      const window = { limit: name, partitionKey: '' };
      await withLimitLock(this.#store.database, name, (client) => setWindowPaused(client, window, paused));
    } else await setPaused(this.#definitions, of, name, paused);
    this.#invariants.paused[paused ? 'add' : 'delete'](`${of}/${name}`);
    this.#notify();
  }

  async #putLimit(name: string, limit: Limit): Promise<void> {
    const { per, ...withoutPeriod } = limit;
    await putDefinition(this.#definitions, 'rate_limits', name, limit.calendar ? withoutPeriod : limit);
    this.#invariants.define(name, limit);
    this.#notify();
  }

  async #putAccount(account: Sizing): Promise<void> {
    const { upstream, partitionKey, sizes } = account;
    await this.#store.database.query(
      `insert into sluice.accounts (upstream, partition_key, limits) values ($1, $2, nullif($3::jsonb, '{}'))
           on conflict (upstream, partition_key) do update set limits = excluded.limits`,
      [upstream, partitionKey, JSON.stringify(sizes)],
    );
    await outlastSizes(this.#store.database, Object.keys(this.#scenario.limits), partitionKey);
    this.#invariants.size(account);
    this.#notify();
  }

  /** A new process takes the worker's place. The jobs come back when the lease has ended. */
  async #crash(nth: number): Promise<void> {
    const dead = this.#workers[nth]!;
    this.#workers[nth] = await this.#newWorker(dead.slots);
    const jobs = [...dead.held];
    dead.held.clear();
    if (jobs.length === 0) return;
    this.#after(repairMs, async () => {
      await this.#store.settle(jobs, orphaned, dead.id);
      for (const { jobId } of jobs) this.#invariants.running.delete(this.#job(jobId));
      this.#notify();
    });
  }

  #start(worker: Worker, claimed: ClaimedJob): void {
    const job = this.#job(claimed.jobId);
    const earlier = this.#invariants.calls.filter((call) => call.job.of === job.of).length;
    const call = this.#invariants.started(job, worker.id, this.#nowUs);
    const outcome = job.of.outcomes?.[earlier] ?? 'success';
    this.#progressed();
    this.#after(job.of.callMs ?? 1, async () => {
      if (worker.held.has(claimed)) await this.#settle(worker, claimed, call, outcome);
    });
  }

  /** Wakes the workers as src/engine/worker/worker-pool.ts does. */
  async #settle(worker: Worker, claimed: ClaimedJob, { job, entries }: Call, outcome: Outcome): Promise<void> {
    this.#note(`${nameOf(job)}: ${outcome}`);
    const { actual, upstream } = job.of;
    const reported = outcome === 'success' && actual !== undefined ? Object.keys(claimed.settleFrom ?? {}) : [];
    const costs = reported.length === 0 ? null : Object.fromEntries(reported.map((name) => [name, actual!]));
    await this.#store.settle([claimed], { ...settlements[outcome], costs }, worker.id);
    for (const [name, entry] of entries) {
      const cost = costs?.[name] ?? entry.cost;
      if (cost < entry.cost) entry.refund = { atUs: this.#nowUs, cost: entry.cost - cost };
      entry.cost = outcome === 'never_left' ? 0 : cost;
    }
    this.#invariants.running.delete(job);
    worker.release(claimed);
    if (claimed.counted) worker.wake();
    if (costs !== null) this.#notify();
    if (outcome === 'success') job.end = 'succeeded';
    else if (outcome === 'failure') job.end = 'failed';
    else this.#notify();
    if (outcome === 'retry' || outcome === 'broken') job.dueUs = this.#nowUs + retryMs * 1000;
    if (outcome === 'hold') this.#after(repairMs, () => this.#cancel([job]));
    if (outcome === 'stop') {
      job.hasStopped = true;
      this.#after(repairMs, async () => {
        await resumeLanesOfUpstream(this.#store.database, upstream);
        this.#notify();
      });
    }
  }

  async #newWorker(concurrency: number): Promise<Worker> {
    const workerId = crypto.randomUUID();
    await registerWorker(this.#store.database, { workerId, host: 'simulation', pid: 1, concurrency }, 1_000_000_000);
    return new Worker(workerId, concurrency);
  }

  #after(ms: number, run: () => Promise<void>): void {
    this.#agenda.push({ atUs: this.#nowUs + ms * 1000, run });
    this.#agenda.sort((one, other) => one.atUs - other.atUs);
  }

  async #setClock(us: number): Promise<void> {
    if (us !== this.#nowUs) await this.#store.setClock(us);
    this.#nowUs = us;
  }

  #notify(): void {
    for (const worker of this.#workers) worker.wake();
  }

  #progressed(): void {
    this.#progressUs = this.#nowUs;
    this.#overlooked = null;
  }

  #job(id: string): Job {
    return this.#invariants.jobs.find((job) => job.id === id)!;
  }

  #note(text: string): void {
    this.trace.push(`${(this.#nowUs - this.#beginUs) / 1000} ms: ${text}`);
  }
}
