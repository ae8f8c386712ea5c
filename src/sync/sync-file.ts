/** One run of `sluice sync`: read the file, the state and the jobs; check the guards; then send and wait. */
import { sayOnce } from '../cli/follow-batch.ts';
import type { ProgressView } from '../cli/progress-view.ts';
import { CommandError, exitCodes, UsageError } from '../cli/run-client-command.ts';
import type { SluiceClient } from '../client/index.ts';
import { adopt, closeAdoptedJobs, describeAdoption, readAdoption } from './adopt.ts';
import {
  isTooMany,
  refuseManyDeletes,
  refuseOpenJobsOfOthers,
  refuseRespelledKeys,
  refuseUnfitLane,
  refuseWrongStart,
} from './guards.ts';
import { Journal, type Service } from './journal.ts';
import { Ledger } from './ledger.ts';
import { OpenJobs } from './open-jobs.ts';
import type { SyncOptions } from './options.ts';
import { planOf, type Report, resultOf } from './report.ts';
import { Requests } from './requests.ts';
import { type Parts, Rounds } from './rounds.ts';
import { openSource, readRows } from './source.ts';
import { newState, readState } from './state-file.ts';
import { readTarget, refuseOtherTarget } from './target.ts';
import { BatchWatch } from './watch-batches.ts';

export async function syncFile(
  file: string,
  options: SyncOptions,
  client: SluiceClient,
  view: ProgressView,
  signal: AbortSignal,
): Promise<Report> {
  const service: Service = { client, signal, onOutage: sayOnce(view) };
  const requests = new Requests(options);
  const calls = await openSource(file, options, view.say, signal);
  const stored = await readState(options.state);
  refuseWrongStart(stored !== undefined, options);
  const target = await readTarget(client, options, signal);
  if (stored !== undefined && !options.moved) refuseOtherTarget(options.state, stored.target, target);
  await refuseUnfitLane(service, options);
  const state = stored === undefined ? newState(target) : { ...stored, target };

  const ledger = new Ledger(state.records);
  const journal = new Journal(service, options, state, ledger, stored !== undefined);
  if (stored !== undefined) await journal.catchUp();
  const jobs = new OpenJobs(service, state.records, requests);
  await jobs.read();
  // An adoption can undo a confirmation.
  const source = await readRows(calls, options.adopt === undefined ? state.records : new Map(), requests, signal);
  const known = state.records.size;
  const parts: Parts = {
    source,
    ledger,
    jobs,
    journal,
    requests,
    isTooMany: (count) => isTooMany(count, known, options),
  };
  const rounds = new Rounds(parts, { deletes: options.delete === true, upserts: options.path === undefined });
  rounds.settle();

  if (stored === undefined) await refuseOpenJobsOfOthers(service, target, source);
  const adoption =
    options.adopt === undefined
      ? undefined
      : await readAdoption(options.adopt, options.keyColumn, state, parts, signal);
  if (options.spelling === undefined) refuseRespelledKeys(parts, adoption?.otherKeys ?? []);
  if (options.delete) refuseManyDeletes(parts);
  if (adoption !== undefined) {
    if (!options.dryRun) await closeAdoptedJobs(adoption, parts);
    adopt(adoption, parts);
    state.adopted = adoption.mark;
    view.say(describeAdoption(adoption, parts));
  }

  const plan = planOf(rounds, parts, options);
  if (options.dryRun) return plan;
  for (const line of plan.notes) view.say(line);
  const firstBatch = state.batch;
  try {
    await rounds.play(new BatchWatch(service, view), options.maxWait);
    await journal.save();
  } catch (error) {
    // Exit code 2 would say that nothing was sent.
    if (!(error instanceof UsageError) || state.batch === firstBatch) throw error;
    throw new CommandError({ exitCode: exitCodes.notAll, code: 'state_not_written', lines: error.lines });
  }
  return resultOf(rounds, parts, options);
}
