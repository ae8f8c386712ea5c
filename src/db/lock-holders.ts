/** The other sessions that hold a lock which a migration needs. Every role may read this, and it takes no lock on the tables. */
// cspell:ignore virtualtransaction usename relname relnamespace relkind datname locktype objsubid
import type pg from 'pg';

export interface LockHolder {
  /** Changes with each transaction of a session. */
  readonly transaction: string;
  /** null: a prepared transaction. */
  readonly pid: number | null;
  /** Such as `pg_dump`. */
  readonly application: string | null;
  readonly role: string | null;
  /** The first of its tables by name; null: it holds only an advisory lock. */
  readonly table: string | null;
}

/** The holders of Sluice's tables, and of these advisory locks. */
export async function lockHolders(client: pg.ClientBase, advisoryLocks: readonly number[]): Promise<LockHolder[]> {
  const { rows } = await client.query<LockHolder>(
    `select l.virtualtransaction as transaction, l.pid, a.application_name as application, a.usename::text as role,
            min('sluice.' || c.relname) as "table"
       from pg_locks l
       left join pg_class c on c.oid = l.relation and c.relnamespace = to_regnamespace('sluice') and c.relkind = 'r'
       left join pg_stat_activity a on a.pid = l.pid
      where l.granted and l.pid is distinct from pg_backend_pid() and l.mode <> 'SIReadLock'
        and l.database = (select oid from pg_database where datname = current_database())
        and (c.oid is not null or l.locktype = 'advisory' and l.objsubid = 1 and l.objid = any ($1::oid[]))
      group by 1, 2, 3, 4 order by 2`,
    [advisoryLocks],
  );
  return rows;
}
