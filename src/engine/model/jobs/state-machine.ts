/**
 * The legal transitions of a job. At run time, only `canCancelNow` reads this table; the SQL that moves jobs does not.
 * Tests compare it with the decisions of `settle.ts`, and with the manual's table of states.
 *
 * Some words in the table:
 * - `held`: the job waits for a person, for example because it is in doubt.
 * - To *redrive* is to retry failed and held jobs in bulk.
 * - A job is *judged again* when its stored response is compared with the upstream's current rules.
 */
import type { EndedState, JobState } from './job.ts';

export interface Transition {
  /** null: the job is created. */
  readonly from: JobState | null;
  readonly to: JobState;
  readonly when: string;
}

const ended: ReadonlySet<JobState> = new Set(['succeeded', 'failed', 'cancelled', 'expired'] satisfies EndedState[]);
const waiting = ['scheduled', 'ready', 'held'] as const satisfies readonly JobState[];

export const transitions: readonly Transition[] = [
  { from: null, to: 'ready', when: 'accepted' },
  { from: null, to: 'scheduled', when: 'accepted with run_at in the future' },
  { from: 'scheduled', to: 'ready', when: 'its time has come' },
  { from: 'ready', to: 'running', when: 'claimed: every window had room and a worker a slot' },
  { from: 'ready', to: 'failed', when: 'cost_exceeds_limit' },
  { from: 'running', to: 'ready', when: 'throttled, handed back, or its permit or lease expired' },
  { from: 'running', to: 'scheduled', when: 'failed in a way that may pass: waits for its next attempt' },
  {
    from: 'running',
    to: 'succeeded',
    when: 'the upstream answered with a success, or said when asked that it was applied, or the receiver put a receipt',
  },
  { from: 'running', to: 'failed', when: 'rejected_by_upstream, attempts_exhausted, throttled_too_long' },
  { from: 'running', to: 'held', when: 'outcome_unknown, or a reason that keeps its call from leaving' },
  {
    from: 'running',
    to: 'cancelled',
    when: 'cancelled as the follower of a FIFO run, or during a call after which it would have waited again',
  },
  { from: 'scheduled', to: 'held', when: 'upstream_changed, or expired while its outcome is unknown' },
  { from: 'ready', to: 'held', when: 'upstream_changed, or expired while its outcome is unknown' },
  { from: 'scheduled', to: 'expired', when: 'expires_at passed before a start' },
  { from: 'ready', to: 'expired', when: 'expires_at passed before a start' },
  { from: 'held', to: 'ready', when: 'a person retries or redrives it' },
  { from: 'held', to: 'scheduled', when: 'a person retries or redrives it before its run_at' },
  ...waiting.map((from) => ({ from, to: 'cancelled', when: 'cancelled by a person' }) as const),
  ...waiting.map((from) => ({ from, to: 'succeeded', when: 'the receiver put a receipt' }) as const),
  { from: 'failed', to: 'ready', when: 'a person retries or redrives it' },
  { from: 'failed', to: 'scheduled', when: 'a person retries or redrives it before its run_at' },
  ...(['failed', 'held'] as const).map(
    (to) => ({ from: 'succeeded', to, when: 'judged again, and a rule refuses it' }) as const,
  ),
  { from: 'failed', to: 'succeeded', when: 'judged again, and its response is a success; or a receipt ends its doubt' },
  // A redrive skips cancelled and expired jobs.
  ...(['cancelled', 'expired'] as const).flatMap((from) => [
    { from, to: 'ready', when: 'a person retries it' } as const,
    { from, to: 'scheduled', when: 'a person retries it before its run_at' } as const,
    { from, to: 'succeeded', when: 'a receipt ends its doubt' } as const,
  ]),
];

export function isLegalTransition(from: JobState | null, to: JobState): boolean {
  return transitions.some((transition) => transition.from === from && transition.to === to);
}

/** A call is never interrupted, so a running job can be cancelled only when its call has ended. */
export function canCancelNow(state: JobState): boolean {
  return state !== 'running' && isLegalTransition(state, 'cancelled');
}

export function isEnded(state: JobState): state is EndedState {
  return ended.has(state);
}
