/** Reads the history (sql/reports/history.sql). The cost does not depend on the number of jobs or upstreams. */
import { eq } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { orm } from '../../db/orm.ts';
import { upstreams } from '../../db/schema.ts';
import type { History } from './schemas.ts';

type Row = Omit<History['periods'][number], 'from' | 'to'> & { readonly from: Date; readonly to: Date };

/** undefined: there is no such upstream. */
export async function readHistory(
  database: Database,
  { range, upstream }: Omit<History, 'periods'>,
): Promise<History | undefined> {
  if (upstream !== null) {
    const found = await orm(database)
      .select({ name: upstreams.name })
      .from(upstreams)
      .where(eq(upstreams.name, upstream));
    if (found.length === 0) return undefined;
  }
  const rows = await database.query<Row>(`select * from ${fn}.read_history($1, $2)`, [range, upstream ?? '']);
  const periods = rows.map((row) => ({ ...row, from: row.from.toISOString(), to: row.to.toISOString() }));
  return { range, upstream, periods };
}
