/**
 * Lets a later run recognise the output of an earlier one. A run of `POST /customers` writes `done.csv`, whose rows
 * show `succeeded`. If the user runs `done.csv` with `POST /customers`, these rows must not be sent again. With
 * `POST /invoices`, they must be sent. The table itself does not say which call has succeeded.
 *
 * So each run stores a record in the service, with digests of its destination, its method and path, and the name and
 * the columns of its output. This file makes that record, and finds the records that fit an input. Only the columns can
 * prove that the states are about another call. Users rename files, so a name only chooses among the records that fit.
 */

import { maxRecordedColumns } from '../../../system/file-limit.ts';
import type { RunRecord } from '../../library/index.ts';
import { type CallOptions, type Calls, destinationOf } from '../calls/calls.ts';
import { digestOf } from '../calls/digest.ts';
import { pathPattern } from '../calls/path-pattern.ts';
import { columnKey } from '../table/table.ts';
import { writtenNames } from '../table/write-table.ts';
import { columnNames, usualColumns } from './added-cells.ts';
import { type OwnColumns, type ResultInput, updatedColumns } from './own-columns.ts';

export interface RecordedOrigin extends Pick<ResultInput, 'origin' | 'dispute'> {
  /** Whether the newest run that wrote a file of this name also fits its header. */
  readonly isNamed: boolean;
  /** Whether any record has this destination, method and path. */
  readonly hasRun: boolean;
  /** Who filled a column after the states. undefined: no record fits. */
  readonly fillerOf: ((column: string) => 'add' | 'user') | undefined;
  /** A column of `--add` is missing, so a column that seems to be the user's may be that one under another name. */
  readonly lacksAdded: boolean;
}

/**
 * The record of a run that writes the file `name`. `destination` stands for the upstream and account, `operation` for
 * the method and path, and `state` for the name of the state column. undefined: the output is no table.
 */
export function recordOf(
  { table, options, result }: Pick<Calls, 'table' | 'options' | 'result'>,
  name: string,
): RunRecord | undefined {
  if (table === undefined || options === undefined) return undefined;
  if (result?.isUpdated && result.origin !== 'same') {
    // The output keeps states that an unknown run wrote, so this run must not claim them. It stores a record that fits
    // no header, only so that older records with this file name stop counting as the newest.
    const none = shortDigest('');
    return { destination: none, operation: none, name: shortDigest(name), header: [], state: none, added: [] };
  }
  const written = writtenNames(table.columns, columnNames(options.add ?? []), updatedColumns(result));
  return {
    ...targetOf(options),
    name: shortDigest(name),
    header: columnDigests([...table.columns, ...written]),
    state: columnDigest(written[0]!),
    added: columnDigests([...written.slice(usualColumns.length), ...(result?.addedEarlier ?? [])]),
  };
}

/**
 * Decides whether the states in a table are from this method and path (`same`), from another, or of unknown origin.
 * `own` says where the table has the columns that Sluice writes: `state`, `status`, `message`, and the values that
 * `--add` copies from each answer.
 * @param records the newest first
 */
