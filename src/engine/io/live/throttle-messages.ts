/**
 * What APIs have said in their last throttles of live calls, such as "no credit". No body of a live call is stored, so only this
 * process can quote it. Only the tenant that got a message sees it.
 */
import type { Obstacle } from '../../decisions/reports/obstacle.ts';

/** A cooldown names one call, which is among the last that were throttled. */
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
