/** Runs one scenario of troubles on the real claims, settles and token leases, against the model of an API. */

import { fn } from '../../../../src/db/functions.ts';
import { heldByOf } from '../../../../src/engine/decisions/reports/states.ts';
import type { Claim } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { cancelJobs } from '../../../../src/engine/io/jobs/cancel-jobs.ts';
import { resumeLanesOfBatch } from '../../../../src/engine/io/jobs/stopped-lanes.ts';
import { rowOfTicket } from '../../../../src/engine/io/live/ticket-row.ts';
import { type Obstacles, withClock } from '../../../../src/engine/io/reports/read-obstacles.ts';
import { type SettleRow, settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import type { Upstream } from '../../../../src/engine/model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { SeenResponses } from '../../../../src/engine/worker/seen-responses.ts';
import { putDefinition } from '../../../../src/features/definitions/manage-definitions.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { upstream as parseUpstream } from '../../../support/claimed-job.ts';
import type { Claims } from '../../../support/claims.ts';
import { withKeys } from '../../../support/with-keys.ts';
import { type Departure, recalled } from '../departures.ts';
import { Dice } from '../dice.ts';
import { Fleet } from '../fleet.ts';
import { laneOf } from '../scenario.ts';
import type { Worker } from '../worker.ts';
import { type Answer, Api } from './api.ts';
import { type Call, History, type Job } from './history.ts';
import { checkEnds, checkRetryAfter, checkStart } from './invariants.ts';
import { callLive } from './live-caller.ts';
import { rowOf } from './rows.ts';
import { baseUrl, type Jobs, placeOf, type TargetScenario } from './scenario.ts';
import { TokenFetcher, tokenOf } from './token-fetcher.ts';
import { Waits } from './waits.ts';

/** Plants a fault between the simulation and Sluice. */
export interface Tampering {
  /** Changes what Sluice is told about the scenario. */
  readonly stored?: (scenario: TargetScenario) => TargetScenario;
  readonly row?: (row: SettleRow) => SettleRow;
}

interface Outcome {
  readonly claimed: ClaimedJob;
  readonly call: Call;
  readonly answer: Answer;
  readonly endedMs: number;
  readonly row: SettleRow;
}

const timeoutMs = 700;
/** The API decides halfway through a call, or after this time. So a token can end while the call is on its way. */
const longestWayMs = 150;
/** Outcomes of one worker within this time are written together. */
const writeMs = 2;
/** A person looks for stopped lanes after these times, as long as jobs wait. */
const visitsMs = [9000, 5000, 10_000, 20_000, 40_000, 80_000, 80_000, 200_000, 400_000, 800_000, 3_600_000];

export class TargetWorld {
  readonly fleet: Fleet;
  readonly #store: Claims;
  readonly #scenario: TargetScenario;
  /** As Sluice knows it. */
  readonly #stored: TargetScenario;
  readonly #tampering: Tampering;
  readonly #upstream: Upstream;
  readonly #dice: Dice;
  readonly #api: Api;
  readonly #history: History;
  readonly #tokens: TokenFetcher;
  readonly #unwritten = new Map<Worker, Outcome[]>();
  readonly #responses = new Map<Worker, SeenResponses>();
  readonly #waits: Waits;

  /** @param store empty, with one connection */
  constructor(store: Claims, scenario: TargetScenario, tampering: Tampering) {
    this.#store = store;
    this.#scenario = scenario;
    this.#stored = tampering.stored?.(scenario) ?? scenario;
    this.#tampering = tampering;
    this.#upstream = parseUpstream(this.#stored.definition);
    this.#dice = new Dice(scenario.seed);
    this.#api = new Api(scenario);
    this.#history = new History(scenario);
    this.#waits = new Waits(this.#history);
    this.fleet = new Fleet(store, scenario.seed, {
      start: (worker, claim) => this.#start(worker, claim),
      nameOf: (jobId) => this.#job(jobId).name,
      haveAllEnded: async () => (await this.#unfinished()).length === 0,
      patienceMs: () => 3_600_000,
      longestRecheckMs: 1000,
      rest: (fromUs, untilUs) =>
        this.#judgedWaits?.rest(this.fleet.workers, this.fleet.msOf(fromUs), this.fleet.msOf(untilUs)),
    });
    this.#tokens = new TokenFetcher(store.database, this.fleet, this.#api, this.#history);
  }

  /** Throws a Violation. */
  async run(): Promise<void> {
    const { workers, upstreams, definition, queues, limits, events } = this.#stored;
    const { definitions } = this.fleet;
    await this.fleet.setUp(workers);
    const clock = { ...systemClock, monotonicMs: () => this.fleet.nowMs };
    for (const worker of this.fleet.workers) this.#responses.set(worker, new SeenResponses(clock));
    for (const name of upstreams)
      await putDefinition(definitions, 'upstreams', name, { ...withKeys, base_url: baseUrl, ...definition });
    for (const [name, queue] of Object.entries(queues)) await putDefinition(definitions, 'queues', name, queue);
    for (const [name, limit] of Object.entries(limits)) await putDefinition(definitions, 'rate_limits', name, limit);
    await this.#putAccounts();
    for (const jobs of events) this.fleet.after(jobs.atMs, () => this.#submit(jobs));
    this.#planVisit(0);
    await this.fleet.run();
    checkEnds(this.#history);
  }

  /** The model of waits knows nothing of slow lanes, or of the live calls that a recording adds. */
  get #judgedWaits(): Waits | null {
    return this.fleet.recorder === null ? this.#waits : null;
  }

  /** Nothing opens the credentials, so they are not sealed. */
  async #putAccounts(): Promise<void> {
    const { database } = this.#store;
    const { upstreams, accounts } = this.#stored;
    for (const [key, { base_url, oauth }] of Object.entries(accounts)) {
      await database.query(
        `insert into sluice.accounts (upstream, partition_key, base_url, credentials_type, credentials)
         values ($1, $2, $3, $4::text, convert_to($4, 'utf8'))`,
        [upstreams[0], key, base_url ?? null, oauth ? 'oauth2_client_credentials' : null],
        'simulation-account',
      );
      if (oauth) await database.query(`select ${fn}.credentials_changed($1, $2)`, [upstreams[0], key]);
    }
  }

  async #submit(of: Jobs): Promise<void> {
    const { database } = this.#store;
    const { jobs } = this.#history;
    const added = of.live ? [{ id: this.fleet.newId(), batchId: '' }] : await this.#addJobs(of);
    const place = placeOf(this.#scenario, of);
    for (const ids of added) jobs.push({ ...ids, ...place, name: `job ${jobs.length}`, lane: laneOf(of), of });
    this.fleet.note(`${place.target} gets up to job ${jobs.length - 1}: ${JSON.stringify(of)}`);
    const job = jobs.at(-1)!;
    if (of.live)
      await callLive(database, this.fleet, job, (cause) => this.#judgedWaits?.refused(job, this.fleet.nowMs, cause));
    this.fleet.notify();
  }

  /** As the intake does, but at the time of the simulation. */
  async #addJobs(of: Jobs): Promise<Pick<Job, 'id' | 'batchId'>[]> {
    const { database } = this.#store;
    await this.#store.addJobs(of);
    const added = await database.query<{ id: string; batchId: string; laneId: number }>(
      `with added as (update sluice.jobs set created_at = ${fn}.at_us(${fn}.clock_us()), max_attempts = $2
                       where id <> all ($1::uuid[]) returning *)
       select id, batch_id as "batchId", lane_id as "laneId" from added order by seq`,
      [this.#history.jobs.map(({ id }) => id), of.once ? 1 : null],
      'simulation-added',
    );
    await database.query(`select ${fn}.invite_probes(array[$1::bigint])`, [added[0]!.laneId]);
    return added;
  }

  #start(worker: Worker, { jobs, wantsToken }: Claim): void {
    if (wantsToken) this.#tokens.wake();
    for (const claimed of jobs) {
      const call = { job: this.#job(claimed.jobId), admittedMs: this.fleet.nowMs };
      checkStart(this.#history, call);
      this.#history.running.add(call);
      const departure: Departure = this.fleet.departures.add(worker, claimed, {
        latestMs: Number.POSITIVE_INFINITY,
        leave: () => this.#send(departure, call),
        giveBack: () => this.#giveBack(departure, call),
      });
    }
  }

  #send({ worker, claimed, hasMissedRecall }: Departure, call: Call): void {
    const { fleet } = this;
    // Other calls may still leave within their permits.
    if (claimed.startsAtMs !== null && !hasMissedRecall) checkRetryAfter(this.#history, call.job, fleet.nowMs);
    const sentAfterMs = fleet.nowMs - call.admittedMs;
    const { target, origin, credentials, of } = call.job;
    const { callMs = 2 } = of;
    const wayMs = Math.min(longestWayMs, callMs / 2);
    fleet.afterWithoutDatabase(wayMs, () => {
      const answer = this.#api.answer(of, { target, origin, credentials }, tokenOf(claimed), fleet.nowMs);
      const backMs = answer.status === 200 || answer.status === 504 ? callMs - wayMs : wayMs;
      fleet.afterWithoutDatabase(answer.status === 'timeout' ? Math.max(callMs, timeoutMs) : backMs, () =>
        this.#end(worker, claimed, call, answer, sentAfterMs),
      );
    });
  }

  async #giveBack({ worker, claimed }: Departure, call: Call): Promise<void> {
    const { job } = call;
    this.fleet.note(`${job.name} is recalled`);
    await this.#store.settle([claimed], recalled, worker.id);
    if (job.of.live) job.end = { state: 'refused', atMs: this.fleet.nowMs };
    this.#history.running.delete(call);
    worker.release(claimed);
    this.fleet.notify();
  }

  #end(worker: Worker, claimed: ClaimedJob, call: Call, answer: Answer, sentAfterMs: number): void {
    const endedMs = this.fleet.nowMs;
    const times = { sentAfterMs, endedAfterMs: endedMs - call.admittedMs, random01: this.#dice.next() };
    const { target, of } = call.job;
    const read = rowOf(claimed, this.#upstream, answer, times);
    const row = this.#responses.get(worker)!.note(target, claimed, of.live ? rowOfTicket(read) : read);
    if (!this.#unwritten.has(worker)) {
      this.#unwritten.set(worker, []);
      this.fleet.after(writeMs, () => this.#write(worker));
    }
    this.#unwritten.get(worker)!.push({ claimed, call, answer, endedMs, row: this.#tampering.row?.(row) ?? row });
  }

  /** Wakes the workers as src/engine/worker/worker-pool.ts does. */
  async #write(worker: Worker): Promise<void> {
    const { fleet } = this;
    const outcomes = this.#unwritten.get(worker)!;
    this.#unwritten.delete(worker);
    let decided: readonly SettleRow[] = outcomes.map(({ row }) => row);
    await settleJobs(this.#store.database, worker.id, decided, {
      random: () => this.#dice.next(),
      onReaction: ({ rows, stops }) => {
        decided = rows;
        if (stops.length > 0) fleet.notify();
      },
    });
    if (decided.some(({ next }) => next.kind !== 'done')) fleet.notify();
    for (const { claimed, call, answer, endedMs } of outcomes) {
      fleet.note(`${call.job.name}: ${JSON.stringify(answer)}`);
      this.#history.running.delete(call);
      this.#history.ended.push({ ...call, ...answer, endedMs, writtenMs: fleet.nowMs });
      worker.release(claimed);
      if (claimed.counted) worker.wake();
      if (answer.status === 200) call.job.end = { state: 'succeeded', atMs: fleet.nowMs };
      else if (call.job.of.live) call.job.end = { state: 'failed', atMs: fleet.nowMs };
    }
    if (outcomes.some(({ answer }) => answer.status !== 200)) await this.#unfinished();
  }

  #planVisit(nth: number): void {
    if (nth < visitsMs.length) this.fleet.after(visitsMs[nth]!, () => this.#visit(nth));
  }

  /** A person cancels the bad jobs that were refused in a stopped lane, and resumes the lane. */
  async #visit(nth: number): Promise<void> {
    const { database } = this.#store;
    const unfinished = await this.#unfinished();
    for (const { lane, batchId } of new Map(unfinished.map((job) => [job.lane, job])).values()) {
      const [read] = await database.query<Obstacles>(
        `${withClock} select now, o.obstacles from clock cross join lateral ${fn}.batch_obstacles($1, false, now) o`,
        [batchId],
      );
      if (heldByOf(read!.obstacles) === null) continue;
      this.fleet.note(`a person resumes ${lane}`);
      const bad = unfinished.filter((job) => job.lane === lane && job.of.bad?.status === 401);
      await cancelJobs(
        database,
        bad.map(({ id }) => id),
      );
      for (const job of unfinished.filter((each) => each.lane === lane))
        await resumeLanesOfBatch(database, job.batchId);
      this.fleet.notify();
    }
    if (unfinished.length > 0 && (await this.#unfinished()).length > 0) this.#planVisit(nth + 1);
  }

  /** Notes the jobs that have ended, and returns the others. */
  async #unfinished(): Promise<Job[]> {
    const rows = await this.#store.database.query<{ job_id: string; state: string }>(
      'select job_id, state from sluice.done_jobs',
      [],
      'simulation-ends',
    );
    for (const { job_id, state } of rows) {
      const job = this.#job(job_id);
      if (job.end === undefined && state !== 'succeeded') this.fleet.note(`${job.name} is ${state}`);
      job.end = { state, atMs: job.end?.atMs ?? this.fleet.nowMs };
    }
    return this.#history.jobs.filter(({ id, of }) => !of.live && !rows.some(({ job_id }) => job_id === id));
  }

  #job(id: string): Job {
    return this.#history.jobs.find((job) => job.id === id)!;
  }
}
