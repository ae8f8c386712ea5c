/** Runs one scenario of the scheduler on the real SQL. */

import { fn } from '../../../src/db/functions.ts';
import { cancelJobs } from '../../../src/engine/io/jobs/cancel-jobs.ts';
import { resumeLanesOfUpstream } from '../../../src/engine/io/jobs/stopped-lanes.ts';
import type { SettleRow } from '../../../src/engine/io/settle/settle-jobs.ts';
import { outlastSizes } from '../../../src/engine/io/windows/account-sizes.ts';
import { permitsLastMs } from '../../../src/engine/io/windows/read-rate-windows.ts';
import { setWindowPaused, withLimitLock } from '../../../src/engine/io/windows/steer-rate-windows.ts';
import type { ClaimedJob } from '../../../src/engine/model/jobs/job.ts';
import { putDefinition, setPaused } from '../../../src/features/definitions/manage-definitions.ts';
import { type Claims, heldUnknown, stoppedLane, throttledFor } from '../../support/claims.ts';
import { withKeys } from '../../support/with-keys.ts';
import { recalled } from './departures.ts';
import { Fleet } from './fleet.ts';
import { type Call, Invariants, type Job, nameOf, Violation } from './invariants.ts';
import type { Action, Limit, Outcome, Scenario, Sizing, Submission } from './scenario.ts';
import type { Worker } from './worker.ts';

const never = Number.POSITIVE_INFINITY;
/** Until a person sees to a held job or a stopped lane, or the lease of a dead worker ends. */
const repairMs = 2500;
const retryMs = 700;
/** The default of a limit. A call travels for up to this time. */
const slackMs = 25;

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
  never_left: recalled,
  hold: heldUnknown,
  stop: stoppedLane,
};
const orphaned: Partial<SettleRow> = {
  next: { kind: 'ready' },
  outcome: 'unknown',
  status: null,
  sentAfterMs: 0,
  answeredWithoutThrottle: false,
};

export class World {
  readonly fleet: Fleet;
  readonly #store: Claims;
  readonly #scenario: Scenario;
  readonly #invariants: Invariants;

  /** @param store empty, with one connection */
  constructor(store: Claims, scenario: Scenario) {
    this.#store = store;
    this.#scenario = scenario;
    this.#invariants = new Invariants(scenario);
    this.fleet = new Fleet(store, scenario.seed, {
      start: (worker, { jobs }) => {
        for (const job of jobs) this.#start(worker, job);
      },
      nameOf: (jobId) => nameOf(this.#job(jobId)),
      haveAllEnded: () => this.#haveAllEnded(),
      // A reported cost can put a bucket into debt for several refills.
      patienceMs: () => 10 * this.#invariants.longestRefillMs + 120_000,
    });
  }

  /** Throws a Violation. */
  async run(): Promise<void> {
    const { contest } = this.#scenario;
    await this.#setUp();
    const untilUs = this.fleet.beginUs + (contest?.untilMs ?? never) * 1000;
    await this.fleet.run(untilUs);
    if (contest === undefined) return;
    if (contest.rates === undefined) this.#invariants.checkWaits(untilUs);
    if (contest.bottleneck !== undefined) this.#invariants.checkShares(contest.bottleneck);
    if (contest.rates !== undefined) this.#invariants.checkRates(contest.rates, this.fleet.beginUs, untilUs);
  }

  async #setUp(): Promise<void> {
    const { upstreams, paced, queues, limits, workers, events } = this.#scenario;
    await this.fleet.setUp(workers);
    for (const name of upstreams) {
      const pace = paced?.includes(name) ? 'even' : 'auto';
      await putDefinition(this.fleet.definitions, 'upstreams', name, {
        ...withKeys,
        base_url: 'https://api.example.test',
        pace,
      });
    }
    for (const [name, queue] of Object.entries(queues))
      await putDefinition(this.fleet.definitions, 'queues', name, queue);
    for (const [name, limit] of Object.entries(limits)) await this.#putLimit(name, limit);
    for (const event of events) this.fleet.after(event.atMs, () => this.#act(event));
  }

  async #haveAllEnded(): Promise<boolean> {
    const rows = await this.#store.database.query<{ job_id: string; state: string }>(
      'select job_id, state from sluice.done_jobs',
      [],
      'simulation-ends',
    );
    if (rows.length < this.#invariants.jobs.length) return false;
    this.#invariants.checkEnds(new Map(rows.map(({ job_id, state }) => [job_id, state])), this.fleet.nowUs);
    return true;
  }

