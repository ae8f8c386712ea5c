/** Reads the history (sql/reports/history.sql). The cost does not depend on the number of jobs or upstreams. */
import { eq } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { orm } from '../../db/orm.ts';
import { upstreams } from '../../db/schema.ts';
import type { LiveCount } from '../../engine/io/journal/call-counts.ts';
import type { History } from './schemas.ts';

type Row = Omit<History['periods'][number], 'from' | 'to'> & { readonly from: Date; readonly to: Date };
type Totals = Pick<History, 'latency'> & {
  readonly live: Record<string, LiveCount> | null;
  readonly packs: NonNullable<History['packs']> | null;
};

/** undefined: there is no such upstream. */
export async function readHistory(
  database: Database,
  { range, upstream }: Pick<History, 'range' | 'upstream'>,
): Promise<History | undefined> {
  if (upstream !== null) {
    const found = await orm(database)
      .select({ name: upstreams.name })
      .from(upstreams)
      .where(eq(upstreams.name, upstream));
    if (found.length === 0) return undefined;
  }
  const select = <R>(columns: string) =>
    database.query<R>(`select ${columns} from ${fn}.read_history($1, $2)`, [range, upstream ?? '']);
  const rows = await select<Row>(`"from", "to", successes, failures, throttles, backlog, ${fn}.latency(durations)`);
  const [totals] = await select<Totals>(
    `${fn}.latency(${fn}.sum_durations(array_agg(durations))), ${fn}.sum_live_calls(array_agg(live)) as live,
     case when sum(packs) > 0 then json_build_object(
       'calls', sum(packs), 'jobs', sum(packed_jobs), 'jobs_per_call', round(sum(packed_jobs) / sum(packs), 1)) end as packs`,
  );
  const periods = rows.map((row) => ({ ...row, from: row.from.toISOString(), to: row.to.toISOString() }));
  const liveCalls = Object.entries(totals!.live ?? {})
    .map(([result, { calls, reason, last_ms }]) => ({
      result,
      calls,
      reason,
      last_at: new Date(last_ms).toISOString(),
    }))
    .sort((a, b) => b.calls - a.calls);
  const { latency, packs } = totals!;
  return { range, upstream, periods, latency, ...(packs && { packs }), live_calls: liveCalls };
}
