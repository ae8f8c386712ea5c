/**
 * Sets up one run of `sluice sync`. It reads the user's file, the state file with the ids from earlier runs, and the
 * jobs whose results these runs have not stored, such as a create that ended after Ctrl-C. It returns the objects with
 * which `sync-file.ts` plans and sends the calls. It sends nothing to the API and writes no file.
 */
import { sayOnce } from '../commands/follow-batch.ts';
import type { ProgressView } from '../commands/progress-view.ts';
import { UsageError } from '../commands/run-client-command.ts';
import type { SluiceClient } from '../library/index.ts';
import type { CallTable } from '../spreadsheet/calls/call-table.ts';
import type { Calls } from '../spreadsheet/calls/calls.ts';
import { Deadline } from './deadline.ts';
import { isTooMany, refuseTrialWithoutList, refuseUnfitLane, refuseWrongStart, stopAtObjections } from './guards.ts';
import { Journal, type Service } from './journal.ts';
import { Ledger } from './ledger.ts';
import { List } from './list/list.ts';
import { type Paging, parsePaging } from './list/paging.ts';
import { OpenJobs } from './open-jobs.ts';
import type { SyncOptions } from './options.ts';
import type { Parts } from './parts.ts';
import { Reads } from './reads.ts';
import { Requests } from './requests.ts';
import { Rounds } from './rounds.ts';
import { Sightings } from './sightings.ts';
import { type IsSettled, indexWithoutCase, objectionsOfFile, openSource, RowReader } from './source.ts';
import { newState, readState, type State } from './state-file.ts';
import { Tally } from './tally.ts';
import { readTarget, refuseOtherTarget, type Target } from './target.ts';
import { readTemplates, type Templates } from './templates.ts';

export interface Run {
  readonly options: SyncOptions;
  readonly service: Service;
  readonly view: ProgressView;
  readonly state: State;
  /** The upstream, account and path for which the state file was written. undefined: there was no state file. */
  readonly storedTarget: Target | undefined;
  /** There was no state file, or the first run has not yet seen its test record appear in `--list` (`trial.ts`). */
  readonly isFirstRun: boolean;
  /** Signs of a damaged file, which are shown only after `--list` has fetched the API's records. */
  readonly deferredObjections: readonly string[];
  /** The end of `--max-wait`. */
  readonly deadline: Deadline;
  readonly parts: Parts;
  /** The main loop, which submits the calls and stores their results. */
  readonly rounds: Rounds;
  /** Fetches the API's records. undefined: the run has no `--list`. */
  readonly list: List | undefined;
}

/** Throws a UsageError or a FileError. */
export async function openRun(
  file: string,
  options: SyncOptions,
  client: SluiceClient,
  view: ProgressView,
  signal: AbortSignal,
): Promise<Run> {
  const service: Service = { client, signal, onOutage: sayOnce(view) };
  // 1. Read the options, the state file and the user's file.
  const templates = await readTemplates(options);
  const paging = pagingOf(options);
  const requests = new Requests(options, templates);
  const stored = await readState(options.state);
  const knownKeys = stored?.records;
  let reader!: RowReader;
  const watch = (unit: Calls['unit'], table?: CallTable) => {
    reader = new RowReader({ unit, ...(table && { table }) }, unchangedRows(knownKeys, options, templates), requests);
    return reader.look;
  };
  const input = await openSource(file, { ...options, knownKeys, watch }, templates, view.say, signal);
  const isFirstRun = stored === undefined || stored.trial !== undefined;
  // An objection says that the file looks wrong, and stops the run unless it has `--yes`. A first run with `--list`
  // shows these together with the objections to the list, so that the user sees all of them before adding `--yes`.
  const fileObjections = objectionsOfFile(input, options);
  const deferredObjections = isFirstRun && paging !== undefined ? fileObjections : [];
  // 2. Stop if the file looks damaged, or the state file does not fit this run (guards.ts).
  refuseTrialWithoutList(stored, options);
  if (deferredObjections.length === 0) stopAtObjections(fileObjections, stored, options, view.say);
  refuseWrongStart(stored !== undefined, options);
  const target = await readTarget(client, options, signal);
  if (stored !== undefined && !options.moved) refuseOtherTarget(options.state, stored.target, target);
  await refuseUnfitLane(service, options);
  const state = stored === undefined ? newState(target) : { ...stored, target };

  // 3. Catch up with earlier runs. `ledger` has the state file's records. `journal` adds the calls that were submitted
  // but not saved, as after a crash. `jobs` reads the job of each call whose success is not stored.
  const ledger = new Ledger(state.records);
  const journal = new Journal(service, options, state, ledger, stored !== undefined);
  if (stored !== undefined) await journal.catchUp(stored.target);
  const jobs = new OpenJobs(service, ledger, requests, options.goneStatus);
  await jobs.read();
  if (stored !== undefined && state.batch > stored.batch) {
    // These batches have changed records, which the first reading may have taken for unchanged.
    const look = watch(input.unit, input.table);
    for await (const [number, item] of input.numberedItems!()) {
      signal.throwIfAborted();
      look(number, item);
    }
  }
  // 4. Build the objects that the run shares (parts.ts).
  const source = reader.finish();
  const known = ledger.countKnown();
  const deadline = new Deadline(options.maxWait);
  const reads = new Reads(service, options, target, templates, deadline);
  const parts: Parts = {
    source,
    ledger,
    jobs,
    journal,
    requests,
    reads,
    sightings: new Sightings(ledger, requests, reads),
    tally: new Tally(),
    isTooMany: (count) => isTooMany(count, known, options),
  };
  const list = paging && new List({ paging, options, view, source, ledger, requests, reads }, parts);
  const rounds = new Rounds(parts, { deletes: options.delete === true, upserts: options.path === undefined });
  // Take the results of the jobs that have already ended into the ledger.
  rounds.settle();
  return {
    options,
    service,
    view,
    state,
    storedTarget: stored?.target,
    isFirstRun,
    deferredObjections,
    deadline,
    parts,
    rounds,
    list,
  };
}

function pagingOf({ list, next, listItems, listKey, unchecked }: SyncOptions): Paging | undefined {
  if (list !== undefined) return parsePaging(list, next);
  if ((next ?? listItems ?? listKey ?? unchecked) === undefined) return undefined;
  throw new UsageError('--next, --list-items, --list-key and --unchecked need --list');
}

/** Says which rows surely need no call in this run. */
function unchangedRows(
  records: State['records'] | undefined,
  { adopt, resend, list }: SyncOptions,
  { deletesByKey }: Templates,
): IsSettled {
  if (records === undefined || adopt !== undefined || list !== undefined || resend) return () => false;
  // The delete of a key can hit the record of another that differs only in letter case.
  const keysLike = indexWithoutCase(() => (deletesByKey ? records.keys() : []));
  return (key, hash) => {
    const record = records.get(key);
    return record?.is === 'confirmed' && record.hash === hash && keysLike(key).length <= 1;
  };
}