  async #act(action: Action): Promise<void> {
    this.fleet.note(JSON.stringify(action));
    switch (action.kind) {
      case 'submit':
        return this.#submit(action);
      case 'cancel': {
        const waiting = this.#invariants.jobs.filter(({ of, end }) => of.id === action.submission && end === undefined);
        return this.#cancel(waiting.slice(0, action.count));
      }
      case 'pause':
        this.fleet.after(action.forMs, () => this.#setPaused(action, false));
        return this.#setPaused(action, true);
      case 'change':
        return this.#putLimit(action.name, action.to);
      case 'size':
        if (action.forMs !== undefined)
          this.fleet.after(action.forMs, () => this.#putAccount({ ...action, sizes: {} }));
        return this.#putAccount(action);
      case 'crash':
        return this.#crash(action.worker % this.fleet.workers.length);
    }
  }

  async #submit(of: Submission): Promise<void> {
    const dueUs = this.fleet.nowUs + (of.runInMs ?? 0) * 1000;
    const expiresUs = this.fleet.nowUs + (of.expiresInMs ?? never) * 1000;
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
    for (const { id } of rows) jobs.push({ id, nth: jobs.length, of, acceptedUs: this.fleet.nowUs, dueUs, expiresUs });
    this.fleet.notify();
  }

  async #cancel(jobs: readonly Job[]): Promise<void> {
    const ids = jobs.map(({ id }) => id);
    const cancelled = await cancelJobs(this.#store.database, ids);
    for (const id of cancelled) this.#job(id).end = 'cancelled';
    if (cancelled.length > 0) this.fleet.notify();
  }

