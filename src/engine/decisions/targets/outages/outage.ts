/**
 * The rule for outages. If several jobs fail with no success in between, their target is down. Its calls then pause
 * until a probe succeeds. The failed jobs are excused (excuse.ts). `outcome/give-up.ts` decides when a job gives up.
 *
 *            failure             enough failures
 *       up ──────────► failing ──────────────────► down ──┐ a probe fails:
 *        ▲                │  ◄────────────────────  │ ▲   │ a longer pause
 *        │    success     │   a suspicion expires   │ └───┘
 *        └────────────────┴─────────────────────────┘
 *
 * For example, an API begins to answer 503, and `outage.failures` is 10. The first nine jobs each spend an attempt. The tenth
 * begins the outage: all ten are excused, and the target pauses for 250 ms. One job then probes. It fails, is excused, and the
 * pause doubles to 500 ms. The next probe succeeds, so the target is up, and `cooldown.ts` doubles its calls in flight.
 *
 * `afterFailure` and `afterSuccess` are the entries, and `judge` has the rule. The functions after it each handle one
 * exception. beginning.ts decides how many failures are enough. Jobs with the same ordering key count as one.
 */
import { isUnavailable, refusalOf, surelyWorkedMs } from '../blame.ts';
import { type Call, type Failure, startOf, type Target } from '../state.ts';
import { begins, heldInRow, heldOf } from './beginning.ts';
import { type Evidence, withFailure, withoutFailuresBefore, witnessesOf } from './evidence.ts';
import { hasRetryPeriod, isOnlyCall } from './excuse.ts';

export type Outage = NoOutage | Down;

/** `up` has no failures. If a small outage has expired, `isSmall` stays, so that the next success ends its last pause. */
interface NoOutage extends Evidence {
  readonly is: 'up' | 'failing';
  readonly isSmall: boolean;
}

interface Down extends Evidence {
  readonly is: 'down';
  readonly sinceMs: number;
  readonly isSmall: boolean;
}

/**
 * What can be down: a target, or a host that several accounts share. Their failures count together for the host, and
 * its outage pauses them all.
 */
export interface Level {
  readonly kind: Target['kind'];
  readonly outage: Outage;
  /** Only single probes leave. */
  readonly isProbing: boolean;
  /** The calls that may be in flight after the probe of an outage. null: there is no such ramp. */
  readonly ramp: number | null;
}

export interface Step {
  readonly outage: Outage;
  /** The failure has begun or continued the outage, so the level pauses. */
  readonly pauses: boolean;
  /** The level's suspected outage has ended. Its host can take it down again at once. */
  readonly hasExpired?: boolean | undefined;
}

/**
 * An outage is only *suspected* if the failed jobs themselves are probably at fault (`isSuspected`). It then excuses them
 * for this time in total …
 */
export const maxSuspicionMs = 600_000;
/** … and is remembered until they have had time to spend their attempts. */
const suspicionMemoryMs = 1_800_000;

/**
 * The states of the target and its host after a failed call, and the excused jobs. Jobs are excused only if the target
 * pauses. A job can be listed twice.
 * @param host null: the target stands for its whole host
 * @param own the failure of this call
 * @param isFollowed a success is stored together with this failure, and comes after it. So no outage begins
 */
export function afterFailure(
  target: Level,
  host: Level | null,
  call: Call,
  own: Failure,
  isFollowed: boolean,
): { readonly target: Step; readonly host: Step | null; readonly excused: readonly Failure[] } {
  const ofTarget = judge(target, call, own, isFollowed);
  // If the target was already down by itself, another failure is no new evidence against its host.
  const isNewsForHost = host !== null && (continues(host, call) || !continues(target, call));
  const ofHost = isNewsForHost ? judge(host, call, own, isFollowed) : null;
  const down = [ofTarget, ofHost].filter((step): step is Step => step?.pauses === true);
  if (down.length === 0) return { target: ofTarget, host: ofHost, excused: [] };
  return {
    // This call's target goes down with its host, even if its own failures are too few.
    target: goDown(ofTarget, call),
    host: ofHost?.pauses ? goDown(ofHost, call) : ofHost,
    excused: [own, ...down.flatMap(({ outage }) => outage.failures)],
  };
}

/** A call that was sent before an outage can succeed long after the outage began. So it proves only that the API worked when the call left. */
export function afterSuccess(before: Outage, call: Call): Outage {
  const workedMs = startOf(call) + surelyWorkedMs;
  const evidence = withoutFailuresBefore(before, call, workedMs);
  if (before.is === 'down' && before.sinceMs > workedMs) return { ...before, ...evidence };
  // The success of a repeated job shows that a suspected outage was real.
  const forgets = call.calls > 0 || call.nowMs > (before.suspectedSinceMs ?? 0) + suspicionMemoryMs;
  return noOutage(forgets ? { ...evidence, suspectedSinceMs: undefined } : evidence, false);
}

export function noOutage({ failures, lastJobId, suspectedSinceMs }: Evidence, isSmall: boolean): Outage {
  return { is: failures.length === 0 ? 'up' : 'failing', failures, lastJobId, suspectedSinceMs, isSmall };
}

