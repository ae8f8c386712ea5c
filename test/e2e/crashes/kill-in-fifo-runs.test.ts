/**
 * Two replicas send one FIFO lane through 500s, 429s, cancels and pauses, and die at each step of a run
 * (src/engine/worker/fifo-runs.ts). A third process serves the test's requests. The API's own log is the judge.
 *
 * The jobs come in rounds, until each planned kill has happened, and each event has met followers.
 * The last round has more jobs than the quota has room.
 */
import t, { type Test } from 'tap';
import type { FaultPoint } from '../../../src/system/fault-points.ts';
import type { TestClient, VerdictItem } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { bySize } from '../../support/size.ts';
import { type Member, Stage } from '../../support/stage.ts';
import { type Answer, type ArrivedRequest, type Upstream, useUpstream } from '../../support/upstream.ts';

const ofRuns: FaultPoint[] = ['run.claimed', 'run.before_release', 'run.after_release', 'run.ended'];
const ofCalls: FaultPoint[] = ['send.before', 'send.after', 'answer.read'];
const ofWrites: FaultPoint[] = ['claim.after', 'settle.before', 'settle.after', 'cooldown.after'];
const everyStep = [...ofRuns, ...ofCalls, ...ofWrites];

const roundSize = 36;
/** Without runs, no replica reaches the points `run.*`, and no event meets a follower. */
const maxRounds = 60;
const longAnswer = 'long '.repeat(2_000);

const stories: Record<string, { readonly hasKeys: boolean; readonly points: readonly FaultPoint[] }> = {
  'without idempotency keys': {
    hasKeys: false,
    points: bySize({ small: ofRuns, full: everyStep }),
  },
  'with idempotency keys': {
    hasKeys: true,
    points: bySize({ small: ['run.before_release', 'run.after_release'], full: everyStep }),
  },
};

/** Counts the faults that the API's log shows. An answer may be missing only if a receipt has ended its job. */
async function judge({ api, calls, client, items, cancelled, confirmed }: Lane, limit: number) {
  const pairs = calls.slice(1).map((call, at) => [calls[at]!, call] as const);
  const effects = calls.filter(({ outcome }) => outcome === 'effect');
  const lastCalled = Math.max(...calls.map(numberOf));
  let lost = 0;
  for (const [number, { job_id }] of items.slice(0, lastCalled + 1).entries()) {
    if (cancelled.has(job_id!) || confirmed.has(job_id!)) continue;
    const at = effects.findLastIndex((call) => numberOf(call) === number);
    const sent = successOf(number).body ?? JSON.stringify({ effect: at + 1, key: effects[at]?.key });
    const stored = await fetch(`${client.baseUrl}/v1/jobs/${job_id}/answer`);
    if ((await stored.text()) !== sent) lost += 1;
  }
  return {
    overtaking: pairs.filter(([before, call]) => numberOf(call) < numberOf(before)).length,
    overlapping: pairs.filter(([before, call]) => call.arrivedMs < (before.answeredMs ?? Infinity)).length,
    overQuota: Math.max(0, api.log.maxStartsInAny(3_600_000) - limit),
    doubled: effects.length - new Set(effects.map(numberOf)).size,
    lost,
  };
}

/** A replica gets its first run after some successes. Each call passes some points, and only a 429 passes one. */
function passesBefore(point: FaultPoint): number {
  if (point === 'cooldown.after') return 0;
  return ofCalls.includes(point) || point.endsWith('_release') ? 8 : 3;
}

function pathOf(number: number): string {
  return `/jobs/${number}`;
}

function numberOf({ path }: ArrivedRequest): number {
  return Number(path.split('/').at(-1));
}

/** Each call takes a moment, so that an overlap would show. Without a `body`, the API sends the number of its effect. */
function successOf(number: number): Answer {
  return { delayMs: 1, ...(number % 10 === 9 && { body: number + longAnswer }) };
}

interface Story {
  readonly ordering: 'fifo' | 'none';
  readonly hasKeys: boolean;
  readonly apiHasKeys: boolean;
  readonly points: readonly FaultPoint[];
}

/** What a killed replica had leased, and how many of its attempts the takeover has stored as `unknown`. */
interface Death {
  readonly point: FaultPoint;
  readonly followers: number;
  readonly notes: number;
  readonly inDoubt: number;
}

class Lane {
  readonly api: Upstream;
  readonly client: TestClient;
  readonly items: VerdictItem[] = [];
  readonly cancelled = new Set<string>();
  /** The held jobs that a receipt has ended. */
  readonly confirmed = new Set<string>();
  readonly deaths: Death[] = [];
  /** How often each event came while followers waited. */
  readonly stopped = { errors: 0, throttles: 0, cancels: 0, pauses: 0 };
  heldByKills = 0;
  callsInPauses = 0;
  readonly #stage: Stage;
  readonly #points: FaultPoint[];
  readonly #dead: { replica: Member; point: FaultPoint }[] = [];

  constructor(stage: Stage, api: Upstream, points: readonly FaultPoint[]) {
    this.#stage = stage;
    this.api = api;
    this.client = stage.client;
    this.#points = [...points];
  }

