/**
 * Computes the field `condition` of an upstream, a rate limit or a batch: one state, one sentence, and when it ends.
 * The input is the obstacles. Suppose that a batch's upstream waits after a 429, and its daily limit is used up too.
 * The gravest obstacle decides, by the order of `conditionStates`. So the batch is `cooling` and not `exhausted`, and
 * its `cause` names the 429 (`cause.ts`).
 *
 * Without an obstacle, the counts of a batch's jobs decide, such as `processing` or `completed_with_failures`. Pure.
 *
 * `conditionOf` translates one obstacle, and `gravest`, at the end of the file, chooses among several. The entries
 * follow in this order: `upstreamCondition`, `limitCondition`, and for a batch `endedCondition`, `stuckCondition`,
 * `unfinishedCondition` and `sampledCondition`. The fields of each obstacle are in `obstacle.ts`.
 */
import type { JobState } from '../../model/jobs/job.ts';
import { causeOf, heldCause, maxCounted, nextTryOf, numberOfJobs, outlookOf } from './cause.ts';
import { isOfSingleJobs, type Obstacle, type ObstacleOf } from './obstacle.ts';
import { remediesOf } from './remedies.ts';
import { traitsOf } from './traits.ts';

/** The gravest first. */
export const conditionStates = [
  'paused',
  'stopped',
  'outage',
  'cooling',
  'waiting',
  'exhausted',
  'slowed',
  'probing',
  'held',
  'open',
  'incomplete',
  'processing',
  'completed_with_failures',
  'completed',
  'cancelled',
] as const;

/** Field names match the API response. */
export interface Condition {
  readonly state: (typeof conditionStates)[number];
  /** Why, in a sentence. null: nothing is in the way. */
  readonly cause: string | null;
  /** When it ends by itself. */
  readonly until: string | null;
}

/** A rate limit, and the upstreams whose calls it covers. */
export interface CoveringLimit {
  readonly name: string;
  readonly by_partition: boolean;
  readonly upstreams: readonly string[];
}

/** A full rate limit that has room again within this time is normal operation, and is not shown as `exhausted`. */
const flowingMs = 2_000;
/**
 * If evenly spaced calls have a gap shorter than this, a reached `max_in_flight` is named as the cause, and not the
 * spacing.
 */
const shortGapMs = 100;

/** null: calls flow as usual. */
function conditionOf(obstacle: Obstacle, now: Date): Condition | null {
  const { condition: state } = traitsOf(obstacle);
  if (state === undefined) return obstacle.is === 'order' ? conditionOfHead(obstacle, now) : null;
  const isLong = obstacle.until === null || Date.parse(obstacle.until) > now.getTime() + flowingMs;
  if (state === 'exhausted' && !isLong) return null;
  const cause = [causeOf(obstacle, now), outlookOf(obstacle, now)].filter((each) => each !== null).join(' ');
  return condition(state, cause, state === 'cooling' || state === 'exhausted' ? obstacle.until : null);
}

/** The jobs wait behind an earlier job of their ordering key (`head`), so they share that job's condition. */
function conditionOfHead(order: ObstacleOf<'order'>, now: Date): Condition | null {
  const ofHead = gravest(order.obstacles?.filter((each) => traitsOf(each).blocks) ?? [], now);
  return ofHead && { ...ofHead, cause: `${causeOf(order, now)} ${ofHead.cause}` };
}

/**
 * The obstacles that have a condition, the gravest first. The slow restart after a pause (`probing`) is left out if it
 * still allows calls and something else limits them, such as the worker slots.
 */
function byGravity(obstacles: readonly Obstacle[], now: Date): Array<{ obstacle: Obstacle; shown: Condition }> {
  const areCallsLimited = obstacles.some(({ is }) => is === 'no_slots' || is === 'process_limit' || is === 'overload');
  // A failure to connect explains an outage, and a slow API explains why the slots are in use.
  const explainsOthers = ({ is }: Obstacle) => Number(is === 'unsent' || is === 'overload');
  return obstacles
    .filter((each) => !(areCallsLimited && each.is === 'probing' && !traitsOf(each).blocks))
    .flatMap((obstacle) => {
      const shown = conditionOf(obstacle, now);
      return shown === null ? [] : [{ obstacle, shown }];
    })
    .sort((a, b) => compare(a.shown, b.shown) || explainsOthers(b.obstacle) - explainsOthers(a.obstacle));
}

/**
 * The obstacles of one upstream or rate limit. Of the obstacles of the whole service, only a restored database counts.
 */
