/**
 * Gives the creates of one kind their records, by one column. Pure.
 * A record is an answer only if no other record or call has its value. A call is absent only if no record may be its own.
 */

import type { JobSummary } from '../../library/generated/api-types.ts';
import { splitPath } from './calls.ts';
import { listCellForms, listSoughtForms, listWords, simplify } from './near-match.ts';
import type { ApiRecord } from './read-export.ts';

export interface Call {
  readonly job: JobSummary;
  readonly field: string;
  /** Not empty. */
  readonly value: string;
}

export interface Comparison {
  readonly calls: readonly Call[];
  readonly records: readonly ApiRecord[];
  /** The name of the calls' value. */
  readonly field: string;
  readonly column: string;
  /** Two customers can both have an order 1001. undefined: the records name no account. */
  readonly accountColumn: string | undefined;
}

export type Pairs = ReadonlyMap<Call, ApiRecord>;

/** Leaves out each call whose value another call has too, because the record with that value may be the other's. */
export function withoutShared(calls: readonly Call[], rivals: readonly Call[], accountColumn?: string): Call[] {
  const keyOf = (job: JobSummary, value: string) => toKey(value, accountColumn && (job.partition_key ?? ''));
  const twins = [...Map.groupBy(calls, ({ job, value }) => keyOf(job, value)).values()].filter((same) => same[1]);
  const taken = new Set([...rivals, ...twins.flat()].map(({ job, value }) => keyOf(job, simplify(value))));
  return calls.filter(({ job, value }) => !taken.has(keyOf(job, simplify(value))));
}

export function pairCalls(comparison: Comparison): Pairs {
  const { calls, accountColumn } = comparison;
  const records = groupRecords(comparison);
  const keyFor = ({ job }: Call, value: string) => toKey(value, accountColumn && (job.partition_key ?? ''));
  const recordsOf = (call: Call) => records.get(keyFor(call, call.value)) ?? [];
  const pairs = new Map<Call, ApiRecord>();
  for (const alike of Map.groupBy(calls, (call) => keyFor(call, simplify(call.value))).values()) {
    // The record `7` may belong to the call `007`, unless that call has a record too.
    if (alike.some((call) => recordsOf(call).length !== 1)) continue;
    for (const call of alike) {
      const record = recordsOf(call)[0]!;
      // A record that the path names has existed before the call, as in `POST /orders/7/cancel`.
      const isTarget = splitPath(call.job).some((part) => part === call.value || part === record.cells.get('id'));
      if (!isTarget) pairs.set(call, record);
    }
  }
  return pairs;
}

/** The records that have a value, by that value and their account. */
export function groupRecords({ records, column, accountColumn }: Comparison): Map<string, ApiRecord[]> {
  return Map.groupBy(
    records.filter(({ cells }) => cells.get(column)),
    ({ cells }) => toKey(cells.get(column)!, accountColumn && (cells.get(accountColumn) ?? '')),
  );
}

/** Looks at all cells and at the header, because a row may have slipped, or may have been read as the header. */
export function findAbsent({ calls, records, field, column, accountColumn }: Comparison, pairs: Pairs): Call[] {
  // Only the id of the last request is known, and an earlier request may have made the record.
  if (field === 'request_id') return [];
  // Any column of numbers can look like accounts that are numbers.
  const accounts = new Set(calls.map(({ job }) => job.partition_key ?? '').filter((name) => /\D/.test(name)));
  const taken = new Set(pairs.values());
  const ownersByForm = new Map<string, Set<string>>();
  const note = (forms: readonly string[], account = '') => {
    const owner = accounts.has(account) ? account : '';
    for (const form of forms) ownersByForm.set(form, (ownersByForm.get(form) ?? new Set<string>()).add(owner));
  };
  const longest = records.reduce((max, { cells }) => Math.max(max, cells.get(column)?.length ?? 0), 0);
  note(listCellForms(column, longest));
  for (const { cells } of records.filter((record) => !taken.has(record))) {
    const forms = [...listCellForms(cells.get(column) ?? '', longest), ...[...cells.values()].flatMap(listWords)];
    note(forms, accountColumn && cells.get(accountColumn));
  }
  const mayHaveRecord = ({ job, value }: Call) =>
    [...listSoughtForms(value), simplify(job.idempotency_key)].some((form) => {
      const owners = ownersByForm.get(form);
      return owners !== undefined && (!job.partition_key || owners.has('') || owners.has(job.partition_key));
    });
  return calls.filter((call) => !pairs.has(call) && !mayHaveRecord(call));
}

function toKey(value: string, account: string | undefined): string {
  return JSON.stringify([value.normalize(), account]);
}
