/** Completes the calls of a result that is used as input, with what the service knows about the runs that wrote it. */

import { type SluiceClient, SluiceError } from '../../client/index.ts';
import type { CallTable } from '../calls/call-table.ts';
import type { Calls } from '../calls/calls.ts';
import { planCallTable, resultInput } from '../calls/plan-table.ts';
import { RowProblem } from '../calls/problems.ts';
import { RowItems } from '../calls/row-items.ts';
import { tableRows } from '../calls/row-sources.ts';
import { type Doubt, doubtSentence } from '../doubts/doubt.ts';
import { excerpt, FileError } from '../file-error.ts';
import { addOption, option, type Sentence, sentence } from '../sentence.ts';
import { inLookups } from '../submission/receipts.ts';
import { columnKey, type Table } from '../table/table.ts';
import { firstOf, type JobSearch, matchedJobs } from './matched-jobs.ts';
import { type OwnColumns, possibleOwnColumns, type ResultInput } from './own-columns.ts';
import { fillerOf, type Operation, type Origin, originOf } from './result-origin.ts';

export interface ResultSearch {
  /** undefined: no calls are known. */
  readonly client: SluiceClient | undefined;
  readonly upstream: string | undefined;
  /** The name of the file, as its batch gets it. */
  readonly name?: string | undefined;
  readonly again?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

const unknown: Origin = { origin: 'unknown', jobs: [] };
const [lookedUpRows, jobsOfKeys] = [500, 5];

export async function settleResult(calls: Calls, search: ResultSearch): Promise<Calls> {
  const { table, options, result: own } = calls;
  await refuseChangedResult(calls, search).catch(unlessForbidden);
  if (table === undefined || options === undefined || own === undefined) return calls;
  const { client, signal, again } = search;
  const maker = new RowItems(options);
  const { method } = maker;
  const path = options.path ?? options.defaultPath!;
  const nameOf = (at: number) => table.columns[at]!;
  const isIn = (placeholders: RowItems['placeholders'], at: number) =>
    placeholders.some(({ column }) => columnKey(column) === columnKey(nameOf(at)));
  const operation = { method, path, upstream: search.upstream, partitionKey: options.partitionKey };
  const read = async (client: SluiceClient) => {
    const jobIds = await knownJobs(client, table, maker, signal);
    const found = await findOrigin(table, own, operation, { client, signal, jobIds }, search.name);
    return { ...found, sentWhole: again ? undefined : await sentWithOwnColumns(client, table, maker, signal) };
  };
  const found = await (client && read(client))?.catch(unlessForbidden);
  const { origin: seen, jobs } = found ?? unknown;
  // A URL cannot have been made from its own answer.
  const usesAnswer = own.hasStates && own.unnamed.some((at) => isIn(maker.inUrl, at));
  const origin = seen === 'unknown' && usesAnswer ? 'other' : seen === 'unknown' ? own.origin : seen;

  const unnamed = maker.sendsWholeRow ? own.unnamed.filter((at) => !isIn(maker.placeholders, at)) : [];
  const fillers = unnamed.map((at) => fillerOf(at, nameOf(at), jobs));
  const leftOut = unnamed.filter((_, at) => origin === 'same' && fillers[at] === 'add').map(nameOf);
  const doubtful = unnamed.filter((at, index) => fillers[index] !== 'user' && !leftOut.includes(nameOf(at)));
  let settled = calls;
  if (leftOut.length > 0 || found?.sentWhole !== undefined) {
    const unsent = new Set([...(table.unsent ?? []), ...leftOut]);
    settled = await planCallTable({ ...table, unsent, sentWhole: found?.sentWhole }, options, own, signal);
  }
  const result = resultInput(own, method, origin, again);
  const notes = [
    ...originNotes(result, excerpt(nameOf(own.start))),
    ...leftOut.map(
      (name) =>
        sentence`The column ${excerpt(name)} came from an earlier ${option('--add')}. It is not sent, and stays as it is.`,
    ),
  ];
  const { shownState, ...rest } = settled;
  return {
    ...rest,
    ...(result.isUpdated && shownState && { shownState }),
    result: { ...result, notes },
    doubts: [...calls.doubts, ...(own.hasStates ? doubtful.map((at) => columnDoubt(table, at)) : [])],
  };
}

/** A key that may only submit shows nothing. */
function unlessForbidden(error: unknown): undefined {
  if (!(error instanceof SluiceError && error.status === 403)) throw error;
}

/** Throws a FileError if columns that count as the user's would give new keys to POSTs that may have taken effect. */
async function refuseChangedResult({ table, options, resultDoubt }: Calls, { client, again, signal }: ResultSearch) {
  if (!(table && options && resultDoubt && client) || again) return;
  const maker = new RowItems(options);
  if (maker.method !== 'POST' || !maker.sendsWholeRow) return;
  for (const names of possibleOwnColumns(table.columns, options.add ?? [])) {
    const unsent = new Set([...(table.unsent ?? []), ...names]);
    const keys = (await firstOf(keysOf({ ...table, unsent }, maker), lookedUpRows)).map(({ key }) => key);
    const receipts = keys.length === 0 ? [] : await client.lookUpReceipts(keys, { signal });
    if (!receipts.some(({ state }) => ['succeeded', 'held', 'running'].includes(state))) continue;
    throw new FileError([
      doubtSentence(resultDoubt),
      sentence`Nothing was sent, because these POSTs were made before without those columns. To send all rows anew, ${addOption('--again')}`,
    ]);
  }
}

async function findOrigin(
  table: Table,
  own: OwnColumns,
  operation: Operation,
  search: JobSearch,
  name: string | undefined,
): Promise<Origin> {
  if (!own.hasStates) return { origin: 'same', jobs: [] };
  const { client, signal } = search;
  return originOf(await matchedJobs(table, own, search), own, operation, async ({ job }) => {
    return (await client.getBatch(job.batch_id, { signal })).name === (name ?? null);
  });
}

/** The jobs of some rows that have not changed. */
async function knownJobs(client: SluiceClient, table: CallTable, maker: RowItems, signal: AbortSignal | undefined) {
  const keys = (await firstOf(keysOf(table, maker), lookedUpRows)).map(({ key }) => key);
  const receipts = keys.length === 0 ? [] : await client.lookUpReceipts(keys, { signal });
  return receipts.flatMap((each) => (each.state === 'unknown_key' ? [] : each.job_id)).slice(0, jobsOfKeys);
}

/** Earlier releases sent Sluice's columns like any others. Returns the numbers of the rows that are known only in that form. */
async function sentWithOwnColumns(
  client: SluiceClient,
  table: CallTable,
  maker: RowItems,
  signal: AbortSignal | undefined,
): Promise<Set<number> | undefined> {
  if (!maker.sendsWholeRow) return undefined;
  const numbers = new Set<number>();
  const known = async (group: ReadonlyArray<{ readonly key: string; readonly number: number }>) => {
    const keys = group.map(({ key }) => key);
    const receipts = await client.lookUpReceipts(keys, { signal });
    return group.filter((_, at) => receipts[at]!.state !== 'unknown_key').map(({ number }) => number);
  };
  for await (const group of inLookups(keysOf({ ...table, unsent: undefined }, maker))) {
    for (const number of await known(group)) numbers.add(number);
    if (numbers.size === 0) return undefined;
  }
  for await (const group of inLookups(keysOf(table, maker)))
    for (const number of await known(group)) numbers.delete(number);
  return numbers.size === 0 ? undefined : numbers;
}

async function* keysOf(table: CallTable, maker: RowItems) {
  for await (const row of tableRows(table, maker.placeholders, maker.inUrl).rows()) {
    try {
      yield { key: maker.itemOf(row, new Map()).key, number: row.number };
    } catch (error) {
      if (!(error instanceof RowProblem)) throw error;
    }
  }
}

function originNotes({ origin, isUpdated }: ResultInput, first: string): Sentence[] {
  const columns = `The columns from ${first} on`;
  if (origin === 'same') return [];
  if (origin === 'other') return [`${columns} are of another method or path. They stay, and new columns are added.`];
  const why = `${columns} are of a run whose calls are not known here`;
  if (!isUpdated) return [`${why}. They stay, and new columns are added.`];
  return [
    sentence`${why}. A row that they show as succeeded or held is not sent. If that run had another path, ${addOption('--again')}.`,
  ];
}

function columnDoubt({ columns, headerRow }: Table, at: number): Doubt {
  return {
    rows: [headerRow],
    count: 1,
    cause: sentence`column ${excerpt(columns[at]!)} is sent as yours, but an earlier ${option('--add')} may have written it`,
    remedy: sentence`Name it with ${option('--add')} again, or choose the columns with ${option('--body')}. If it is yours, move it before the state`,
  };
}