export function obstaclesOf(obstacles: readonly Obstacle[], kind: 'upstream' | 'limit', name: string): Obstacle[] {
  return obstacles.filter((each) => each.is === 'restored' || (each.kind === kind && each.name === name));
}

/** Whether only the credentials of some accounts fail, which says nothing about their upstream. */
export function isOfAccounts(obstacle: Obstacle): boolean {
  return obstacle.is === 'stop' ? obstacle.of_account : obstacle.is === 'no_token' && obstacle.partitions > 0;
}

/**
 * While only the credentials of accounts fail, the upstream is open, and the cause names them. A paused rate limit
 * shows only if the upstream itself is open, so that it hides no stop or cooldown.
 */
export function upstreamCondition(obstacles: readonly Obstacle[], name: string, now: Date): Condition {
  const own = obstaclesOf(obstacles, 'upstream', name);
  const ofWhole = gravest(
    own.filter((each) => !isOfAccounts(each)),
    now,
  );
  if (ofWhole !== null && ofWhole.state !== 'open') return ofWhole;
  const pausesAll = (each: Obstacle) => each.is === 'paused' && each.partitions === 0 && each.upstreams?.includes(name);
  return gravest(obstacles.filter(pausesAll), now) ?? condition('open', gravest(own, now)?.cause);
}

interface WindowFacts {
  /** The obstacles were read for one partition of the limit. */
  readonly isOneWindow?: boolean;
  /** When the obstacles were read. null: no job was due under the limit. */
  readonly backlogAt?: Date | null;
}

/** The graver of the limit's own condition, and the condition of its least hindered upstream. */
export function limitCondition(
  obstacles: readonly Obstacle[],
  limit: CoveringLimit,
  now: Date,
  { isOneWindow = false, backlogAt = null }: WindowFacts = {},
): Condition {
  const { own, ofUpstreams } = obstaclesOverLimit(obstacles, limit, isOneWindow);
  const open = condition('open');
  const mildest = ofUpstreams
    .map((each) => gravest(each, now) ?? open)
    .sort(compare)
    .at(-1);
  const shown = [gravest(own, now) ?? open, mildest ?? open].sort(compare)[0]!;
  return backlogAt === null ? shown : orEvenPace(shown, [...own, ...ofUpstreams.flat()], backlogAt);
}

/**
 * A rate limit shows its own obstacles. It shows the obstacles of its upstreams only if every one of them is hindered,
 * so this returns one list for each upstream.
 */
export function obstaclesOverLimit(obstacles: readonly Obstacle[], limit: CoveringLimit, isOneWindow: boolean) {
  // A shared limit ignores the obstacles of single accounts (`partitions` above 0). A limit for each account ignores
  // only their bad credentials, unless the report is about one account.
  const concernsLimit = (each: Obstacle) =>
    limit.by_partition ? isOneWindow || !isOfAccounts(each) : each.partitions === 0 || each.partition_keys.includes('');
  return {
    own: obstaclesOf(obstacles, 'limit', limit.name),
    ofUpstreams: limit.upstreams.map((name) => obstaclesOf(obstacles, 'upstream', name).filter(concernsLimit)),
  };
}

/** The failed and the expired jobs of a batch that were not replaced. Each number stops at `maxCounted`. */
export type Failures = Readonly<Record<'failed' | 'expired', number>>;

/** The condition of a batch whose jobs have all ended. */
export function endedCondition(
  status: 'completed' | 'cancelled',
  { failed, expired }: Failures,
  { rejected, conflict }: Readonly<Record<'rejected' | 'conflict', number>>,
  isIncomplete: boolean,
): Condition {
  const jobs = (count: number) => `${count < maxCounted ? '' : 'At least '}${numberOfJobs(count)}`;
  const items = (count: number) => (count === 1 ? '1 item was' : `${count.toLocaleString('en-US')} items were`);
  const kinds = [
    isIncomplete && 'The batch was cancelled before its stream had ended.',
    failed > 0 && `${jobs(failed)} failed.`,
    expired > 0 && `${jobs(expired)} expired.`,
    rejected > 0 && `${items(rejected)} rejected.`,
    conflict > 0 && `${items(conflict)} in conflict with an earlier request.`,
  ].filter((kind) => kind !== false);
  if (kinds.length === 0) return condition(status);
  return condition(status === 'completed' ? 'completed_with_failures' : status, kinds.join(' '));
}

