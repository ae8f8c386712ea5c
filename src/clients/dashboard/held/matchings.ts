/**
 * Compares one field of the held calls with one column of an export, and warns of a weak match. A person chooses both,
 * because equal values alone prove nothing: ids fit row numbers, and a copy of the sent table fits each call. Pure.
 */

import type { JobSummary } from '../../library/generated/api-types.ts';
import { firstCallAt, kindOfCreate, listValues } from './calls.ts';
import { simplify } from './near-match.ts';
import { type Call, type Comparison, findAbsent, groupRecords, type Pairs, pairCalls, withoutShared } from './pair.ts';
import type { ApiRecord } from './read-export.ts';
import type { HeldJob } from './table-row.ts';

export interface Matching extends Comparison {
  readonly pairs: Pairs;
  readonly absent: readonly Call[];
  /** null: nothing speaks against it. */
  readonly doubt: string | null;
}

/** Many APIs change a record with a POST that has its id in the body, such as `/contacts/batch/update`. */
const verbOfChange =
  /update|upsert|(?<!cr)edit|modify|patch|\bset\b|save|merge|cancel|close|void|archive|delete|remove/i;
/** An export may give a date without its time or its time zone. */
const dateSlackMs = 2 * 86_400_000;

/** The creates that have each field, under a name such as `body.email, for POST /contacts at shop`. */
export function listFields(jobs: readonly HeldJob[]): Map<string, Call[]> {
  const calls = jobs.flatMap((job) => {
    const kind = kindOfCreate(job);
    return kind === null ? [] : [...listValues(job)].map(([field, value]) => ({ job, kind, field, value }));
  });
  return Map.groupBy(
    calls.filter(({ value }) => value !== ''),
    ({ field, kind }) => `${field}, for ${kind}`,
  );
}

/** @param others the other rows of the calls' batches */
export function match(
  all: readonly Call[],
  others: readonly HeldJob[],
  records: readonly ApiRecord[],
  column: string,
): Matching {
  const { field } = all[0]!;
  const accountColumn = findAccountColumn(all, records, column);
  const ids = new Set(all.flatMap(({ job }) => [job.job_id, job.batch_id]));
  const mates = others.filter((other) => ids.has(other.batch_id) && !ids.has(other.job_id));
  const rivals = mates.map((job) => ({ job, field, value: listValues(job).get(field) ?? '' }));
  const comparison = { calls: withoutShared(all, rivals, accountColumn), records, field, column, accountColumn };
  const pairs = pairCalls(comparison);
  // Without a pair, the field may be the wrong one, which proves no absence.
  const absent = pairs.size > 0 || hasSameName(field, column) ? findAbsent(comparison, pairs) : [];
  return { ...comparison, pairs, absent, doubt: findDoubt(comparison, pairs) };
}

function findDoubt(comparison: Comparison, pairs: Pairs): string | null {
  const { field, column, accountColumn } = comparison;
  const paired = [...pairs.keys()];
  const isKey = field === 'idempotency_key' || field === 'request_id';
  if (paired.length === 0) return 'No call has a record by this column.';
  if ([...pairs].some(([{ job }, record]) => isOlder(record, job))) return 'A record is older than its call.';
  if (verbOfChange.test(paired[0]!.job.path)) return 'The path shows that these calls may change existing records.';
  if (isKey && hasSameName(field, column)) return null;
  if (paired.some(({ job, value }) => value === job.ordering_key)) {
    return 'A value is also the ordering key of its call, so an earlier call may have made the record.';
  }
  if (paired.some(({ value }) => !/\p{L}/u.test(value))) return 'Numbers can be equal by chance.';
  if (isKey) return null;
  if (!hasSameName(field, column)) return 'The column has another name than the field.';
  if (simplify(column) === 'id') return 'The column may have the API’s own ids.';
  if ([...groupRecords(comparison).values()].some((same) => same.length > 1)) {
    return 'Several records have the same value in this column.';
  }
  const lacksAccounts = accountColumn === undefined && paired.some(({ job }) => job.partition_key);
  return lacksAccounts ? 'The records do not name the accounts of the calls.' : null;
}

/** An export may lack the objects around a member of the body, as `order` in `body.order.ref`. */
function hasSameName(field: string, column: string): boolean {
  const names = [field, field.replace(/^(metadata|body|query)\./, ''), field.replace(/^body\.(.*\.)?/, '')];
  return names.map(simplify).includes(simplify(column));
}

function isOlder({ cells }: ApiRecord, job: JobSummary): boolean {
  return [...cells].some(([column, cell]) => {
    if (!/^(date|(date.?)?(create|creation)[^.]*)$/.test(column)) return false;
    const createdMs = /^\d{10}$/.test(cell) ? Number(cell) * 1000 : Date.parse(cell);
    return createdMs < Date.parse(firstCallAt(job)) - dateSlackMs;
  });
}

export function listColumns(records: readonly ApiRecord[]): string[] {
  return [...new Set(records.flatMap(({ cells }) => [...cells.keys()]))];
}

function findAccountColumn(calls: readonly Call[], records: readonly ApiRecord[], matched: string): string | undefined {
  const accounts = new Set<string | undefined>(calls.flatMap(({ job }) => job.partition_key || []));
  return listColumns(records)
    .map((column) => ({ column, hits: records.filter(({ cells }) => accounts.has(cells.get(column))).length }))
    .filter(({ column, hits }) => hits > 0 && column !== matched)
    .sort((a, b) => b.hits - a.hits)[0]?.column;
}