  static async start(t: Test, { ordering, hasKeys, apiHasKeys, points }: Story): Promise<Lane> {
    const api = await useUpstream(t, apiHasKeys ? {} : { idempotencyHeader: null });
    const stage = new Stage(t, await createTestDatabase(t), { NODE_ENV: 'test' });
    const { client } = await stage.add(ordering === 'fifo' ? { env: { SLUICE_ROLES: 'api' } } : {});
    const keys = hasKeys ? {} : { idempotency_header: null, key_ttl_s: undefined };
    await client.putUpstream('api', api.url, { ...keys, timeout_ms: 60_000, retry: { base_ms: 20, cap_ms: 50 } });
    await client.call('PUT', '/admin/queues/q', { body: { ordering } });
    const lane = new Lane(stage, api, points);
    await lane.#limitTo(100_000);
    if (ordering === 'fifo') await Promise.all([lane.#addReplica(), lane.#addReplica()]);
    return lane;
  }

  get calls(): readonly ArrivedRequest[] {
    return this.api.log.requests;
  }

  async submit(count: number): Promise<readonly VerdictItem[]> {
    const numbers = Array.from({ length: count }, (_, n) => this.items.length + n);
    const items = numbers.map((n) => ({ idempotency_key: `job-${n}`, path: pathOf(n), queue: 'q' }));
    const batch = await this.client.submit('api', items);
    this.items.push(...batch.items);
    return batch.items;
  }

  /** Some calls of a round wait at the API, so that the test acts while their followers wait too. */
  async playRound(): Promise<void> {
    const first = this.items.length;
    const round = first / roundSize;
    if (round === maxRounds) throw new Error(`too few runs: ${JSON.stringify(this.stopped)}`);
    // The places vary, because the last job of a run has no follower.
    const from = first + (round % 3);
    const [cancels, pauses, errors, throttles] = [from + 5, from + 14, from + 22, from + 28] as const;
    // After a 429, the lane gets no run for most of a round.
    const hasThrottle = round % 2 === 0;
    this.scriptSuccesses(roundSize);
    const gate = (number: number, answer = successOf(number)) =>
      this.api.script({ path: pathOf(number), times: 1, answer: { ...answer, gate: pathOf(number) } });
    gate(cancels);
    gate(pauses);
    gate(errors, { status: 500 });
    if (hasThrottle) gate(throttles, { status: 429, headers: [['Retry-After', '0']] });
    await this.submit(roundSize);

    await this.#during(cancels, 'cancels', async () => {
      const jobId = this.items[cancels + 1]!.job_id!;
      await this.client.call('POST', `/v1/jobs/${jobId}/cancel`);
      this.cancelled.add(jobId);
    });
    const paused = ['queues/q', 'upstreams/api', 'rate-windows/quota'][round % 3];
    // The response to a pause waits until the permits have ended, and the followers with them. So the call ends before it.
    let pausing: Promise<unknown> | undefined;
    await this.#during(pauses, 'pauses', () => {
      pausing = this.client.call('POST', `/admin/${paused}/pause`);
      return eventually('the pause', async () => (await this.#count('pauses')) > 0);
    });
    await pausing;
    await this.until('the lane to rest', async () => (await this.#count('running_jobs')) === 0);
    this.callsInPauses += this.calls.filter((call) => numberOf(call) > pauses).length;
    await this.client.call('POST', `/admin/${paused}/resume`);
    await this.#during(errors, 'errors');
    if (hasThrottle) await this.#during(throttles, 'throttles');
    await this.untilEnded();
  }

  /** Leaves room for a part of one more round, and returns that limit. */
  async useUpQuota(): Promise<number> {
    const limit = this.calls.length + roundSize / 2;
    await this.#limitTo(limit);
    this.scriptSuccesses(roundSize);
    await this.submit(roundSize);
    const isFull = `rate_windows where used >= ${limit} and not exists (select from sluice.running_jobs)`;
    await this.until('a full window', async () => this.calls.length > limit || (await this.#count(isFull)) > 0);
    return limit;
  }

  untilEnded(): Promise<void> {
    return this.until('all jobs to end', async () => (await this.#count('done_jobs')) === this.items.length);
  }

  /** Meanwhile, it replaces dead replicas and decides held jobs. */
  async until(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const held = `parked_jobs where state = 'held'`;
    for (;;) {
      const next = await eventually(what, async () => {
        if (await isDone()) return 'done';
        return (this.#dead.length > 0 || (await this.#count(held)) > 0) && 'work';
      });
      if (next === 'done') return;
      const dead = this.#dead.shift();
      await (dead ? this.#replace(dead) : this.#decideHeld());
    }
  }

  scriptSuccesses(count: number): void {
    this.api.unscript();
    for (let n = this.items.length; n < this.items.length + count; n += 1) {
      this.api.script({ path: pathOf(n), answer: successOf(n) });
    }
  }

  async #during(number: number, event: keyof Lane['stopped'], act?: () => Promise<unknown>): Promise<void> {
    await this.until(`the call ${number}`, () => this.calls.some((call) => numberOf(call) === number));
    if ((await this.#count('running_jobs where run_stamp is not null')) > 0) this.stopped[event] += 1;
    await act?.();
    this.api.release(pathOf(number));
  }

  /** It dies at the next point of the plan. */
  async #addReplica(): Promise<void> {
    const point = this.#points.shift();
    if (point === undefined) {
      // A replica without a plan could keep the lane from the last victim, so it starts when that one is dead.
      if (this.#stage.replicas.length === 1) await this.#stage.add();
      return;
    }
    const plan = `${point}=${'pass,'.repeat(passesBefore(point))}kill`;
    const replica = await this.#stage.add({ env: { SLUICE_FAULT_POINTS: plan } });
    void replica.exited.then(() => this.#dead.push({ replica, point }));
  }

  async #replace({ replica, point }: { replica: Member; point: FaultPoint }): Promise<void> {
    const { signal } = await this.#stage.stop(replica);
    if (signal !== 'SIGKILL') throw new Error(`a replica ended without reaching ${point}`);
    const its = `where worker_id = '${replica.workerId}'`;
    const followers = await this.#count(`running_jobs ${its} and run_stamp is not null`);
    const notes = await this.#count(`running_jobs ${its} and note is not null`);
    await this.#addReplica();
    // The lease is long, because a living replica must not lose it on a busy machine.
    await this.#stage.query('update sluice.workers set lease_expires_at = now() where id = $1', [replica.workerId]);
    await eventually('the takeover', async () => (await this.#count(`running_jobs ${its}`)) === 0);
    const inDoubt = await this.#count(`attempts ${its} and outcome = 'unknown' and status is null`);
    this.deaths.push({ point, followers, notes, inDoubt });
  }

  /** As a person would: looks for the job's effect at the API, and then confirms or retries the job. */
  async #decideHeld(): Promise<void> {
    for (const { job_id } of await this.#stage.query(`select job_id from sluice.parked_jobs where state = 'held'`)) {
      const { attempts, idempotency_key } = await this.client.job(job_id);
      if (attempts.at(-1)?.status !== 500) this.heldByKills += 1;
      if (this.calls.some(({ jobId, outcome }) => jobId === job_id && outcome === 'effect')) {
        await this.client.call('PUT', `/v1/receipts/${idempotency_key}`, { body: {} });
        this.confirmed.add(job_id);
      } else await this.client.call('POST', `/v1/jobs/${job_id}/retry`);
    }
  }

  #limitTo(limit: number): Promise<void> {
    return this.client.putRateLimit('quota', { upstreams: ['api'], limit, per: 3_600 });
  }

  async #count(rows: string): Promise<number> {
    return (await this.#stage.query(`select count(*)::int as n from sluice.${rows}`))[0].n;
  }
}

for (const [title, { hasKeys, points }] of Object.entries(stories)) {
  t.test(`a FIFO lane ${title} outlasts ${points.length} kills`, async (t) => {
    const lane = await Lane.start(t, { ordering: 'fifo', hasKeys, apiHasKeys: hasKeys, points });
    while (lane.deaths.length < points.length || Object.values(lane.stopped).includes(0)) await lane.playRound();
    const limit = await lane.useUpQuota();
    t.strictSame(await judge(lane, limit), { overtaking: 0, overlapping: 0, overQuota: 0, doubled: 0, lost: 0 });

    const { deaths, stopped, calls } = lane;
    for (const { point, inDoubt } of deaths) t.ok(inDoubt <= 1, `the kill at ${point} left ${inDoubt} in doubt`);
    t.ok(lane.heldByKills <= (hasKeys ? 0 : deaths.length), `the kills held ${lane.heldByKills} jobs`);
    t.equal(lane.callsInPauses, 0, 'no call began in a pause');
    t.strictSame(
      calls.filter(({ jobId }) => lane.cancelled.has(jobId!)),
      [],
      'no cancelled job was called',
    );
    const unused = limit - calls.length;
    t.ok(unused <= deaths.length + lane.cancelled.size, `${unused} calls of the quota were lost`);

    const inRuns = deaths.filter(({ followers, notes }) => followers + notes > 0);
    t.comment(`${calls.length} calls; ${inRuns.length} kills within runs; followers met ${JSON.stringify(stopped)}`);
    t.ok(inRuns.length > 0, 'kills met runs');
  });
}

t.test('the judge finds each fault of a queue without order, at an API that ignores its keys', async (t) => {
  const lane = await Lane.start(t, { ordering: 'none', hasKeys: true, apiHasKeys: false, points: [] });
  lane.scriptSuccesses(10);
  lane.api.script({ path: pathOf(0), times: 1, answer: { status: 500, effect: true, gate: 'all' } });
  const items = await lane.submit(10);
  await lane.until('the others', () => lane.calls.filter(({ status }) => status === 200).length === 9);
  lane.api.release('all');
  await lane.untilEnded();
  await lane.client.call('POST', '/v1/jobs/erase', {
    body: { filter: { idempotency_key: items[5]!.idempotency_key } },
  });
  const faults = Object.entries(await judge(lane, 10));
  for (const [fault, count] of faults) t.ok(count > 0, `${fault}: ${count}`);
});
