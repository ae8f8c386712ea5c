/**
 * Remembers what APIs have said when they throttled live calls.
 *
 * Suppose that a live call gets a 429 with the message "no credit", which begins a cooldown. Sluice refuses the next
 * live calls itself, and their errors should quote that message. No body of a live call is stored, so only this process
 * can quote it. The cooldown names the throttled call by its ticket id. Only the tenant that got a message sees it.
 */
import type { Obstacle } from '../../decisions/reports/obstacle.ts';

/** Older messages are dropped, because a cooldown always comes from one of the latest throttled calls. */
const maxMessages = 1_000;

export class ThrottleMessages {
  readonly #byTicket = new Map<string, string>();

  add(tenant: string, ticketId: string, message: string): void {
    this.#byTicket.set(`${tenant}/${ticketId}`, message);
    if (this.#byTicket.size > maxMessages) this.#byTicket.delete(this.#byTicket.keys().next().value!);
  }

  /** The message that began one of these cooldowns, in response to a job or a live call. */
  behind(tenant: string, obstacles: readonly Obstacle[]): string | undefined {
    return obstacles.flatMap((each) =>
      each.is === 'cooldown' ? (each.message ?? this.#byTicket.get(`${tenant}/${each.job_id}`) ?? []) : [],
    )[0];
  }
}
