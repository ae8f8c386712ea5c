/**
 * The one selection of jobs, for lists and for actions. It goes through a tenant's jobs by id, which ascends with acceptance. One
 * filter finds candidates (`leads.ts`), and all filters check them. A page reads some thousands of candidates at most, so it may
 * be shorter than asked, and the next page continues there.
 *
 * All joins use primary keys. Statements have no names, so that PostgreSQL plans them for the given values.
 */
import type { Database } from '../../db/database.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { findIdRange } from './id-range.ts';
import { conditionsOf, type JobFilter, Values } from './job-filter.ts';
import { candidatesOf, leadOf, type Order, ownCandidates } from './leads.ts';

export interface JobWalk {
  readonly tenant: string;
  readonly filter: JobFilter;
  /** Default: newest first. */
  readonly order?: Order;
  /** The last job before this page; null: it is the first page. */
  readonly before: string | null;
  readonly limit: number;
}

export interface JobPage<T> {
  /** May be fewer than asked for, even none, though there is a next page. */
  readonly items: T[];
  /** Pass as `before` for the rest; null: there is none. */
  readonly next: string | null;
}

/** What to read of each job. `columns` has `id`, and `joins` includes `jobRows` over `candidate.id`. */
export interface JobColumns {
  readonly columns: string;
  readonly joins: string;
}

/** What one page may cost. */
export interface WalkBounds {
  /** The most candidates per page. The last statement may exceed it. */
  readonly maxLookedAt: number;
  /** Candidates of one statement, at most: bounds its memory. */
  readonly largestLook: number;
  /** How many jobs are looked at for unfinished ones before all unfinished ones are read. */
  readonly looksForReady: number;
  /** How many jobs of other tenants are looked at before the search continues among the tenant's own. */
  readonly maxForeign: number;
}

/** Some tens of milliseconds; some hundreds where all of a million ready jobs have to be read. */
export const usualBounds: WalkBounds = {
  maxLookedAt: 20_000,
  largestLook: 5_000,
  looksForReady: 2_000,
  maxForeign: 10_000,
};

export async function walkJobs<Row extends { readonly id: string }>(
  database: Database,
  { tenant, filter, order = 'desc', before, limit }: JobWalk,
  { columns, joins }: JobColumns,
  { maxLookedAt, largestLook, looksForReady, maxForeign } = usualBounds,
): Promise<JobPage<Row>> {
  const found: Row[] = [];
  const ascends = order === 'asc';
  const { above, below } = await findIdRange(database, filter);
  const [start, end] = ascends ? [above, below] : [below, above];
  let from = before !== null && (ascends ? before > start : before < start) ? before : start;
  let lead = leadOf(filter);
  let looked = 0;
  let foreign = 0;
  // One extra row shows whether there is a next page.
  for (let look = limit + 1; ; look = Math.min(largestLook, look * 4)) {
    const values = new Values([tenant, from, look, limit + 1 - found.length, end]);
    const text = `
      with candidate as materialized (
        select lead.id from ${candidatesOf(lead, filter, values, order)} lead where lead.id ${ascends ? '<' : '>'} $5),
      matched as (
        select ${columns} from candidate ${joins}
         where ${conditionsOf(filter, values)} order by candidate.id ${order} limit $4)
      select look.candidates, look.own, look.last, matched.*
        from (select count(*)::int as candidates, ${ownCandidates(lead)} as own,
                     (select c.id from candidate c order by c.id ${ascends ? 'desc' : 'asc'} limit 1) as last
                from candidate) look
        left join matched on true
       order by matched.id ${order}`;
    const rows = await database.query<{ id: string | null; candidates: number; own: number; last: string | null }>(
      text,
      values.all,
    );
    const { candidates, own, last } = rows[0]!;
    for (const { candidates: _, own: __, last: ___, ...job } of rows) if (job.id !== null) found.push(job as Row);
    if (found.length > limit) {
      found.length = limit;
      return { items: found, next: found.at(-1)!.id };
    }
    if (candidates < look) return { items: found, next: null };
    from = last!;
    // Only the tenant's own jobs make a page short. Otherwise its length would reveal how many jobs other tenants have.
    looked += own;
    foreign += candidates - own;
    if (looked >= maxLookedAt) return { items: found, next: from };
    if (foreign >= maxForeign) lead = 'newest';
    if (lead === 'newest' && looked >= looksForReady && filter.states?.some(isEnded) === false) lead = 'unfinished';
  }
}