export function recordedOrigin(
  records: readonly RunRecord[],
  {
    columns,
    own,
    name = '',
  }: { readonly columns: readonly string[]; readonly own: OwnColumns; readonly name: string | undefined },
  options: CallOptions,
): RecordedOrigin {
  const { destination, operation } = targetOf(options);
  const [header, state, file] = [columnDigests(columns), columnDigest(columns[own.start]!), shortDigest(name)];
  const isPost = (options.method ?? 'POST') === 'POST';
  // For a POST, the upstream and account must match too.
  const isSameCall = (run: RunRecord) => run.operation === operation && (run.destination === destination || !isPost);
  // How many columns the table has lost or gained since a run wrote its output.
  const lost = (run: RunRecord) => run.header.filter((column) => !header.includes(column)).length;
  const gained = (run: RunRecord) => header.length - run.header.length + lost(run);

  // Find the records whose header fits. The user may have added or removed columns, or renamed one. An exact header is
  // preferred to a similar one.
  const similar = records.filter((run) => {
    const common = run.header.length - lost(run) - usualColumns.length;
    return run.state === state && common > 0 && Math.min(lost(run), gained(run)) <= 1;
  });
  const newest = records.find((run) => run.name === file);
  const named = similar.find((run) => run === newest);
  const exact = similar.filter((run) => lost(run) + gained(run) === 0);
  const fitting = exact.length > 0 ? [...exact, ...(named ? [named] : [])] : similar;
  // Choose the runs that may have written the table (`authors`). If the newest run with this file name fits, it is that
  // run. Otherwise, they are the runs with exactly this header. A merely similar header can be chance, so it counts
  // only if one of its runs made the same call, or had `--add` columns that the table still has.
  const addedNow = own.added.flatMap((at) => (at === undefined ? [] : columnDigest(columns[at]!)));
  const hasItsAddedColumns = (run: RunRecord) =>
    lost(run) === 0 && run.added.length > 0 && addedNow.every((column) => run.added.includes(column));
  const authors = named
    ? [named]
    : exact.length > 0 || fitting.some((run) => isSameCall(run) || hasItsAddedColumns(run))
      ? fitting
      : [];

  // The origin is known only if the authors agree. A wrong guess could repeat a POST. So for a POST, `dispute` reports
  // if any fitting run disagrees, and in what.
  const all = (runs: readonly RunRecord[], test: (run: RunRecord) => boolean) => runs.length > 0 && runs.every(test);
  const isOther = (run: RunRecord) => run.operation !== operation;
  const origin = all(authors, isSameCall) ? 'same' : all(authors, isOther) ? 'other' : 'unknown';
  const agree = fitting.every(origin === 'other' ? isOther : isSameCall);
  const added = authors.flatMap((run) => run.added);
  return {
    origin,
    dispute: agree || !isPost ? undefined : fitting.some(isOther) ? 'operation' : 'destination',
    isNamed: named !== undefined,
    hasRun: records.some(isSameCall),
    lacksAdded: added.some((column) => !header.includes(column)),
    fillerOf: authors.length === 0 ? undefined : (column) => (added.includes(columnDigest(column)) ? 'add' : 'user'),
  };
}

/** The destination, method and path of the last run with an output of this name. undefined: none has written this header. */
export function lastTarget(
  records: readonly RunRecord[],
  { columns, name }: { readonly columns: readonly string[]; readonly name: string },
  options: CallOptions,
): 'same' | 'other' | undefined {
  const file = shortDigest(name);
  const run = records.find((each) => each.name === file);
  if (run?.header.join() !== columnDigests(columns).join()) return undefined;
  const { destination, operation } = targetOf(options);
  return run.destination === destination && run.operation === operation ? 'same' : 'other';
}

/**
 * Whether a run of this POST had all these columns in its input, also those that it did not send. A path that a template
 * has filled fits no record, so any run counts for it.
 */
export function hasSentColumns(records: readonly RunRecord[], path: string, columns: readonly string[]): boolean {
  const [operation, digests] = [shortDigest(`POST ${path}`), columnDigests(columns)];
  const ofPath = records.filter((run) => run.operation === operation);
  return (ofPath.length > 0 ? ofPath : records).some(({ header, state }) =>
    digests.every((column) => header.slice(0, header.indexOf(state)).includes(column)),
  );
}

/** The names in placeholders do not count, because a column can be renamed. */
function targetOf(options: CallOptions): Pick<RunRecord, 'destination' | 'operation'> {
  const path = pathPattern(options.path ?? options.defaultPath!).literals.join('{}');
  return {
    destination: shortDigest(destinationOf(options)),
    operation: shortDigest(`${options.method ?? 'POST'} ${path}`),
  };
}

function columnDigests(columns: readonly string[]): string[] {
  return [...new Set(columns)].slice(-maxRecordedColumns).map(columnDigest);
}

function columnDigest(column: string): string {
  return shortDigest(columnKey(column));
}

function shortDigest(text: string): string {
  return digestOf(text).slice(0, 12);
}