/** The condition of a batch that waits for a person. It leaves out what would pass by itself, such as a cooldown. */
export function stuckCondition(
  { scheduled, ready, held }: Readonly<Record<JobState, number>>,
  obstacles: readonly Obstacle[],
  now: Date,
): Condition {
  const lasting = obstacles.filter(
    (each) => ['restored', 'paused', 'stop', 'order'].includes(each.is) && traitsOf(each).ends === 'person',
  );
  const inTheWay = obstacleOfBatch(lasting, now);
  if (inTheWay !== null) return inTheWay;
  if (held > 0) return condition(scheduled + ready > 0 ? 'processing' : 'held', heldCause(held));
  return condition('waiting', 'An earlier job in the same queue is held, and needs your decision.');
}

/** The numbers of jobs by state. `following`: the API has accepted their work, as with a 202, and Sluice polls. */
type UnfinishedJobs = Readonly<Record<JobState, number> & { following?: number }>;

/**
 * The condition of an unfinished batch. `incomplete`: its items are still being uploaded.
 * If some jobs are held for a person or keep failing, the cause first names what limits the other jobs.
 * @param obstacles all that concern the batch's waiting jobs
 */
export function unfinishedCondition(
  status: 'incomplete' | 'processing',
  jobs: UnfinishedJobs,
  obstacles: readonly Obstacle[],
  now: Date,
): Condition {
  const shown = gravestOfBatch(status, jobs, obstacles, now);
  if (shown.state === 'held' || (jobs.held === 0 && !obstacles.some(isOfSingleJobs))) return shown;
  const causes = [
    jobs.ready > 0 ? causeOfBacklog(jobs, obstacles, now) : null,
    jobs.held > 0 ? gravestOfBatch('processing', { ...jobs, held: 0 }, obstacles, now).cause : null,
    shown.cause,
  ].filter((cause) => cause !== null);
  // Leave out a sentence that a later cause repeats.
  const distinct = causes.filter((cause, at) => !causes.slice(at + 1).some((later) => later.includes(cause)));
  return { ...shown, cause: distinct.join(' ') || null };
}

/** What limits the due jobs that wait behind no other job. It also names a limit under which calls flow as usual. */
function causeOfBacklog(jobs: UnfinishedJobs, obstacles: readonly Obstacle[], now: Date): string | null {
  const ofLanes = obstacles.filter(({ is }) => is !== 'order' && is !== 'failing');
  const { cause } = gravestOfBatch('processing', { ...jobs, held: 0, following: 0 }, ofLanes, now);
  const limit = ofLanes.find(({ is }) => is === 'full' || is === 'in_flight');
  return cause ?? (limit === undefined ? null : causeOf(limit, now));
}

/**
 * Takes the first of these that applies: an obstacle that keeps waiting jobs back, held jobs, jobs on which the API is
 * still working (`following`), and then the milder causes.
 */
function gravestOfBatch(
  status: 'incomplete' | 'processing',
  {
    scheduled,
    ready,
    running,
    held,
    following = 0,
  }: Pick<UnfinishedJobs, 'scheduled' | 'ready' | 'running' | 'held' | 'following'>,
  obstacles: readonly Obstacle[],
  now: Date,
  scheduledJobs = numberOfJobs(scheduled),
): Condition {
  const hasWaiting = scheduled + ready > 0 || obstacles.some(({ is }) => is === 'missed_permits');
  const inTheWay = hasWaiting ? obstacleOfBatch(obstacles, now) : null;
  if (inTheWay !== null) return inTheWay;
  if (held > 0) return condition(scheduled + ready + running > 0 ? status : 'held', heldCause(held));
  if (following > 0) {
    const failing = failingCondition(status, true, obstacles, now);
    return failing ?? condition(status, `The API is working on ${numberOfJobs(following)}.`);
  }
  const shown =
    (running === 0 ? blockedCondition(status, obstacles, now) : null) ??
    (ready > 0 ? limitedCondition(status, obstacles, now) : null) ??
    failingCondition(status, ready + running > 0, obstacles, now) ??
    flowingCondition(status, ready + running > 0, scheduledJobs);
  return ready > 0 ? orEvenPace(shown, obstacles, now) : shown;
}

/** The condition of a batch whose jobs were not counted, but which is known to have waiting jobs. */
export function sampledCondition(
  status: 'incomplete' | 'processing',
  hasDue: boolean,
  obstacles: readonly Obstacle[],
  now: Date,
): Condition {
  const jobs = { scheduled: hasDue ? 0 : 1, ready: hasDue ? 1 : 0, running: 0, held: 0 };
  return gravestOfBatch(status, jobs, obstacles, now, 'its jobs');
}

