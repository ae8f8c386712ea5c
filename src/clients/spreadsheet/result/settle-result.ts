/**
 * Handles an input table that is the result of an earlier run, with the added columns `state`, `status` and `message`.
 * Suppose that `done.csv` came from `POST /customers`. This file asks the service which run wrote it, and adjusts the
 * calls:
 * - If this run is also `POST /customers`, the states count, and the output updates the same columns. A column that the
 *   earlier `--add` has filled, such as `new_id`, is left out of the bodies.
 * - If this run is `POST /invoices`, the states are about another call, and the output gets new columns.
 * - If the earlier run is unknown, a POST trusts the states, because they may be the only record of its calls.
 *
 * `settleResult` is the entry, and `findOrigin` finds the earlier run. The other functions are checks and messages.
 */

import { excerpt, FileError } from '../../../system/text-file/file-error.ts';
import { addOption, option, type Sentence, sentence } from '../../../system/text-file/sentence.ts';
import type { SluiceClient } from '../../library/index.ts';
import type { CallTable } from '../calls/call-table.ts';
import type { CallOptions, Calls } from '../calls/calls.ts';
import { planCallTable, resultInput } from '../calls/plan-table.ts';
import { RowProblem } from '../calls/problems.ts';
import { RowItems } from '../calls/row-items.ts';
import { tableRows } from '../calls/row-sources.ts';
import { unlessForbidden } from '../expected-errors.ts';
import { type Objection, objectionSentence } from '../objections/objection.ts';
import { inLookups } from '../submission/receipts.ts';
import { comparedMethod } from '../submission/submission.ts';
import { columnKey, type Table } from '../table/table.ts';
import { type OwnColumns, possibleOwnColumns, type ResultInput } from './own-columns.ts';
import { type RecordedOrigin, recordedOrigin } from './run-record.ts';

