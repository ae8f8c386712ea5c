/**
 * Reads the responses that ended jobs, with their stored bodies. Long bodies are read separately, in groups of a few
 * megabytes, to limit memory. Indexes used: jobs_batch, batch_items_pkey, and primary keys.
 */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { decompressBody } from '../../engine/io/jobs/compressed-body.ts';
import { inDoubtOfRows, jobRows, reasonOfRows, replacedByOfRows, stateOfRows } from '../../engine/io/jobs/job-state.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { endOfTurn } from '../../system/clock.ts';
import type { StoredAnswer } from '../answer-text/stored-answer.ts';

export interface AnswerFilter {
  readonly state: JobState | null;
  readonly status: number | null;
}

export interface AnswerRange extends AnswerFilter {
  /** Returns items after this index … */
  readonly after: number;
  /** … up to this one … */
  readonly until: number;
  /** … and only with these indexes. null: all. */
  readonly indexes: readonly number[] | null;
}

/** Packed bytes that are read at once, unless a single response has more. To unpack them takes some milliseconds. */
const groupBytes = 524_288;
/** The usual size of a group after unpacking. Some responses grow a thousand times. */
const unpackedBytes = 4 * groupBytes;

interface Row extends Omit<StoredAnswer, 'body' | 'contentType'> {
  readonly contentType: string | null;
  readonly excerpt: string | null;
  readonly number: number | null;
  /** For a long body. null: the excerpt has the whole body. */
  readonly packedBytes: number | null;
}

const columns = `
  ${stateOfRows} as state, ${reasonOfRows} as reason, done.status, job.metadata,
  attempt.content_type as "contentType", attempt.number, long.bytes as "packedBytes", attempt.lacks_answer as "lacksElement",
  coalesce(attempt.headers, '{}')::json as headers, done.suspect - 'rule' - 'pageRule' as suspect,
  case when parked.state = 'held' and parked.reason = 'outcome_unknown'
       then (select coalesce(${fn}.question_message(x), ${fn}.seal_message(x), x.message) from sluice.attempts x
              where x.job_id = parked.job_id and x.number = parked.calls)
       when parked.reason = 'operation_unknown' or done.state = 'cancelled' and done.replaced_by is null
       then ${fn}.operation_message(job.id, job.operation, coalesce(done.reason, parked.reason))
       else attempt.message end as message,
  case when done.evidence = 'receipt' then receipt.excerpt
       when long.bytes is null and not attempt.lacks_answer then attempt.excerpt end as excerpt,
  case when done.evidence = 'receipt' then receipt.excerpt is not null and not receipt.truncated
       when attempt.lacks_answer then true
       else coalesce(done.answer_missing is null and (long.bytes is not null or not attempt.truncated), false) end as complete`;

/** `StoredAnswer.lastTry`. */
const lastTry = `
  case when done.status is null and done.state <> 'succeeded' and done.calls > 0 then (
    select json_build_object('status', x.status, 'message', coalesce(x.message, x.error), 'inDoubt', ${inDoubtOfRows})
      from sluice.attempts x where x.job_id = done.job_id order by x.number desc limit 1) end as "lastTry"`;

/** Joins behind `jobRows`. */
const answerRows = `
  left join lateral (select * from ${fn}.deciding_response(done.job_id, done.status, done.calls, done.evidence) x
                      where done.evidence is distinct from 'receipt' offset 0) attempt on true
  left join lateral (select octet_length(x.body) as bytes from sluice.answers x
                      where x.job_id = done.job_id and x.number = attempt.number and not attempt.lacks_answer offset 0) long on true
  left join lateral (select * from sluice.receipts x where x.job_id = done.job_id and done.evidence = 'receipt' offset 0) receipt on true`;

/**
 * Finds the last replacement of the job of item `i`, if that job stands for a row of a table: it has a row's key, or
 * replaces such a job. A row's call is its last replacement, whereas a program expects the job of its own key.
 */
