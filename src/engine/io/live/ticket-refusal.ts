/**
 * Decides whether a live call is refused at once, and with which words.
 *
 * Suppose that the caller will wait 10 s more, but the upstream has a cooldown of 60 s. Waiting cannot help, so the
 * call is refused now, with the cause and a Retry-After of 60 s. If a rate limit has room again in 2 s, the call goes
 * on waiting. The input lists the obstacles of the call's ticket.
 */
import { causeOf } from '../../decisions/reports/cause.ts';
import { type Obstacle, ofService } from '../../decisions/reports/obstacle.ts';
import { traitsOf } from '../../decisions/reports/traits.ts';
import { wasClosedByOutage } from '../../decisions/targets/phase.ts';
import type { Refusal } from './ticket.ts';
import type { Prospect } from './ticket-store.ts';

/**
 * A rate limit can have room this much earlier than it predicts. It counts each call with a safety margin of time,
 * which it gives back when the response comes.
 */
const toleranceMs = 100;
/** Retry-After counts whole seconds. */
const shortestRetryMs = 1_000;

export function late(retryAfterMs: number, cause = 'Other calls had their turn first.'): Refusal {
  return { kind: 'late', retryAfterMs: Math.max(shortestRetryMs, retryAfterMs), cause };
}

const beforeQuote = ' The API said: ';

export function quoting(cause: string, message: string | null): string {
  return message === null || cause.includes(message) ? cause : `${cause}${beforeQuote}“${message}”`;
}

/** The part of a cause that may be stored. The quote can come from the response to a live call. */
export function withoutQuote(cause: string): string {
  return cause.split(beforeQuote, 1)[0]!;
}

/**
 * `isCertain` false: the call goes on waiting, and gets this refusal if its time runs out.
 * @param leftMs how much longer the call may wait
 */
export function refusalOf(
  { now, obstacles, windows }: Prospect,
  leftMs: number,
): { readonly refusal: Refusal; readonly isCertain: boolean } {
  const endsInMs = ({ until }: Obstacle) => (until === null ? null : Date.parse(until) - now.getTime());
  // First, the cases in which waiting cannot help: a pause, unusable credentials, or a cost that never fits.
  for (const obstacle of obstacles) {
    const reason = traitsOf(obstacle).refusal;
    if (reason === undefined) continue;
    const cause = quoting(causeOf(obstacle, now), obstacle.is === 'stop' ? obstacle.message : null);
    return { refusal: { kind: 'unavailable', reason, retryAfterMs: endsInMs(obstacle), cause }, isCertain: true };
  }
  const tooSmall = windows.find(({ until }) => until === 'infinity');
  if (tooSmall !== undefined) {
    const cause = `The call costs more than the rate limit ${tooSmall.name} ever admits.`;
    return { refusal: { kind: 'too_costly', cause }, isCertain: true };
  }
  // Otherwise, collect the waits, such as cooldowns and full rate limits. The obstacle `full` describes the first
  // waiting ticket, which may have another cost. So `windows` replaces it: the limits that lack room for this ticket.
  const waits = [
    ...obstacles
      .filter((each) => !('closed_until' in each && wasClosedByOutage(each)))
      .filter((each) => each.is === 'pace' || (each.is !== 'full' && each.is !== 'no_token' && traitsOf(each).blocks))
      .map((obstacle) => ({ obstacle, isSure: true })),
    ...windows.map(({ name, until, isSure }) => {
      const obstacle: Obstacle = { ...ofService, is: 'full', kind: 'limit', name, until };
      return { obstacle, isSure };
    }),
  ].map((wait) => ({ ...wait, ms: endsInMs(wait.obstacle) }));
  // The refusal is certain if a wait surely ends too late. A wait with an unsure end counts only when the time is up.
  const isCertain = waits.some(({ ms, isSure }) =>
    ms === null || !isSure ? leftMs <= 0 : ms > Math.max(0, leftMs) + toleranceMs,
  );
  const [longest] = waits.toSorted((a, b) => (b.ms ?? 0) - (a.ms ?? 0));
  const named = longest?.obstacle ?? obstacles.find(({ is }) => is === 'no_token');
  return { refusal: late(longest?.ms ?? 0, named && causeOf(named, now)), isCertain };
}