/**
 * Only for an upstream with `"pace": "even"`, which spaces its calls: gives a cause to due jobs that wait without one.
 * It names the slowest pace whose next call (`until`) is ahead, or was due within the last 2 s. But if `max_in_flight`
 * is reached too, that is named instead, unless the pace makes the next call wait for over 100 ms.
 */
function orEvenPace(shown: Condition, obstacles: readonly Obstacle[], now: Date): Condition {
  if (shown.cause !== null) return shown;
  const paces = obstacles
    .filter((each) => each.is === 'pace')
    .filter(({ status, busy }) => status === null && busy)
    .sort((a, b) => a.per_second - b.per_second);
  if (paces.length === 0) return shown;
  const inFlight = obstacles.find(({ is }) => is === 'in_flight');
  const fromMs = now.getTime() + (inFlight === undefined ? -flowingMs : shortGapMs);
  const bound = paces.find(({ until }) => until !== null && Date.parse(until) > fromMs) ?? inFlight;
  return bound === undefined ? shown : { ...shown, cause: causeOf(bound, now) };
}

/** No job of the batch is due, because some wait behind a job of their ordering key that will move by itself. */
function blockedCondition(
  status: 'incomplete' | 'processing',
  obstacles: readonly Obstacle[],
  now: Date,
): Condition | null {
  const order = obstacles.find(
    (each) => each.is === 'order' && ['scheduled', 'following', 'ended'].includes(each.head ?? ''),
  );
  return order === undefined || status === 'incomplete' ? null : condition('waiting', causeOf(order, now), order.until);
}

/** Names the slots, a slow API or a limit for each process, unless the jobs would wait without them too. */
function limitedCondition(
  status: 'incomplete' | 'processing',
  obstacles: readonly Obstacle[],
  now: Date,
): Condition | null {
  if (status === 'incomplete' || obstacles.some((each) => each.partitions === 0 && traitsOf(each).blocks)) return null;
  return condition(status, gravest(obstacles, now)?.cause);
}

/** null: no job keeps failing. */
function failingCondition(
  status: 'incomplete' | 'processing',
  hasDue: boolean,
  obstacles: readonly Obstacle[],
  now: Date,
): Condition | null {
  const failing = obstacles.find(({ is }) => is === 'failing');
  if (failing === undefined) return null;
  return condition(hasDue || status === 'incomplete' ? status : 'waiting', conditionOf(failing, now)?.cause);
}

function flowingCondition(status: 'incomplete' | 'processing', hasDue: boolean, scheduled: string): Condition {
  if (status === 'incomplete') return condition(status, 'More items may come.');
  return hasDue
    ? condition(status)
    : condition('waiting', `The start time, the next attempt or the next lookup of ${scheduled} has not come yet.`);
}

/**
 * The condition of the gravest obstacle, or null if calls still flow. If the API has refused every job that could try,
 * as with a 401, the cause also says what the user can do.
 */
function obstacleOfBatch(obstacles: readonly Obstacle[], now: Date): Condition | null {
  const [first] = byGravity(obstacles, now);
  if (first === undefined || first.shown.state === 'open') return null;
  if (first.obstacle.is !== 'stop' || first.obstacle.has_untried) return gravest(obstacles, now);
  const nextTry = nextTryOf(first.obstacle, now);
  const advice =
    nextTry !== null
      ? `${nextTry} Resume the batch to try at once, or cancel the refused jobs if only their requests are wrong.`
      : 'No other job can try. Correct the cause and resume the batch, or cancel the refused jobs if only their requests are wrong.';
  return condition('stopped', `${causeOf(first.obstacle, now)} ${advice}`);
}

function condition(state: Condition['state'], cause: string | null = null, until: string | null = null): Condition {
  return { state, cause, until: until === null ? null : new Date(until).toISOString() };
}

function gravest(obstacles: readonly Obstacle[], now: Date): Condition | null {
  const [first] = byGravity(obstacles, now);
  if (first === undefined) return null;
  return { ...first.shown, cause: [first.shown.cause, ...remediesOf(first.obstacle, obstacles)].join(' ') };
}

/** Of two with the same state, the one that ends later is graver. */
function compare(a: Condition, b: Condition): number {
  return (
    conditionStates.indexOf(a.state) - conditionStates.indexOf(b.state) || (b.until ?? '').localeCompare(a.until ?? '')
  );
}
