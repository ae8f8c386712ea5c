/**
 * One run of `sluice sync`, which makes an API's records equal to the rows of a file, from start to end:
 * - Read the file, the state file with the ids from earlier runs, and the jobs that these runs have left.
 * - With `--list`, fetch all records from the API.
 * - Stop if a safety check fails, for example because `--delete` would remove most records.
 * - Submit the creates, updates and deletes, and wait for them.
 * - With `--list`, fetch the records again, to check that the changes have arrived.
 *
 * `syncFile` is the entry, and its steps follow in their order: `passGuards`, `takeFacts` and `send`.
 */

import { type Clock, systemClock } from '../../system/clock.ts';
import { counted } from '../../system/counted.ts';
import { batchArguments } from '../commands/batch-arguments.ts';
import type { ProgressView } from '../commands/progress-view.ts';
import { CommandError, exitCodes, failureOf, UsageError } from '../commands/run-client-command.ts';
import type { SluiceClient } from '../library/index.ts';
import { type Adoption, adopt, closeAdoptedJobs, describeAdoption, findReconfirmed, readAdoption } from './adopt.ts';
import { refuseManyDeletes, refuseOtherKeys, refuseRespelledKeys, stopAtObjections } from './guards.ts';
import { LagPauses } from './lag-pauses.ts';
import type { List } from './list/list.ts';
import { redactedObjections } from './list/redacted-objection.ts';
import { findValueObjections } from './list/value-objections.ts';
import type { SyncOptions } from './options.ts';
import { filterOfState, readOtherStates, refuseRecreation } from './other-states.ts';
import { planOf, type Report, resultOf } from './report.ts';
import { openRun, type Run } from './run.ts';
import { findDoubled, findSentIds, playTrial, readAgain, reviewTrial, type TrialStop } from './trial.ts';
import { BatchWatch } from './watch-batches.ts';

/** @param clock for the pauses that let a list catch up */
export async function syncFile(
  file: string,
  options: SyncOptions,
  client: SluiceClient,
  view: ProgressView,
  signal: AbortSignal,
  clock: Clock = systemClock,
): Promise<Report> {
  const run = await openRun(file, options, client, view, signal);
  // `reads` makes the GETs, which are jobs too. `cleanUp` cancels and dismisses those jobs.
  const { reads, jobs } = run.parts;
  let trialStop: TrialStop | undefined;
  try {
    await takeFacts(run, await passGuards(run));
    const plan = planOf(run);
    // Before any update or delete, check that the stored ids name the right records.
    if (plan.changesById) await run.rounds.checkIds();
    if (options.dryRun) {
      if (reads.hasRead) await reads.cleanUp();
      return plan;
    }
    for (const line of plan.notes) view.say(line);
    trialStop = await send(run, clock);
  } catch (error) {
    if (reads.hasRead && (error instanceof UsageError || error instanceof CommandError)) await reads.cleanUp();
    throw error;
  }
  await reads.cleanUp();
  await jobs.readMessagesOfFailing();
  return resultOf(run, trialStop);
}

/**
 * Runs the safety checks, which throw to stop the run. It changes nothing. For the checks, it fetches the API's list,
 * and reads the table of `--adopt`, in which the user gives the ids of existing records. It returns that table.
 */
async function passGuards(run: Run): Promise<Adoption | undefined> {
  const { options, service, view, state, storedTarget, parts, list } = run;
  // `storedTarget` is the address and key column in the state file, and undefined without such a file.
  const isNew = storedTarget === undefined;
  if (!isNew && storedTarget.keyColumn !== state.target.keyColumn) refuseOtherKeys(parts, options);
  // The keys for which an earlier sync, with another state file, has already created records.
  const createdByOthers = isNew ? await readOtherStates(service, state.target, parts.source, options.goneStatus) : [];
  const isStartAllowed = options.new === true || options.adopt !== undefined;
  // The argument says whether this run may create the first records. `state.batch` is 0 until a batch is submitted.
  await list?.readFirst((state.batch === 0 || run.isFirstRun) && (!isNew || isStartAllowed));
  if (list !== undefined && isNew && !isStartAllowed) throw list.missingStateError();

  // What the list shows for a key: `new` is a record whose id the state lacks (list/match-keys.ts has all values).
  const listed = (key: string): string | undefined => list?.matches.byKey.get(key)?.is;
  const listContradictsId = (key: string): boolean => ['unlisted', 'other_key', 'id_taken'].includes(listed(key) ?? '');
  const adoption =
    options.adopt === undefined
      ? undefined
      : await readAdoption(options.adopt, options, state, parts, listContradictsId, service.signal);
  stopAtObjections(findObjections(run, adoption), state, options, view.say);
  // A row that seems new may be a known key in another spelling, and would create a second record. Besides the state's
  // keys, the check compares it with `otherKeys`: those that `--adopt` names, and the listed ones that match no row.
  const otherKeys = new Map<string, string | undefined>(adoption?.keys.map((key) => [key, undefined]));
  for (const { key, id } of list?.matches.strangers ?? []) otherKeys.set(key!, id);
  const hasRecord = (key: string): boolean => listed(key) === 'new' || Boolean(adoption?.ids.get(key));
  if (options.spelling === undefined) refuseRespelledKeys(parts, otherKeys, hasRecord, options);
  if (options.delete) refuseManyDeletes(parts);
  if (options.path !== undefined && !options.recreate)
    refuseRecreation(
      createdByOthers.filter((key) => !adoption?.ids.has(key) && listed(key) === undefined),
      list !== undefined,
    );
  return adoption;
}

