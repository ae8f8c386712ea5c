/** Reads the facts for `outlook.ts`, `job-problems.ts` and `waiting-jobs.ts`. Most SQL functions are in sql/reports/outlook.sql. */
import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';

/** A row of `fn.open_replacements`. */
export interface Replacement {
  readonly jobId: string;
  readonly batchId: string;
  readonly state: 'waiting' | 'running' | 'held' | 'suspect' | 'dismissed' | 'failed' | 'unsent';
}

export function readOpenReplacements(
  database: Database,
  batchId: string,
  closedJobs: readonly string[] | null,
  max: number,
): Promise<Replacement[]> {
  return database.query<Replacement>(
    `select distinct r.job_id as "jobId", r.batch_id as "batchId", r.state
       from ${fn}.open_replacements($1, $2, $3) r order by 1`,
    [batchId, closedJobs, max],
  );
}

/** Whether none of these waiting jobs can go on without a person. */
export async function areStuck(database: Database, jobIds: readonly string[]): Promise<boolean> {
  const text = `${fn}.are_refused_or_stuck($1, ${fn}.at_us(${fn}.clock_us()))`;
  return selectValue(database, text, [jobIds]);
}

/** The batches among these that have only failing jobs left. */
export async function findOnlyFailing(database: Database, batchIds: readonly string[]): Promise<Set<string>> {
  const rows = await database.query<{ id: string }>(
    `select b.id from (select distinct unnest($1::uuid[])) b (id)
      where ${fn}.only_failing(b.id, ${fn}.at_us(${fn}.clock_us())) is not null`,
    [batchIds],
  );
  return new Set(rows.map(({ id }) => id));
}

/** Takes the arguments of `fn.count_behind`. */
export async function countBehind(
  database: Database,
  ...values: [string, readonly string[] | null, string | null, number, boolean]
) {
  const text = `select * from ${fn}.count_behind($1, $2, $3, $4, $5)`;
  return (await database.query<{ jobs: number; isCut: boolean }>(text, values))[0]!;
}

/** @param cancelled null: the batch is resumed */
export async function findFailureInTheWay(
  database: Database,
  batchId: string,
  ids: string[],
  cancelled: string | null,
) {
  return selectValue<string>(database, `${fn}.failure_in_the_way($1, $2, $3)`, [batchId, ids, cancelled]);
}

/** @param cancelled null: the batch is resumed */
export function mayReleaseOrder(database: Database, batchId: string, cancelled: string | null): Promise<boolean> {
  return selectValue(database, `${fn}.may_release_order($1, $2)`, [batchId, cancelled]);
}

type Survey = Readonly<Record<'hasOpen' | 'hasAny', boolean>>;

export async function surveyFailures(database: Database, batchId: string): Promise<Survey> {
  const text = `select ${fn}.has_open_failure($1) as "hasOpen", ${fn}.first_failures($1, 1) <> '{}' as "hasAny"`;
  return (await database.query<Survey>(text, [batchId]))[0]!;
}