/** A level pauses if it is down already, or if enough jobs have failed. */
function judge(level: Level, call: Call, own: Failure, isFollowed: boolean): Step {
  const outage = noteFailure(level.outage, call, own);
  const isDown = continues(level, call) || haveEnoughFailed(level, outage, call, own);
  if (!isDown || mustNotPause(outage, call, isFollowed)) return { outage, pauses: false };
  if (isSuspected(outage, call)) return pauseOnSuspicion(outage, call);
  return { outage: { ...outage, suspectedSinceMs: undefined }, pauses: true };
}

function noteFailure(before: Outage, call: Call, own: Failure): Outage {
  const evidence = counts(call, own) ? withFailure(before, call, own) : before;
  return before.is === 'down' ? { ...before, ...evidence } : noOutage(evidence, before.isSmall);
}

function haveEnoughFailed(level: Level, outage: Outage, call: Call, own: Failure): boolean {
  return counts(call, own) && (begins(level.kind, outage.failures, call, own) || fillsRamp(level, outage));
}

/** The cases in which failures pause nothing, however many they are. */
function mustNotPause(outage: Outage, call: Call, isFollowed: boolean): boolean {
  return isFollowed || hasLastedTooLong(outage, call) || isOnlyOneFifoLane(outage, call);
}

/**
 * Whether the failure counts towards an outage. It does not if the job is surely to blame: it fails again although
 * others have succeeded since.
 * The exception: if an API comes back for a moment, good jobs look like that too. Without `retry.for_s`, they would use
 * up their attempts within seconds. So their failures still count if the API is unavailable, as with a 503.
 */
function counts(call: Call, { blame }: Failure): boolean {
  return blame !== 'sure' || (isUnavailable(refusalOf(call)) && !hasRetryPeriod(call));
}

/** While only probes leave, one failure is enough. */
function continues({ outage, isProbing }: Level, call: Call): boolean {
  return outage.is === 'down' && isProbing && !hasLastedTooLong(outage, call);
}

/**
 * After an outage, the ramp allows only a few calls in flight. If the API hangs again, ten would never fail together.
 * So it is enough that as many calls have failed as the ramp allows.
 */
function fillsRamp({ kind, ramp }: Level, { failures }: Outage): boolean {
  return kind !== 'host' && ramp !== null && failures.length >= ramp;
}

/** After `outage.max_s`, failures pause nothing and excuse no job, until a call succeeds. */
function hasLastedTooLong(outage: Outage, { nowMs, row }: Call): boolean {
  return outage.is === 'down' && nowMs >= outage.sinceMs + row.outage!.max_s * 1000;
}

/**
 * In a FIFO queue, the jobs of a lane run one at a time, so two faulty jobs could block the rest for `max_s`. There, a
 * 500 or a timeout is an outage only if another lane has a failure too.
 */
function isOnlyOneFifoLane({ failures }: Outage, call: Call): boolean {
  if (!call.lane.isFifo || isUnavailable(refusalOf(call))) return false;
  return failures.every(({ laneId }) => laneId === call.laneId);
}

/**
 * Suppose that the last three jobs of a batch always get a 500, after all others have succeeded. No success follows
 * them, so they look like an outage, but they are probably at fault themselves.
 */
function isSuspected({ failures }: Outage, { row }: Call): boolean {
  // The failures whose jobs are not surely to blame.
  const witnesses = witnessesOf(failures);
  return witnesses.length < row.outage!.failures && witnesses.every(({ blame }) => blame === 'likely');
}

/** A suspected outage pauses its level too. But it expires after ten minutes, and its jobs then spend their attempts. */
function pauseOnSuspicion(outage: Outage, { nowMs, lane }: Call): Step {
  const areAllNew = outage.failures.every(({ firstMs }) => firstMs > (outage.suspectedSinceMs ?? 0));
  const suspected = { ...outage, suspectedSinceMs: areAllNew ? nowMs : outage.suspectedSinceMs! };
  // A job that was never called can still show whether the API works.
  const mayGetProof = witnessesOf(outage.failures).length > 0 && lane.hasUncalled;
  if (nowMs < suspected.suspectedSinceMs + maxSuspicionMs || mayGetProof) return { outage: suspected, pauses: true };
  return { outage: noOutage(suspected, outage.isSmall), pauses: false, hasExpired: true };
}

function goDown({ outage: before, hasExpired }: Step, call: Call): Step {
  const sinceMs = before.is === 'down' ? before.sinceMs : call.nowMs;
  // These jobs have now got their attempts back.
  const failures = before.failures.map((each) => ({ ...each, firstCall: null }));
  return {
    outage: { ...before, is: 'down', sinceMs, failures, isSmall: isSmall(failures, call) },
    pauses: true,
    hasExpired,
  };
}

/**
 * An outage is *small* if so few jobs have failed that one broken endpoint could explain it. Other jobs then still
 * start. This needs `retry.for_s`, under which a job loses nothing if its call fails too.
 */
function isSmall(failures: readonly Failure[], call: Call): boolean {
  if (!call.lane.hasRetryPeriod || call.row.isBoundByAttempts || isOnlyCall(call)) return false;
  return witnessesOf(failures).length < call.row.outage!.failures && heldOf(failures, call).length < heldInRow;
}