/** What is needed to ask the service about earlier runs. `again` and `updates` are `--again` and `--updates`. */
export interface ResultSearch {
  /** undefined: there is no service to ask. */
  readonly client: SluiceClient | undefined;
  /** The name of the file, as its batch gets it. */
  readonly name?: string | undefined;
  readonly again?: boolean | undefined;
  readonly updates?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

const otherName =
  'Warning: that run wrote this header under another file name. If this file is from elsewhere, its POSTs can be repeated.';

/**
 * Returns the adjusted calls, or the same ones if the table is no result. `own` says where Sluice's own columns are. A
 * table that went to several paths has several `groups` of state columns. `own.unnamed` has the indexes of the columns
 * after the last group that no `--add` of this run names.
 */
export async function settleResult(calls: Calls, search: ResultSearch): Promise<Calls> {
  const { table, options, result: own } = calls;
  await refuseChangedResult(calls, search).catch(unlessForbidden);
  if (table === undefined || options === undefined || own === undefined) return calls;
  const { client, signal, again } = search;
  const items = new RowItems(options);
  const method = comparedMethod(items.method, search.updates);
  const nameOf = (at: number) => table.columns[at]!;
  const isIn = (placeholders: RowItems['placeholders'], at: number) =>
    placeholders.some(({ column }) => columnKey(column) === columnKey(nameOf(at)));
  // Find out which run wrote the states: one with this method and path (`same`), another one, or an unknown one.
  // `dispute` is set if several different runs may have written them.
  const read = async (client: SluiceClient) => ({
    ...(await findOrigin(table, own, options, { ...search, client })),
    sentWhole: again ? undefined : await sentWithOwnColumns(client, table, items, signal),
  });
  const found = await (client && read(client))?.catch(unlessForbidden);
  // If the URL uses a column after the states, as in `/customers/{new_id}`, that value is probably from an earlier
  // answer. A call cannot use its own answer, so the states are about another call.
  const usesAnswer = own.hasStates && own.unnamed.some((at) => isIn(items.inUrl, at));
  const seen = found?.origin ?? own.origin;
  const origin = seen === 'unknown' && usesAnswer && !found?.dispute ? 'other' : seen;
  // A store that records its runs should know this one, so the user must say whose states these are.
  const isUnexplained = origin === 'unknown' && method === 'POST' && found?.hasRecords;
  const dispute = found?.dispute ?? (isUnexplained ? 'operation' : undefined);

  // Decide about the unnamed columns. Those that an earlier `--add` of the same call has filled are left out of the
  // bodies. A column of unclear origin stays in them, and the run raises an objection to it.
  const addedEarlier = own.unnamed.map(nameOf).filter((name) => origin === 'same' && found?.fillerOf?.(name) === 'add');
  const unnamed = items.sendsWholeRow ? own.unnamed.filter((at) => !isIn(items.placeholders, at)) : [];
  const leftOut = unnamed.map(nameOf).filter((name) => addedEarlier.includes(name));
  // The second call in a chain, such as the invoice after the customer, is meant to get the first one's answers. With
  // more groups of state columns, this run may repeat an earlier call, and new columns would change its key.
  const isSecondStep = origin === 'other' && own.groups === 1;
  const objectedTo = unnamed.filter((at) => {
    const filler = found?.fillerOf?.(nameOf(at));
    return filler === undefined || (filler === 'add' && origin !== 'same' && !isSecondStep);
  });
  // Sluice writes `=A1` as `'=A1`, and removes that apostrophe again in the columns of `plain`. The user's own columns
  // must keep theirs.
  const ofUser = own.unnamed.filter((at) => found?.fillerOf?.(nameOf(at)) === 'user' && !found.lacksAdded);
  const plain = table.plain?.filter((at) => !ofUser.includes(at));
  // Build the requests again if the columns to send have changed. The objections about cells then come from the new
  // requests. `sentWhole` concerns only rows that earlier releases have sent (`sentWithOwnColumns`).
  const dependsOnColumns = ({ isConflict, among }: Objection) => isConflict || among !== undefined;
  let settled = calls;
  if (leftOut.length > 0 || plain?.length !== table.plain?.length || found?.sentWhole !== undefined) {
    const unsent = new Set([...(table.unsent ?? []), ...leftOut]);
    settled = await planCallTable({ ...table, unsent, plain, sentWhole: found?.sentWhole }, options, own, signal);
  }
  const result = { ...resultInput(own, method, origin, again), dispute, addedEarlier };
  const notes = [
    ...originNotes(result, excerpt(nameOf(own.start))),
    ...(found?.origin === 'other' && !found.isNamed && items.method === 'POST' ? [otherName] : []),
    ...leftOut.map(
      (name) =>
        sentence`The column ${excerpt(name)} came from an earlier ${option('--add')}. It is not sent, and stays as it is.`,
    ),
  ];
  const { shownState, ...rest } = settled;
  // `shownState` gives the state that the table shows for a row. It is kept if the output updates the same columns.
  // Only in a dispute: new columns must neither claim a success that may be another run's, nor let the next run repeat
  // its POST. So the row counts as `held`, and the user decides.
  const asHeld = (index: number) => shownState?.(index)?.replace('succeeded', 'held');
  return {
    ...rest,
    ...(result.isUpdated ? shownState && { shownState } : dispute && { shownState: asHeld }),
    result: { ...result, notes },
    objections: [
      ...calls.objections.filter((objection) => !dependsOnColumns(objection)),
      ...settled.objections.filter(
        (objection) => dependsOnColumns(objection) && !ofUser.includes(objection.column ?? -1),
      ),
      ...(own.hasStates ? objectedTo.map((at) => columnObjection(table, at, calls.total)) : []),
    ],
  };
}

/**
 * If a user edits or moves the state columns, they count as the user's own, and become a part of each body. Every POST
 * then has a new key, and would be repeated. Throws a FileError if the rows were sent without those columns.
 */
async function refuseChangedResult(
  { table, options, resultObjection }: Calls,
  { client, again, signal }: ResultSearch,
) {
  if (!(table && options && resultObjection && client) || again) return;
  const items = new RowItems(options);
  if (items.method !== 'POST' || !items.sendsWholeRow) return;
  for (const names of possibleOwnColumns(table.columns, options.add ?? [])) {
    const unsent = new Set([...(table.unsent ?? []), ...names]);
    const receipts = await firstReceipts(client, { ...table, unsent }, items, signal);
    if (!receipts.some(({ state }) => ['succeeded', 'held', 'running'].includes(state))) continue;
    throw new FileError([
      objectionSentence(resultObjection),
      sentence`Nothing was sent, because these POSTs were made before without those columns. To send all rows anew, ${addOption('--again')}`,
    ]);
  }
}

/** Finds the run that wrote the states, by the records of outputs that runs store (run-record.ts). */
async function findOrigin(
  table: Table,
  own: OwnColumns,
  options: CallOptions,
  { client, name, signal }: ResultSearch & { readonly client: SluiceClient },
): Promise<Partial<RecordedOrigin> & { readonly hasRecords?: boolean }> {
  if (!own.hasStates) return { origin: 'same' };
  const records = await client.listRuns({ signal });
  const recorded = recordedOrigin(records, { columns: table.columns, own, name }, options);
  const items = new RowItems(options);
  // Only the header points to another run. If the rows have these POSTs too, a run without a record may be the author.
  const isDoubtful = recorded.origin === 'other' && !recorded.isNamed && !recorded.hasRun && items.method === 'POST';
  if (isDoubtful && (await firstReceipts(client, table, items, signal)).some(({ state }) => state !== 'unknown_key'))
    return { origin: 'unknown', dispute: 'operation' };
  return { ...recorded, hasRecords: records.length > 0 };
}

/** Asks the service for the receipt of the idempotency key of each of the first 500 rows. */
async function firstReceipts(client: SluiceClient, table: CallTable, items: RowItems, signal: AbortSignal | undefined) {
  for await (const group of inLookups(keysOf(table, items))) {
    const keys = group.map(({ key }) => key);
    return client.lookUpReceipts(keys, { signal });
  }
  return [];
}

/**
 * Earlier releases put `state`, `status` and `message` into the body like any other column, which gave a row another
 * key. Returns the numbers of the rows that the service knows only by that key. They keep their old body, so that they
 * are not sent twice.
 */
async function sentWithOwnColumns(
  client: SluiceClient,
  table: CallTable,
  items: RowItems,
  signal: AbortSignal | undefined,
): Promise<Set<number> | undefined> {
  if (!items.sendsWholeRow) return undefined;
  const numbers = new Set<number>();
  const known = async (group: ReadonlyArray<{ readonly key: string; readonly number: number }>) => {
    const keys = group.map(({ key }) => key);
    const receipts = await client.lookUpReceipts(keys, { signal });
    return group.filter((_, at) => receipts[at]!.state !== 'unknown_key').map(({ number }) => number);
  };
  for await (const group of inLookups(keysOf({ ...table, unsent: undefined }, items))) {
    for (const number of await known(group)) numbers.add(number);
    if (numbers.size === 0) return undefined;
  }
  for await (const group of inLookups(keysOf(table, items)))
    for (const number of await known(group)) numbers.delete(number);
  return numbers.size === 0 ? undefined : numbers;
}

async function* keysOf(table: CallTable, items: RowItems) {
  for await (const row of tableRows(table, items.placeholders, items.inUrl).rows()) {
    try {
      yield { key: items.itemOf(row, new Map()).key, number: row.number };
    } catch (error) {
      if (!(error instanceof RowProblem)) throw error;
    }
  }
}

function originNotes({ origin, isUpdated, dispute }: ResultInput, first: string): Sentence[] {
  const columns = `The columns from ${first} on`;
  if (origin === 'same' || (dispute && isUpdated)) return [];
  if (origin === 'other') return [`${columns} are of another method or path. They stay, and new columns are added.`];
  const why = `${columns} are of a run whose calls are not known here`;
  if (!isUpdated) return [`${why}. They stay, and new columns are added.`];
  return [
    sentence`${why}. A row that they show as succeeded or held is not sent. If that run had another path, ${addOption('--again')}.`,
  ];
}

function columnObjection({ columns, headerRow }: Table, at: number, rows: number): Objection {
  const objection = {
    rows: [headerRow],
    count: 1,
    cause: sentence`column ${excerpt(columns[at]!)} is sent as yours, but an earlier ${option('--add')} may have written it`,
    remedy: sentence`Name it with ${option('--add')} again, or choose the columns with ${option('--body')}. If it is yours, move it before the state`,
  };
  return {
    ...objection,
    among: (isSent) => (Array.from({ length: rows }).some((_, index) => isSent(index)) ? [objection] : []),
  };
}
