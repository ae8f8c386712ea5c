/** One run of `sluice sync`: read the file, the state and the jobs; check the guards; then send and wait. */
import { batchArguments } from '../cli/batch-arguments.ts';
import { sayOnce } from '../cli/follow-batch.ts';
import type { ProgressView } from '../cli/progress-view.ts';
import { CommandError, exitCodes, UsageError } from '../cli/run-client-command.ts';
import type { SluiceClient } from '../client/index.ts';
import { groupBy } from '../system/group-by.ts';
import { adopt, closeAdoptedJobs, describeAdoption, readAdoption } from './adopt.ts';
import { Deadline } from './deadline.ts';
import {
  isTooMany,
  refuseManyDeletes,
  refuseOtherKeys,
  refuseRespelledKeys,
  refuseUnfitLane,
  refuseWrongStart,
} from './guards.ts';
import { Journal, type Service } from './journal.ts';
import { Ledger } from './ledger.ts';
import { OpenJobs } from './open-jobs.ts';
import type { SyncOptions } from './options.ts';
import { filterOfState, readOtherStates, refuseRecreation } from './other-states.ts';
import { Reads } from './reads.ts';
import { planOf, type Report, resultOf } from './report.ts';
import { Requests } from './requests.ts';
import { type Parts, Rounds } from './rounds.ts';
import { openSource, readRows, refuseDoubts } from './source.ts';
import { newState, readState, type State } from './state-file.ts';
import { readTarget, refuseOtherTarget } from './target.ts';
import { readTemplates, type Templates } from './templates.ts';
import { BatchWatch } from './watch-batches.ts';

export async function syncFile(
  file: string,
  options: SyncOptions,
  client: SluiceClient,
  view: ProgressView,
  signal: AbortSignal,
): Promise<Report> {
  const service: Service = { client, signal, onOutage: sayOnce(view) };
  const templates = await readTemplates(options);
  const requests = new Requests(options, templates);
  const calls = await openSource(file, options, templates, view.say, signal);
  const stored = await readState(options.state);
  refuseWrongStart(stored !== undefined, options);
  const target = await readTarget(client, options, signal);
  if (stored !== undefined && !options.moved) refuseOtherTarget(options.state, stored.target, target);
  await refuseUnfitLane(service, options);
  const state = stored === undefined ? newState(target) : { ...stored, target };

  const ledger = new Ledger(state.records);
  const journal = new Journal(service, options, state, ledger, stored !== undefined);
  if (stored !== undefined) await journal.catchUp(stored.target);
  const jobs = new OpenJobs(service, ledger, requests);
  await jobs.read();
  const source = await readRows(calls, settledRows(state, options, templates), requests, signal);
  const known = ledger.countKnown();
  const deadline = new Deadline(options.maxWait);
  const parts: Parts = {
    source,
    ledger,
    jobs,
    journal,
    requests,
    reads: new Reads(service, options, target, templates, deadline),
    isTooMany: (count) => isTooMany(count, known, options),
  };
  const rounds = new Rounds(parts, { deletes: options.delete === true, upserts: options.path === undefined });
  rounds.settle();

  if (stored !== undefined && stored.target.keyColumn !== target.keyColumn) refuseOtherKeys(parts, options);
  if (state.filled !== undefined) refuseDoubts(source.members.doubtsSince(state.filled), options, view.say);
  const createdByOthers = stored === undefined ? await readOtherStates(service, target, source) : [];
  const adoption =
    options.adopt === undefined ? undefined : await readAdoption(options.adopt, options, state, parts, signal);
  if (options.spelling === undefined) refuseRespelledKeys(parts, adoption?.keys ?? []);
  if (options.delete) refuseManyDeletes(parts);
  if (options.path !== undefined && !options.recreate)
    refuseRecreation(createdByOthers.filter((key) => !adoption?.ids.has(key)));
  if (adoption !== undefined) {
    if (!options.dryRun) await closeAdoptedJobs(adoption, parts);
    adopt(adoption, parts);
    state.adopted = adoption.mark;
    view.say(describeAdoption(adoption, parts));
  }
  state.filled = source.members.counts();
  if (options.resend) for (const key of source.rows.keys()) ledger.distrust(key);

  const plan = planOf(rounds, parts, options);
  if (options.dryRun) return plan;
  for (const line of plan.notes) view.say(line);
  const firstBatch = state.batch;
  try {
    await rounds.play(new BatchWatch(service, view), deadline);
    await journal.save();
  } catch (error) {
    if (signal.aborted) {
      const filter = batchArguments(filterOfState(target, state.name), client);
      view.say(
        `Submitted calls go on. The next run reads their results, and submits the other changes. To cancel the calls: sluice jobs cancel ${filter}`,
      );
    }
    // Exit code 2 would say that nothing was sent.
    if (!(error instanceof UsageError) || state.batch === firstBatch) throw error;
    throw new CommandError({ exitCode: exitCodes.notAll, code: 'state_not_written', lines: error.lines });
  }
  await parts.reads.cleanUp();
  await jobs.readMessagesOfFailing();
  return resultOf(rounds, parts, options);
}

/** Says which rows surely need no call in this run. */
function settledRows(
  { records }: State,
  { adopt, resend }: SyncOptions,
  { deletesByKey }: Templates,
): (key: string, hash: string) => boolean {
  if (adopt !== undefined || resend) return () => false;
  // The delete of a key can hit the record of another that differs only in letter case.
  const spellings = groupBy(deletesByKey ? records.keys() : [], (key) => key.toLowerCase());
  return (key, hash) => {
    const record = records.get(key);
    return record?.is === 'confirmed' && record.hash === hash && !spellings.get(key.toLowerCase())?.[1];
  };
}
