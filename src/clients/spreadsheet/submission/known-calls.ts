/**
 * Before a run sends a file, this asks the service what earlier runs have sent, and finds the earlier call of each row.
 *
 * Yesterday the row `7,gold` made a `PUT /customers/7`. Today the service lists its calls under `/customers/`. If the
 * row is still `7,gold`, its idempotency key finds that call, and the call's `match` is `same`. The row `7,silver` has
 * another key, but its URL finds the call, and the `match` is `edited`. `decideRow` then decides what to send.
 */
import { patiently } from '../../library/patience.ts';
import { pathPattern } from '../calls/path-pattern.ts';
import { unlessRefused } from '../expected-errors.ts';
import type { StoredCall } from './call-list.ts';
import { hadNoEffect } from './decide-row.ts';
import { askDryRun, inBatches } from './dry-run.ts';
import { type KeyedItem, keyIn, withKey } from './item-keys.ts';
import { type Clues, emptyClues, type ListOptions, listByPath } from './listed-calls.ts';
import { callOfReceipt, findNewest, inLookups } from './receipts.ts';
import { type Options as RowCallOptions, RowCalls } from './row-calls.ts';
import { indexRows, type RowIndex } from './row-index.ts';
import { hasRows, type OwnKeys, type PlannedSubmission, type Submission } from './submission.ts';

export interface GatherOptions extends ListOptions, RowCallOptions {
  /** The template of the path, such as `/customers/{id}`. */
  readonly path?: string | undefined;
  /** `--updates`: the POSTs update records, so they are compared as PATCHes are. */
  readonly updates?: boolean | undefined;
  readonly columns?: 'same' | 'new' | undefined;
}

/** Equal rows make one call, which is kept under the first of them. `Clues` has the facts for the run's warnings. */
export interface KnownCalls extends Readonly<Clues> {
  readonly rows: RowIndex;
  readonly callOf: RowCalls['callOf'];
  /** By row: 2 if its latest key ends in `~again-2`, 0 if that key has no such suffix, and -1 if it was never used. */
  readonly lastRepeat: Int32Array;
  readonly history: ReadonlyMap<number, readonly StoredCall[]>;
  readonly hasCalls: boolean;
  readonly overwrites: RowCalls['overwrites'];
}

/** @param own the file's requests, one for each row, with their idempotency keys */
export async function gatherCalls(
  planned: PlannedSubmission,
  own: OwnKeys,
  options: GatherOptions,
): Promise<KnownCalls> {
  const { client, calls: file } = planned;
  const pattern = pathPattern((hasRows(file) && options.path) || '/');
  const { rows, writes } = await indexRows(file, own, pattern, options.updates);
  const found = new RowCalls(rows, file, writes === undefined, options);
  const clues = emptyClues(rows, file, writes, options.columns);
  if (client !== undefined && rows.count > 0) {
    const submission = { ...planned, client };
    // The rows of a table share a path. A file of ready-made requests has only its keys to ask for.
    if (hasRows(file)) {
      await listByPath(submission, pattern, options, found, clues);
      if (found.involveHeaders) await compareHeaders(submission, own, found);
    } else await askByKey(submission, own, found);
    await matchChangedTable(submission, own, found, clues);
  }
  const { callOf, lastRepeat, history, hasCalls, overwrites } = found;
  return { rows, callOf, lastRepeat, history, hasCalls, overwrites, ...clues };
}

async function compareHeaders(submission: Submission, own: OwnKeys, found: RowCalls): Promise<void> {
  for await (const group of inLookups(own.items())) await markOtherHeaders(submission, distinct(group, found), found);
}

/** Asks for the receipt of each key. */
async function askByKey(submission: Submission, own: OwnKeys, found: RowCalls): Promise<void> {
  for await (const group of inLookups(own.items())) {
    const items = distinct(group, found);
    const keys = items.map(({ key }) => key!);
    for (const [at, { repeat, receipt }] of (await findNewest(submission.client, keys, submission.signal)).entries()) {
      if (receipt !== undefined) found.addReceipt(items[at]!.index, callOfReceipt(receipt, repeat));
    }
    // In a file of `items`, the user chose the keys, so the service is left to reject other headers as a conflict.
    if (submission.calls.kind !== 'items') await markOtherHeaders(submission, items, found);
  }
}

/** Leaves out the rows without a key, and each row that equals an earlier one. */
function distinct(items: KeyedItem[], { rows }: RowCalls): KeyedItem[] {
  return items.filter(({ index, key }) => key !== null && rows.first[index] === index);
}

/**
 * A key does not cover the text of `--header`, and the service never shows headers. But it answers a known key with
 * another request as a `conflict`. So a dry run of the earlier call with the row's headers shows whether they differ.
 */
async function markOtherHeaders(
  { client, defaults, signal }: Submission,
  items: KeyedItem[],
  found: RowCalls,
): Promise<void> {
  const suspects = items.flatMap(({ index, text, fields: { method, headers }, key }) => {
    const call = found.get(index);
    const edited = call?.name && found.editedRequests.get(call.name.jobId);
    if (edited) {
      const start = JSON.stringify({ idempotency_key: call.name.key, method, path: edited.path, headers }).slice(0, -1);
      return [{ index, call, text: edited.body_json === null ? `${start}}` : `${start},"body":${edited.body_json}}` }];
    }
    const mayDiffer = call?.hasOwnKey && !call.isKeyForgotten && (call.hasHeaders || found.rows.hasHeaders);
    return mayDiffer ? [{ index, call, text: withKey(text, keyIn(call.repeat, key!)) }] : [];
  });
  for await (const group of inBatches(suspects.map(({ text }) => text))) {
    // The real submission will meet the same refusal, and reports it.
    const answer = await patiently(() => askDryRun(client, defaults, group, signal), { signal }).catch(unlessRefused);
    for (const [at, { index, call }] of suspects.splice(0, group.length).entries()) {
      const verdict = answer?.items[at]?.verdict;
      if (verdict === 'duplicate') continue;
      found.set(index, { ...call, [verdict === 'conflict' ? 'hasOtherHeaders' : 'hasUnknownHeaders']: true });
    }
  }
}

/**
 * A sent row looks new if a cell is respelled (`101.0` for `101`), if the table has gained or lost a column, or if
 * `--key-column` names another column. So this compares the rows with the calls whose key no row has.
 */
async function matchChangedTable({ calls: file }: Submission, own: OwnKeys, found: RowCalls, clues: Clues) {
  const isUnsent = (index: number) => {
    const call = found.callOf(found.rows.first[index]!);
    return call === undefined || hadNoEffect(call);
  };
  await clues.respelled.findRows(file, isUnsent);
  clues.strays.findRekeyed(found, (index) => clues.respelled.has(index));
  await clues.strays.findReshaped(own.items, found);
}
