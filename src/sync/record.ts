/**
 * What the sync knows about one key. A key without an entry has no record at the API.
 *
 *     no entry ──POST──► creating ──► confirmed ──PUT or DELETE──► changing ──► confirmed, stale, or no entry
 *
 * - `confirmed`: the API has the row with this hash.
 * - `stale`: the record exists, but its values are unknown, as after an adoption. It gets an update.
 * - `creating`, `changing`: its latest call has confirmed nothing yet. That job may be unfinished, held, failed or suspect. Each
 *   run reads it again, so whatever a person has done to it counts.
 * - `forgotten`: Sluice has deleted the job of its create, which may have taken effect.
 * - `displaced`: the API has given its id to another key's record. It keeps its last call until that can no longer be sent.
 *
 * Only `--adopt` ends the last two. `id` is absent if the record's path needs none.
 */
export type SyncRecord =
  | { readonly is: 'confirmed'; readonly id?: string | undefined; readonly hash: string }
  | { readonly is: 'stale'; readonly id?: string | undefined }
  | { readonly is: 'creating'; readonly call: Call }
  | { readonly is: 'changing'; readonly id?: string | undefined; readonly call: Call }
  | { readonly is: 'forgotten' }
  | { readonly is: 'displaced'; readonly formerId: string; readonly call?: Call | undefined };

export type Action = 'create' | 'update' | 'delete';

export interface Call {
  readonly action: Action;
  readonly jobId: string;
  readonly batchId: string;
  /** The number of the sync's batch that submitted it. */
  readonly batch: number;
  /** Of the row that it carries. Absent for a delete. */
  readonly hash?: string | undefined;
  /** Its success does not show that the record equals the row, for example because a person has replaced it. */
  readonly provesNoValue?: true | undefined;
}

export function callOf(record: SyncRecord | undefined): Call | undefined {
  return record !== undefined && 'call' in record ? record.call : undefined;
}

export function idOf(record: SyncRecord | undefined): string | undefined {
  return record !== undefined && 'id' in record ? record.id : undefined;
}

/** The job of a call, as this run has last read it. */
export interface OpenJob {
  /**
   * `going`: it goes on by itself. `failing`: too, but a call has failed. `blocked`: its lane is paused or stopped. `missing`: it has
   * got a 404 or 410, whatever a rule says. `failed`: also cancelled or expired. `deleted`: Sluice no longer has it.
   */
  readonly is: 'going' | 'failing' | 'blocked' | 'held' | 'succeeded' | 'suspect' | 'missing' | 'failed' | 'deleted';
  /** The service's own state. */
  readonly state?: string;
  readonly idempotencyKey?: string;
  readonly status?: number | null;
  readonly message?: string | null;
  /** The API's id, in the answer to a create. */
  readonly id?: string | undefined;
  readonly isInDoubt?: boolean;
  /** It is neither sent nor offered for a retry: it has succeeded, or is dismissed or erased. */
  readonly isClosed?: boolean;
}

export function isUnfinished(job: OpenJob | undefined): boolean {
  return job?.is === 'going' || job?.is === 'failing' || job?.is === 'blocked';
}
