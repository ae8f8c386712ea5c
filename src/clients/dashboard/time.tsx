/**
 * Times on the page: local, with UTC on hover. They are counted on the service's clock, so that a countdown is right on a machine
 * whose clock is wrong.
 */
import { computed, signal } from '@preact/signals';
import { systemClock } from '../../system/clock.ts';
import { clockAheadMs } from './api.ts';
import { age, inUtc, splitAtTimes, timeOfDay } from './format.ts';

const ticks = signal(systemClock.wallMs());
/** Now, by the service's clock; components that read it render again each second. */
export const nowMs = computed(() => ticks.value + clockAheadMs.value);

export async function tick(): Promise<never> {
  for (;;) {
    await systemClock.sleep(1000);
    if (!document.hidden) ticks.value = systemClock.wallMs();
  }
}

/** An instant: `14:05:09`. */
export function At({ time, hasSeconds = true }: { readonly time: string; readonly hasSeconds?: boolean }) {
  return (
    <time dateTime={time} title={inUtc(time)}>
      {timeOfDay(time, nowMs.value, hasSeconds)}
    </time>
  );
}

/** A sentence of the service, whose times are in UTC. */
export function Sentence({ text }: { readonly text: string }) {
  const parts = splitAtTimes(text, nowMs.peek());
  return (
    <>
      {parts.map((part) =>
        typeof part === 'string' ? part : <At time={part.at} hasSeconds={/:\d\d:\d\dZ/.test(part.at)} />,
      )}
    </>
  );
}

/** How long ago: `4 min ago`. */
export function Ago({ time }: { readonly time: string }) {
  const passedMs = nowMs.value - Date.parse(time);
  return (
    <time dateTime={time} title={inUtc(time)}>
      {passedMs < 2000 ? 'just now' : `${age(passedMs)} ago`}
    </time>
  );
}

/** A time to come, with the countdown: `14:05, in 4 min`. */
export function Until({ time }: { readonly time: string }) {
  const leftMs = Date.parse(time) - nowMs.value;
  return (
    <span>
      <At time={time} hasSeconds={leftMs < 120_000} />
      {leftMs >= 1000 && <span class="soft">, in {age(leftMs)}</span>}
    </span>
  );
}

/** The countdown alone: `4 min left` */
export function Left({ time }: { readonly time: string }) {
  const leftMs = Date.parse(time) - nowMs.value;
  return leftMs < 1000 ? null : (
    <time dateTime={time} title={inUtc(time)}>
      {age(leftMs)} left
    </time>
  );
}
