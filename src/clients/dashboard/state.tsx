/** States as a shape and a word, so that they read without colour. Red and amber only where a person may have to act. */

import type { Condition, JobSummary } from '../library/generated/api-types.ts';
import { words } from './format.ts';
import { Left, Sentence } from './time.tsx';

type Tone = 'ok' | 'calm' | 'warn' | 'bad';

/** Lines on a grid of 16. */
const shapes = {
  tick: 'M3 8.5l3.5 3.5 6.5-7.5',
  cross: 'M4 4l8 8M12 4l-8 8',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  clock: 'M8 2a6 6 0 1 0 0 12 6 6 0 1 0 0-12M8 5v3.2l2.2 1.3',
  turning: 'M8 2a6 6 0 1 0 6 6M8 2l2.5 2.2M8 2l2.5-1.8',
  glass: 'M4 2h8M4 14h8M5 2c0 3.5 3 4 3 6s-3 2.5-3 6M11 2c0 3.5-3 4-3 6s3 2.5 3 6',
  triangle: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.1',
  barred: 'M8 2a6 6 0 1 0 0 12 6 6 0 1 0 0-12M4 4l8 8',
  stop: 'M5.5 2h5L14 5.5v5L10.5 14h-5L2 10.5v-5zM5.2 8h5.6',
};

const states = {
  scheduled: ['clock', 'calm'],
  ready: ['glass', 'calm'],
  running: ['turning', 'ok'],
  succeeded: ['tick', 'ok'],
  failed: ['cross', 'bad'],
  held: ['triangle', 'warn'],
  cancelled: ['barred', 'calm'],
  expired: ['barred', 'calm'],
  incomplete: ['glass', 'calm'],
  processing: ['turning', 'ok'],
  completed: ['tick', 'ok'],
  completed_with_failures: ['triangle', 'bad'],
  waiting: ['clock', 'calm'],
  outage: ['cross', 'warn'],
  open: ['tick', 'ok'],
  exhausted: ['glass', 'calm'],
  slowed: ['clock', 'calm'],
  cooling: ['glass', 'warn'],
  probing: ['turning', 'warn'],
  paused: ['pause', 'warn'],
  stopped: ['stop', 'bad'],
  // Outcomes of attempts.
  success: ['tick', 'ok'],
  rejected: ['cross', 'bad'],
  throttled: ['glass', 'warn'],
  error: ['cross', 'warn'],
  timeout: ['clock', 'warn'],
  not_sent: ['barred', 'warn'],
  unknown: ['triangle', 'warn'],
} satisfies Record<string, readonly [keyof typeof shapes, Tone]>;

export type StateName = keyof typeof states;

/** A person can retry or dismiss a job in these states. */
export const unsuccessful = ['failed', 'held', 'cancelled', 'expired'];

export function Shape({ is, tone }: { readonly is: keyof typeof shapes; readonly tone: Tone }) {
  return (
    <svg class={`shape ${tone}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={shapes[is]} />
    </svg>
  );
}

export function State({ is, word = words(is) }: { readonly is: StateName; readonly word?: string }) {
  const [shape, tone] = states[is];
  return (
    <span class="state">
      <Shape is={shape} tone={tone} />
      {word}
    </span>
  );
}

export function JobState({ job: { state, reason } }: { readonly job: Pick<JobSummary, 'state' | 'reason'> }) {
  return reason === 'following' ? <State is="running" word="the API is working" /> : <State is={state} />;
}

/** `brief` leaves out the cause, for a page that tells it elsewhere. */
export type Detail = 'brief' | 'full';

interface StateOfProps {
  readonly detail?: Detail;
  readonly state: Condition | null;
  /** A batch has suspect successes or unsent items, so its end gets no tick. */
  readonly isFlawed?: boolean;
}

/** The condition of an upstream, a limit or a batch, as the API has computed it. No page derives a state by itself. */
export function StateOf({ state: condition, detail = 'full', isFlawed = false }: StateOfProps) {
  if (condition === null) return <span class="soft">not available</span>;
  // A replica of a later version may give a new state.
  const { state, cause, until } = condition;
  return (
    <span class="condition">
      <State
        is={state in states && !(isFlawed && state === 'completed') ? state : 'unknown'}
        word={state === 'exhausted' ? 'waiting for quota' : words(state)}
      />
      {until !== null && (
        <span class="note">
          {' '}
          <Left time={until} />
        </span>
      )}
      {cause !== null && detail === 'full' && (
        <span class="under cause">
          <Sentence text={cause} />
        </span>
      )}
    </span>
  );
}
