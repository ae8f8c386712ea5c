/** Reads the row of a batch by its primary key. count-batch-jobs.ts counts its jobs by state. */
import type { Database } from '../../db/database.ts';
import type { Verdict } from '../../engine/model/jobs/job.ts';
import { reportedBatch } from './read-callbacks.ts';

export interface StoredBatch {
  readonly batchId: string;
  readonly name: string | null;
  readonly upstreams: readonly string[];
  readonly correlationId: string | null;
  readonly apiKeyId: string | null;
  /** The batch that this one reports on; null: it is no callback. */
  readonly callbackOf: string | null;
  readonly createdAt: Date;
  /** When a person cancelled the batch, or null. */
  readonly cancelledAt: Date | null;
  /** The batch comes from a stream that has not ended, so more items may follow. */
  readonly incomplete: boolean;
  /**
   * `resumable` and `broken`: its stream broke off, with and without a request key. `abandoned`: Sluice has closed it
   * since. null: the batch has all the items that its sender wants.
   */
  readonly stream: 'writing' | 'resumable' | 'broken' | 'abandoned' | null;
  /** Its duplicates whose job had succeeded at another `base_url`. */
  readonly elsewhere: number;
  /** Items by verdict. */
  readonly counts: Readonly<Record<'total' | Verdict, number>>;
}

/**
 * The upstreams of `sluice.batches b`. Earlier releases did not record them, so the first items of their batches are
 * read.
 */
export const batchUpstreams = `
  coalesce(b.upstreams, array(
    select distinct (select j.upstream from sluice.jobs j where j.id = i.job_id) from sluice.batch_items i
     where i.batch_id = b.id and i.index between 0 and 9 and i.verdict in ('accepted', 'duplicate')
       and exists (select 1 from sluice.jobs j where j.id = i.job_id)))`;

/** The columns of `StoredBatch`, from `sluice.batches b`. */
export const batchColumns = `
  b.id as "batchId", b.correlation_id as "correlationId", b.created_at as "createdAt", b.cancelled_at as "cancelledAt",
  b.api_key_id as "apiKeyId", b.name, b.elsewhere, ${batchUpstreams} as upstreams, ${reportedBatch} as "callbackOf",
  exists (select 1 from sluice.batch_streams s where s.batch_id = b.id) as incomplete,
  case when b.is_abandoned then 'abandoned'
       else (select case when s.held_until > clock_timestamp() then 'writing'
                         when b.request_key is not null then 'resumable' else 'broken' end
               from sluice.batch_streams s where s.batch_id = b.id) end as stream,
  json_build_object('total', b.total, 'accepted', b.accepted, 'duplicate', b.duplicate, 'conflict', b.conflict,
                    'rejected', b.rejected) as counts`;

/** null: the tenant has no such batch. */
export async function readBatch(database: Database, tenant: string, batchId: string): Promise<StoredBatch | null> {
  const [batch] = await database.query<StoredBatch>(
    `select ${batchColumns} from sluice.batches b where b.id = $1 and b.tenant = $2`,
    [batchId, tenant],
    'read-batch',
  );
  return batch ?? null;
}

/** Of any tenant. Deleted batches are left out. */
export function readBatches(database: Database, batchIds: readonly string[]): Promise<StoredBatch[]> {
  return database.query<StoredBatch>(`select ${batchColumns} from sluice.batches b where b.id = any ($1)`, [batchIds]);
}
