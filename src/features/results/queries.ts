/** The entries of a tenant's feed (sql/jobs/results.sql). */
import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';
import type { FeedPoint } from './cursor.ts';

export interface FeedFilter {
  readonly tenant: string;
  readonly upstream?: string | undefined;
  readonly queue?: string | undefined;
}

export interface Entry extends FeedPoint {
  readonly job_id: string;
  /** null: an earlier version wrote the entry. */
  readonly note_id: number | null;
  readonly at: string;
  readonly upstream: string;
  readonly queue: string;
}

export interface FeedPiece {
  readonly entries: readonly Entry[];
  /** Retention has deleted the entries up to here. */
  readonly deletedPosition: number;
  /** The mark at the position after which the piece begins; null: the feed has no such position. */
  readonly startMark: number | null;
  /** The end of the whole feed. */
  readonly end: FeedPoint;
}

/** Other readers wait while a step numbers this many jobs. */
const jobsPerStep = 2_000;

/** Gives a position to every result that was committed before this call. */
export async function numberResults(database: Database): Promise<void> {
  const text = `select where ${fn}.number_results($1)`;
  while ((await database.query(text, [jobsPerStep], 'number-results')).length > 0);
}

/** @param after null: from the oldest entry */
export async function readPiece(
  database: Database,
  { tenant, upstream, queue }: FeedFilter,
  after: number | null,
  max: number,
): Promise<FeedPiece> {
  return selectValue(
    database,
    `${fn}.read_results($1, $2, $3, $4, $5)`,
    [tenant, after, upstream ?? null, queue ?? null, max],
    'read-results',
  );
}

export type TenantPoint = FeedPoint & Pick<FeedFilter, 'tenant'>;

export interface FeedNews {
  /** The mark at each position that was asked for; null: the feed has no such position. */
  readonly marks: Readonly<Record<number, number | null>>;
  /** The last position of each upstream and queue that has an entry after the lowest of these positions. */
  readonly groups: ReadonlyArray<Pick<Entry, 'upstream' | 'queue' | 'position'>>;
  readonly end: FeedPoint;
}

export interface News {
  /** A feed is left out if all its points are its end. */
  readonly feeds: ReadonlyArray<readonly [tenant: string, news: FeedNews]>;
  /** More results may wait for their positions. */
  readonly hasMore: boolean;
}

/** Numbers one step of results first. undefined: nothing has happened. That answer is short, because an idle reader asks all day. */
export async function gatherNews(database: Database, points: readonly TenantPoint[]): Promise<News | undefined> {
  const columns = (['tenant', 'position', 'mark'] as const).map((name) => points.map((point) => point[name]));
  const text = `select n from ${fn}.gather_result_news($1, $2, $3, $4) n where n is not null`;
  const [row] = await database.query<{ n: News }>(text, [jobsPerStep, ...columns], 'gather-result-news');
  return row?.n;
}
