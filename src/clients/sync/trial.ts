/**
 * The first create proves the list. With wrong paging or a wrong key, a list lacks records that the API has, and a new state would
 * create them all again. So one create goes alone, and the other writes wait until a reading shows its record.
 *
 * A list that is cut after its newest records shows that record too. So the number of records must have changed as well.
 */
import type { Clock } from '../../system/clock.ts';
import { counted } from '../../system/counted.ts';
import { quoted } from '../../system/errors.ts';
import { digestOf } from '../spreadsheet/calls/digest.ts';
import { LagPauses } from './lag-pauses.ts';
import { uncheckedOption } from './list/differences.ts';
import type { List } from './list/list.ts';
import { keyPlaceOf } from './list/listed-record.ts';
import { isAwaited, type Match } from './list/match-keys.ts';
import { wasRefused } from './list/take-facts.ts';
import type { SyncOptions } from './options.ts';
import { idOf, isUnfinished, lastIdOf } from './record.ts';
import type { Run } from './run.ts';
import type { BatchWatch } from './watch-batches.ts';

/**
 * The keys of the trial that the first reading shows with another id, although their created records still exist. To adopt such an
 * older twin would end the trial that it disproves.
 */
export async function findDoubled({ state, parts: { ledger, requests, reads } }: Run, list: List): Promise<string[]> {
  const doubled: string[] = [];
  for (const key of state.trial?.keys ?? []) {
    const id = idOf(ledger.records.get(key));
    const path = id !== undefined && list.matches.byKey.get(key)?.is === 'new' && requests.readPathOf(key, id);
    const [read] = path ? await reads.get([path]) : [];
    // After a wrong `--id`, the path can lead to any other record.
    if (read?.is === 'found' && read.line.text.includes(JSON.stringify(key).slice(1, -1))) doubled.push(key);
  }
  return doubled;
}

/** Opens a new state's trial, or ends an earlier one. It comes after the first reading, and changes the state in memory. */
export function reviewTrial(run: Run, list: List): void {
  const { state, storedTarget, options, rounds } = run;
  const creates = rounds.keysToCreate().length;
  const fresh = { keys: [], records: list.size, paging: pagingDigest(options) };
  if (storedTarget === undefined) state.trial = creates > 1 ? fresh : undefined;
  else if (options.yes) state.trial = undefined;
  else if (state.trial !== undefined) {
    // With other paging, a list that is still cut has another number of records too.
    const isComparable = state.trial.paging === fresh.paging;
    endIfProven(run, list);
    if (!isComparable && creates > 1) state.trial ??= fresh;
  }
}

/** The query of `--list` may have a secret, so the state keeps only this. */
function pagingDigest({ list, next }: SyncOptions): string {
  return digestOf(JSON.stringify([list, next])).slice(0, 12);
}

/** Comes before these keys get their ids from `--adopt`. Unless its create has succeeded, such a record may be older than the trial. */
export function dropFromTrial({ state, parts: { ledger, jobs } }: Run, adopted: ReadonlyMap<string, string>): void {
  if (state.trial === undefined) return;
  const mayBeOlder = (key: string): boolean => isAwaited(ledger.records.get(key)) && jobs.of(key)?.is !== 'succeeded';
  state.trial = { ...state.trial, keys: state.trial.keys.filter((key) => !(adopted.has(key) && mayBeOlder(key))) };
}

/** A reading after calls, which can end the trial. false: it has failed. */
export async function readAgain(run: Run, list: List): Promise<boolean> {
  const reading = await list.readLater(run.rounds.marks);
  if (reading === undefined) return false;
  run.rounds.takeReading(reading);
  endIfProven(run, list);
  return true;
}

function endIfProven({ state }: Run, list: List): void {
  const isShown = (key: string): boolean =>
    list.matches.byKey.get(key)?.is === 'known' && list.size !== state.trial!.records;
  if (state.trial?.keys.some((key) => isShown(key) || list.adopted.has(key))) state.trial = undefined;
}

/**
 * For a state with an open trial. Sends creates until one has succeeded, twice as many each time. Returns why nothing else may be
 * written. undefined: the trial has passed, or cannot decide in this run.
 */