/**
 * Takes the ids from `--adopt` and from the API's list into the state, in memory. Ends the old jobs of these records.
 */
async function takeFacts(run: Run, adoption: Adoption | undefined): Promise<void> {
  const { options, view, state, parts, rounds, list } = run;
  // For `reviewTrial`, which decides whether `send` needs its trial, and must see the state as it is now.
  const sent = findSentIds(run);
  const vouched = adoption === undefined ? new Set<string>() : findReconfirmed(adoption, parts);
  if (adoption !== undefined) {
    if (!options.dryRun) await closeAdoptedJobs(adoption, parts);
    adopt(adoption, parts);
    state.adopted = adoption.mark;
    view.say(describeAdoption(adoption, parts));
  }
  if (list !== undefined) {
    const { adopted, ...reading } = await list.takeFacts(vouched, await findDoubled(run, list));
    rounds.takeReading(reading);
    view.say(list.describeReading() + (adopted > 0 ? ` Found the ids of ${counted(adopted, 'record')}.` : ''));
    await rounds.readUnlisted();
    reviewTrial(run, list, sent);
  }
  // The next run notices a lost column by these counts of filled cells.
  state.filled = parts.source.members.counts();
  // `distrust` makes a record get an update, even if its row has not changed.
  if (options.resend) for (const key of parts.source.rows.keys()) parts.ledger.distrust(key);
}

/**
 * Submits the calls, and waits for them. A first run with `--list` begins with a trial: one create, which the list must
 * then show (`trial.ts`). Returns the reason if that trial has stopped the run.
 */
async function send(run: Run, clock: Clock): Promise<TrialStop | undefined> {
  const { service, view, state, deadline, parts, rounds, list } = run;
  const { client, signal } = service;
  const firstBatch = state.batch;
  const watch = new BatchWatch(service, view);
  // Submits the calls that are due and waits for them, round after round.
  const play = (): Promise<boolean> => rounds.play(watch, deadline).finally(view.end);
  try {
    const stop = state.trial && (await playTrial(run, list!, watch, clock));
    if (stop === undefined) {
      rounds.repeatRefusedCreates();
      const hasCalled = (await play()) || state.batch > firstBatch;
      if (list !== undefined && (hasCalled || list.isMerged)) await verify(run, list, play, clock);
    }
    await parts.journal.save();
    return stop;
  } catch (error) {
    if (signal.aborted) {
      const filter = batchArguments(filterOfState(state.target, state.name), client);
      view.say(
        `Submitted calls go on. The next run reads their results, and submits the other changes. To cancel the calls: sluice jobs cancel ${filter}`,
      );
    }
    // The exit code of a usage error, 2, promises that nothing was sent. So after a batch, the error gets another code.
    const failure = failureOf(error);
    if (failure?.exitCode !== exitCodes.usage || state.batch === firstBatch) throw error;
    const code = error instanceof UsageError ? 'state_not_written' : failure.code;
    throw new CommandError({ ...failure, exitCode: exitCodes.notAll, code });
  }
}

/**
 * Collects the reasons to suspect that a sync would do harm, although its input is valid. For example, the column
 * `phone` was filled in all 500 rows last night and is empty in every row tonight, so the updates would erase each
 * number. Each such objection is one line that also names its remedy. Without `--yes`, any objection stops the run
 * before its first write.
 *
 * Call it after `--list` has fetched the API's records, and before the run changes anything.
 */
function findObjections(run: Run, adoption: Adoption | undefined): string[] {
  const { options, state, parts, list, isFirstRun } = run;
  // A first run creates duplicates if the fetched list is incomplete or has redacted keys. Without `--path`, the API
  // upserts, so there can be no duplicates.
  const mayDouble = isFirstRun && list !== undefined && options.path !== undefined;
  return [
    ...run.deferredObjections,
    ...(state.filled === undefined
      ? []
      : parts.source.members.objectionsSince(state.filled, list ? 'run_with_list' : 'run')),
    ...findValueObjections(run, adoption),
    ...(mayDouble ? list.objectionsOfLength((key) => Boolean(adoption?.ids.get(key))) : []),
    ...(mayDouble ? redactedObjections(list.matches, parts, adoption) : []),
  ];
}

/**
 * Checks that the calls of `sluice sync --list` have had their effect, by fetching the API's records again. An API may
 * answer an update with 200 and still list the old price. Its list may only lag, so the sync waits and fetches again,
 * at most twice, before it reports that record. If a fetch leads to further calls, another fetch follows them.
 * @param play sends the calls that the last fetch has made necessary, and says whether it has made or awaited a call
 */
async function verify(run: Run, list: List, play: () => Promise<boolean>, clock: Clock): Promise<void> {
  const { rounds, deadline } = run;
  // A mark is a key's problem in the list. Only a new mark can be due to lag, so the marks from before are noted here.
  // `vanished` and `differs` always count as new, because they come from a fetch right after a call.
  const earlierMarks = new Map([...rounds.marks].filter(([, mark]) => mark !== 'vanished' && mark !== 'differs'));
  const pauses = new LagPauses(run, clock);
  while ((await readAgain(run, list)) && !deadline.hasPassed()) {
    if (await play()) continue;
    const mayLag = [...rounds.marks].some(([key, mark]) => earlierMarks.get(key) !== mark);
    if (!mayLag || !(await pauses.wait())) return;
  }
}
