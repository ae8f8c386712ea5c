/**
 * Keeps later jobs of an ordering key from overtaking failed jobs that a bulk retry has not reached yet. While the retry has a row
 * in `bulk_retries`, no job of its tenant is released behind a failed one (`fn.awaits_retry`). Jobs that were released before are
 * blocked again. The jobs of a sealed pack wait for each other too (`fn.are_returning`).
 * If the retry breaks off, the row stays until it runs out. So it can be repeated before later jobs overtake the rest.
 */

import { fn } from '../../db/functions.ts';
import { inTransaction } from '../../db/transaction.ts';
import type { Run } from '../actions/act-on-jobs.ts';

/** Far longer than one step takes, even if it waits for a large intake. */
const leaseSeconds = 30;

const now = `${fn}.at_us(${fn}.clock_us())`;
const register = `
  with dead as (
    delete from sluice.bulk_retries r
     where r.id = any (array(select x.id from sluice.bulk_retries x where x.until < ${now} and x.id <> $1 for update skip locked)))
  insert into sluice.bulk_retries (id, tenant, began_at, until) values ($1, $2, ${fn}.at_us($3), ${now} + interval '${leaseSeconds} seconds')
      on conflict (id) do update set until = excluded.until`;

export async function blockLaterJobs({ database, id, tenant, beganUs }: Run): Promise<void> {
  await database.query(register, [id, tenant, beganUs], 'hold-later-jobs');
}

export async function blockLaterHeads({ database, tenant }: Run, jobIds: readonly string[]): Promise<void> {
  if (jobIds.length === 0) return;
  await inTransaction(database, (client) =>
    client.query(`select ${fn}.block_later_heads($1, $2::uuid[])`, [tenant, jobIds]),
  );
}

export async function releaseLaterJobs({ database, id }: Run): Promise<void> {
  await database.query('delete from sluice.bulk_retries where id = $1', [id]);
}