  async #setPaused({ of, name }: Extract<Action, { kind: 'pause' }>, paused: boolean): Promise<void> {
    const { sleptMs } = this.fleet;
    if (of === 'limits') {
      const window = { limit: name, partitionKey: '' };
      await withLimitLock(this.#store.database, name, (client) => setWindowPaused(client, window, paused));
      if (paused)
        this.#checkOutlasts(await permitsLastMs(this.#store.database, name), (call) => this.#countsInFleet(call, name));
    } else {
      await setPaused(this.fleet.definitions, of, name, paused);
      if (paused)
        this.#checkOutlasts(
          this.fleet.sleptMs - sleptMs,
          ({ job }) => name === (of === 'queues' ? job.of.queue : job.of.upstream),
        );
    }
    this.#invariants.paused[paused ? 'add' : 'delete'](`${of}/${name}`);
    this.fleet.notify();
  }

  async #putLimit(name: string, limit: Limit): Promise<void> {
    const { per, ...withoutPeriod } = limit;
    const { sleptMs } = this.fleet;
    const old = this.#invariants.limitNamed(name);
    await putDefinition(this.fleet.definitions, 'rate_limits', name, limit.calendar ? withoutPeriod : limit);
    if (old?.limit && (limit.limit ?? never) / limit.per < old.limit / old.per) {
      this.#checkOutlasts(this.fleet.sleptMs - sleptMs, (call) => this.#countsInFleet(call, name));
    }
    this.#invariants.define(name, limit);
    this.fleet.notify();
  }

  #countsInFleet({ entries }: Call, name: string): boolean {
    const { limit, scope } = this.#invariants.limitNamed(name)!;
    return entries.has(name) && limit !== null && scope !== 'process';
  }

  /** A pause or a lower limit returns after `waitMs`. No call that it concerns may leave later. */
  #checkOutlasts(waitMs: number, concerns: (call: Call) => boolean): void {
    for (const { claimed, leavesUs } of this.fleet.departures.waiting) {
      const call = this.#invariants.calls.findLast(({ job }) => job.id === claimed.jobId)!;
      const lateMs = (leavesUs - this.fleet.nowUs) / 1000 - waitMs;
      if (lateMs > 0 && concerns(call))
        throw new Violation('a change outlasts its calls', `${nameOf(call.job)} leaves ${lateMs} ms after it`);
    }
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
    this.fleet.notify();
  }

  /** A new process takes the worker's place. The jobs come back when the lease has ended. */
  async #crash(nth: number): Promise<void> {
    const dead = this.fleet.workers[nth]!;
    this.fleet.workers[nth] = await this.fleet.newWorker(dead.slots);
    const jobs = [...dead.held];
    dead.held.clear();
    if (jobs.length === 0) return;
    this.fleet.after(repairMs, async () => {
      await this.#store.settle(jobs, orphaned, dead.id);
      for (const { jobId } of jobs) this.#invariants.running.delete(this.#job(jobId));
      this.fleet.notify();
    });
  }

  #start(worker: Worker, claimed: ClaimedJob): void {
    const job = this.#job(claimed.jobId);
    const earlier = this.#invariants.calls.filter((call) => call.job.of === job.of).length;
    const { callMs = 1, outcomes } = job.of;
    const { claimedUs, startsUs, leavesUs, permitEndsUs } = this.fleet.departures.add(worker, claimed, {
      // A contest knows how many calls a lane can make.
      latestMs: this.#scenario.contest === undefined ? never : callMs,
      leave: () => endAfter(Math.max(0, callMs - (leavesUs - startsUs) / 1000)),
      giveBack: () => this.#settle(worker, claimed, call, 'never_left', { sentAfterMs: null, endedAfterMs: 0 }),
    });
    const call: Call = this.#invariants.started(job, worker.id, {
      claimedUs,
      atUs: startsUs,
      permitEndsUs,
      arrivesByUs: leavesUs + slackMs * 1000,
    });
    const endAfter = (ms: number): void =>
      this.fleet.after(ms, async () => {
        const sentAfterMs = (leavesUs - claimedUs) / 1000;
        const times = { sentAfterMs, endedAfterMs: sentAfterMs + ms };
        if (worker.held.has(claimed))
          await this.#settle(worker, claimed, call, outcomes?.[earlier] ?? 'success', times);
      });
  }

  /** Wakes the workers as src/engine/worker/worker-pool.ts does. */
  async #settle(
    worker: Worker,
    claimed: ClaimedJob,
    { job, entries }: Call,
    outcome: Outcome,
    times: Pick<SettleRow, 'sentAfterMs' | 'endedAfterMs'>,
  ): Promise<void> {
    this.fleet.note(`${nameOf(job)}: ${outcome}`);
    const { actual, upstream } = job.of;
    const reported = outcome === 'success' && actual !== undefined ? Object.keys(claimed.settleFrom ?? {}) : [];
    const costs = reported.length === 0 ? null : Object.fromEntries(reported.map((name) => [name, actual!]));
    const fields = { status: 200, ...settlements[outcome], ...times, costs };
    await this.#store.settle([claimed], fields, worker.id);
    for (const [name, entry] of entries) {
      if (fields.status !== null && fields.status < 500)
        entry.arrivesByUs = Math.min(entry.arrivesByUs, this.fleet.nowUs);
      const cost = costs?.[name] ?? entry.cost;
      if (cost < entry.cost) entry.refund = { atUs: this.fleet.nowUs, cost: entry.cost - cost };
      entry.cost = outcome === 'never_left' ? 0 : cost;
    }
    this.#invariants.running.delete(job);
    worker.release(claimed);
    if (claimed.counted) worker.wake();
    if (costs !== null) this.fleet.notify();
    if (outcome === 'success') job.end = 'succeeded';
    else if (outcome === 'failure') job.end = 'failed';
    else this.fleet.notify();
    if (outcome === 'retry' || outcome === 'broken') job.dueUs = this.fleet.nowUs + retryMs * 1000;
    if (outcome === 'hold') this.fleet.after(repairMs, () => this.#cancel([job]));
    if (outcome === 'stop') {
      job.hasStopped = true;
      this.fleet.after(repairMs, async () => {
        await resumeLanesOfUpstream(this.#store.database, upstream);
        this.fleet.notify();
      });
    }
  }

  #job(id: string): Job {
    return this.#invariants.jobs.find((job) => job.id === id)!;
  }
}