const replacementOfRow = `
  left join lateral (
    select ${fn}.describe_replacement(d.replaced_by) as last from sluice.done_jobs d
     where d.job_id = i.job_id and d.replaced_by is not null and d.reason <> 'superseded' and exists (
       with recursive chain (job_id, key) as (
         select d.job_id, i.idempotency_key::text
         union
         select x.job_id, (select j.idempotency_key::text from sluice.jobs j where j.id = x.job_id) from chain c
          cross join lateral (select y.job_id from sluice.done_jobs y
                               where y.replaced_by = c.job_id and y.reason <> 'superseded' offset 0) x)
       select from chain c where c.key ~ '^row-[0-9a-f]{32}') offset 0) of_row on true
  cross join lateral (select coalesce((of_row.last ->> 'job_id')::uuid, i.job_id) as id offset 0) shown`;

/** The responses for accepted and duplicate items, in order, in groups. */
export async function* readAnswers(
  database: Database,
  batchId: string,
  { after, until, indexes, state, status }: AnswerRange,
): AsyncGenerator<StoredAnswer[], void> {
  const rows = await database.query<Row>(
    `select s.* from (
       select i.index, i.idempotency_key as key, shown.id as "jobId", ${lastTry}, ${columns},
              coalesce(of_row.last, ${fn}.describe_replacement(${replacedByOfRows})) as "lastReplacement"
         from sluice.batch_items i ${replacementOfRow} ${jobRows('shown.id')} ${answerRows}
        where i.batch_id = $1 and i.index > $2 and i.index <= $3 and i.verdict in ('accepted', 'duplicate')
          and ($4::int[] is null or i.index = any ($4))) s
      where ($5::text is null or s.state = $5) and ($6::int is null or s.status = $6)
      order by s.index`,
    [batchId, after, until, indexes, state, status],
    'read-answers',
  );
  yield* readBodies(database, rows);
}

/** With what a result says besides. */
export interface ResultAnswer extends StoredAnswer {
  readonly batchId: string;
  readonly partitionKey: string | null;
  readonly orderingKey: string | null;
  /** Why the job failed, even if it got no response. */
  readonly failure: string | null;
  readonly replacedBy: string | null;
  readonly inDoubt: boolean;
  readonly evidence: string | null;
  readonly erasedAt: Date | null;
  /** Only if no response has ended the job, and it is no success. `message`: the API's words, or else what went wrong. */
  readonly lastCall: { readonly status: number | null; readonly message: string | null } | null;
}

/**
 * The responses for entries of the feed of results, in order; `index` counts these entries. An entry is left out if its job no longer
 * has that result. A deleted job is returned with the state null.
 */
export async function* readResultAnswers(
  database: Database,
  entries: ReadonlyArray<{ readonly job_id: string; readonly note_id: number | null }>,
): AsyncGenerator<ResultAnswer, void> {
  if (entries.length === 0) return;
  const rows = await database.query<Row>(
    `select e.nth::int - 1 as index, job.idempotency_key as key, e.job_id as "jobId", job.batch_id as "batchId",
            nullif(job.partition_key, '') as "partitionKey", job.ordering_key as "orderingKey", job.erased_at as "erasedAt",
            done.evidence, case when done.state = 'failed' then done.message end as failure, done.replaced_by as "replacedBy",
            ${inDoubtOfRows} as "inDoubt",
            case when done.status is null and done.state is distinct from 'succeeded' then (
              select json_build_object('status', x.status, 'message', coalesce(${fn}.question_message(x), ${fn}.seal_message(x), x.message, x.error))
                from sluice.attempts x where x.job_id = e.job_id order by x.number desc limit 1) end as "lastCall", ${columns}
       from unnest($1::uuid[], $2::bigint[]) with ordinality e (job_id, note_id, nth) ${jobRows('e.job_id')} ${answerRows}
      where job.id is null
         or (done.job_id is not null or parked.state = 'held') and (e.note_id < coalesce(done.note_id, parked.note_id)) is not true
      order by e.nth`,
    [entries.map(({ job_id }) => job_id), entries.map(({ note_id }) => note_id)],
    'read-result-answers',
  );
  // An answer keeps the other columns of its row.
  for await (const group of readBodies(database, rows)) yield* group as ResultAnswer[];
}