export async function playTrial(run: Run, list: List, watch: BatchWatch, clock: Clock): Promise<string[] | undefined> {
  const { state, rounds, parts, deadline } = run;
  const tried = new Set<string>();
  // The first reading has lacked such a record of an earlier run.
  let lacked = findCreated(run);
  let keys = state.trial!.keys;
  while (lacked === undefined) {
    await rounds.awaitFirstResults(keys, watch, deadline).finally(run.view.end);
    const blocked = state.trial!.keys.find((key) => parts.jobs.of(key)?.is === 'blocked');
    if (blocked !== undefined)
      return [
        `The create of ${quoted(blocked)} tests the list, so nothing else was sent. Once it can go on, run again without --new.`,
      ];
    const created = findCreated(run);
    if (created !== undefined || keys.some((key) => tried.has(key) && mayBeListed(key, run))) {
      if (deadline.hasPassed() || !(await readAgain(run, list)) || state.trial === undefined) return undefined;
    }
    lacked = created;
    if (lacked !== undefined) break;
    keys = rounds
      .keysToCreate()
      .filter((key) => !tried.has(key))
      .slice(0, tried.size + 1);
    if (keys.length === 0 || (tried.size > 0 && deadline.hasPassed())) return undefined;
    for (const key of keys) tried.add(key);
    const allKeys = [...new Set([...state.trial!.keys, ...keys])];
    state.trial = { keys: allKeys, records: list.size, paging: pagingDigest(run.options) };
    await rounds.create(keys);
  }
  const pauses = new LagPauses(run, clock);
  while (!deadline.hasPassed() && (await pauses.wait()) && (await readAgain(run, list)))
    if (state.trial === undefined) return undefined;
  return describeFailure(lacked, run, list);
}

/** A key of the trial whose create has succeeded, unless its record is gone. Once its row has left, no one may expect it in the list. */
function findCreated({ state, parts: { source, ledger, jobs }, rounds }: Run): string | undefined {
  const toCreate = new Set(rounds.keysToCreate());
  return state.trial!.keys.find((key) => {
    if (!source.rows.has(key)) return false;
    const is = ledger.records.get(key)?.is;
    if (is === 'creating') return jobs.of(key)!.is === 'succeeded';
    return is !== undefined && is !== 'forgotten' && !toCreate.has(key);
  });
}

/** A create that is held or in doubt may have taken effect, and the list then gives its id. */
function mayBeListed(key: string, { parts }: Run): boolean {
  const job = parts.jobs.of(key);
  return job !== undefined && !isUnfinished(job) && !wasRefused(key, parts);
}

function describeFailure(key: string, { parts, options }: Run, list: List): string[] {
  const id = lastIdOf(parts.ledger.records.get(key));
  const otherKey = list.records.find((record) => id !== undefined && record.id === id && record.key !== key)?.key;
  const shows =
    otherKey === undefined
      ? describeMatch(list.matches.byKey.get(key), list)
      : `shows it with the key ${quoted(otherKey)}`;
  const rewriting = `If --list-key is right, the API rewrites keys, so the list cannot show which rows exist. Then give the ids of all existing rows with --adopt, and add ${uncheckedOption(keyPlaceOf(options))}.`;
  return [
    `The sync has created ${quoted(key)}${id === undefined ? '' : ` with the id ${quoted(id)}`} to test the list. The list ${shows}. So it may lack other records too, and nothing else was sent.`,
    'The likely causes are wrong paging, such as {page} instead of {page-1}, a limit on the size of a page, a filter in --list, or a wrong --list-key or --id. Correct the options. If the record now exists twice, delete the new one. Then run again without --new.',
    ...(otherKey === undefined ? [] : [rewriting]),
    'Only if the list lags or hides drafts, run again with --yes instead of --new.',
  ];
}

function describeMatch(match: Match | undefined, list: List): string {
  switch (match?.is) {
    case 'known':
      return `shows it, but has ${counted(list.size, 'record')} as before`;
    case 'new':
      return `has its key with the id ${quoted(match.record.id ?? '')}`;
    case 'twice':
      return 'has its key for another record';
    default:
      return 'does not show that record';
  }
}
