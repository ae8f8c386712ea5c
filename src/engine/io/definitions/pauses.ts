/**
 * Who has paused an upstream, a queue or a rate window, when and why. The definition or the window says whether it is
 * paused. If it is not, its row here does not count.
 */

import { and, eq } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { clockTime, orm } from '../../../db/orm.ts';
import { pauses } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';

/** Who makes a change, and why. */
export interface Actor {
  /** The name of an API key, or `config file`. null: a request without a key. */
  readonly by: string | null;
  readonly reason: string | null;
}

export interface Pause extends Actor {
  readonly at: Date;
}

/** An empty partition key means the whole limit. */
export interface PauseName {
  readonly kind: 'upstream' | 'queue' | 'limit';
  readonly name: string;
  readonly partitionKey: string;
}

/** Records a pause, or forgets it (`actor` null). Runs in the transaction that pauses or resumes. */
export async function recordPause(
  client: TransactionClient,
  { kind, name, partitionKey }: PauseName,
  actor: Actor | null,
): Promise<void> {
  if (actor === null) {
    await orm(client)
      .delete(pauses)
      .where(and(eq(pauses.kind, kind), eq(pauses.name, name), eq(pauses.partitionKey, partitionKey)));
    return;
  }
  const set = { by: actor.by, reason: actor.reason, at: clockTime };
  await orm(client)
    .insert(pauses)
    .values({ kind, name, partitionKey, ...set })
    .onConflictDoUpdate({ target: [pauses.kind, pauses.name, pauses.partitionKey], set });
}

/** In the order of `names`. null: there is no record. */
export async function readPauses(database: Database, names: readonly PauseName[]): Promise<Array<Pause | null>> {
  if (names.length === 0) return [];
  const rows = await database.query<{ at: Date | null; by: string | null; reason: string | null }>(
    `select p.at, p.by, p.reason
       from unnest($1::text[], $2::text[], $3::text[]) with ordinality n (kind, name, partition_key, ordinal)
       left join sluice.pauses p on p.kind = n.kind and p.name = n.name and p.partition_key = n.partition_key
      order by n.ordinal`,
    [names.map(({ kind }) => kind), names.map(({ name }) => name), names.map(({ partitionKey }) => partitionKey)],
  );
  return rows.map(({ at, by, reason }) => (at === null ? null : { at, by, reason }));
}
