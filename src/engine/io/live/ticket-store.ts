/**
 * The statements for tickets (sql/live/ticket-store.sql). The request of a live call is not stored, and stays in its
 * process.
 *
 * `postTickets` adds new tickets, renews waiting ones before they expire, and withdraws the tickets whose wait has
 * ended. `readProspects` reads why tickets cannot start yet: for example, a rate limit that is full for another 20 s.
 */
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { Obstacles } from '../reports/read-obstacles.ts';
import type { LiveCall } from './ticket.ts';

export interface NewTicket extends Pick<LiveCall, 'tenant' | 'queue' | 'upstream' | 'partitionKey' | 'cost' | 'costs'> {
  readonly id: string;
  /** The upstream in the request's URL, if one of its `routes` counts the call under the limits of `upstream`. */
  readonly routedFrom?: string | undefined;
  /** Higher each time that the ticket is added. */
  readonly epoch: number;
}

export interface TicketChanges {
  readonly added: readonly NewTicket[];
  readonly renewed: readonly string[];
  readonly withdrawn: readonly string[];
}

/** Returns the renewed tickets that no longer wait in the database. */
export async function postTickets(
  database: Database,
  { added, renewed, withdrawn }: TicketChanges,
  validMs: number,
): Promise<string[]> {
  return selectValue(
    database,
    `to_json(${fn}.post_tickets($1::jsonb, $2::uuid[], $3::uuid[], $4::int))`,
    [JSON.stringify(added), renewed, withdrawn, validMs],
    'post-tickets',
  );
}

/** What keeps a ticket from starting. */
export interface Prospect extends Obstacles {
  /**
   * The rate limits that lack room for this ticket, and until when. `isSure` is false if a call in flight may report a
   * lower cost, which makes room earlier (`fn.full_windows`).
   */
  readonly windows: readonly { readonly name: string; readonly until: string; readonly isSure: boolean }[];
}

interface LaneProspects extends Obstacles {
  readonly tickets: readonly (Pick<Prospect, 'windows'> & { readonly id: string })[];
}

/** By ticket. Leaves out tickets that a claim has taken. */
export async function readProspects(database: Database, ids: readonly string[]): Promise<Map<string, Prospect>> {
  const lanes = await database.query<LaneProspects>(
    `with clock as materialized (select ${fn}.at_us(${fn}.clock_us()) as now)
     select now, p.* from clock cross join lateral ${fn}.read_prospects($1::uuid[], now) p`,
    [ids],
    'read-prospects',
  );
  return new Map(
    lanes.flatMap(({ now, obstacles, tickets }) =>
      tickets.map(({ id, windows }) => [id, { now, obstacles, windows }] as const),
    ),
  );
}