async function* readBodies(database: Database, rows: readonly Row[]): AsyncGenerator<StoredAnswer[], void> {
  const groups = [...groupsOf(rows)];
  let next = readPacked(database, groups[0] ?? []);
  for (const [at, group] of groups.entries()) {
    const packed = await next;
    // The database reads the next group while this one is unpacked. Its error is thrown in the next round.
    next = readPacked(database, groups[at + 1] ?? []);
    next.catch(() => undefined);
    // Lets the statement leave before the unpacking blocks the event loop.
    await endOfTurn();
    yield* withBodies(group, packed);
  }
}

/** The response or the receipt's body that ended one job of the tenant, or null. */
export async function readAnswer(database: Database, tenant: string, jobId: string): Promise<StoredAnswer | null> {
  const rows = await database.query<Row>(
    `select 0 as index, job.idempotency_key as key, job.id as "jobId", ${columns}
       from (select $1::uuid as id) asked ${jobRows('asked.id')} ${answerRows}
      where job.tenant = $2 and (done.status is not null or receipt.excerpt is not null)`,
    [jobId, tenant],
    'read-answer',
  );
  for await (const [answer] of withBodies(rows, await readPacked(database, rows))) return answer ?? null;
  return null;
}

function* groupsOf(rows: readonly Row[]): Generator<Row[]> {
  let group: Row[] = [];
  let bytes = 0;
  for (const row of rows) {
    const more = row.packedBytes ?? row.excerpt?.length ?? 0;
    if (group.length > 0 && bytes + more > groupBytes) {
      yield group;
      group = [];
      bytes = 0;
    }
    group.push(row);
    bytes += more;
  }
  if (group.length > 0) yield group;
}

/** The long bodies, by job. */
async function readPacked(database: Database, rows: readonly Row[]): Promise<Map<string, Buffer>> {
  const long = rows.filter(({ packedBytes }) => packedBytes !== null);
  if (long.length === 0) return new Map();
  const found = await database.query<{ id: string; body: Buffer }>(
    `select a.job_id as id, a.body from unnest($1::uuid[], $2::int[]) u (job_id, number)
       cross join lateral (select * from sluice.answers x where x.job_id = u.job_id and x.number = u.number offset 0) a`,
    [long.map(({ jobId }) => jobId), long.map(({ number }) => number)],
    'read-answer-bodies',
  );
  return new Map(found.map(({ id, body }) => [id, body]));
}

/** Returns smaller groups if the unpacked bodies are long. */
async function* withBodies(
  rows: readonly Row[],
  packed: ReadonlyMap<string, Buffer>,
): AsyncGenerator<StoredAnswer[], void> {
  let group: StoredAnswer[] = [];
  let bytes = 0;
  for (const row of rows) {
    const answer = await withBody(row, packed.get(row.jobId));
    group.push(answer);
    bytes += answer.body?.length ?? 0;
    if (bytes < unpackedBytes) continue;
    yield group;
    group = [];
    bytes = 0;
  }
  if (group.length > 0) yield group;
}

async function withBody(
  { excerpt, number: _, packedBytes, contentType, ...row }: Row,
  packed: Buffer | undefined,
): Promise<StoredAnswer> {
  // Retention has deleted or cut the body since the rows were read.
  if (packedBytes !== (packed?.length ?? null)) return { ...row, contentType: '', complete: false, body: null };
  const body = packed !== undefined ? await decompressBody(packed) : excerpt === null ? null : Buffer.from(excerpt);
  return { contentType: contentType ?? 'application/json', body, ...row };
}
