/**
 * The second half of `sluice run`, after the plan. It uploads the rows, starts the retries that the options ask for,
 * follows the batch, and writes the answers to `--out`. It ends when no job can continue without a person, or after
 * Ctrl-C. In both cases, the output gets an entry for every row.
 *
 * The entry is `sendCalls`. A user without a Sluice service gets a private one inside this process, `run.local`
 * (start-local.ts). With a real service, `local` is undefined.
 */

import { FileError } from '../../../../system/text-file/file-error.ts';
import type { ShowBatch } from '../../../commands/batch-progress.ts';
import { followBatch, sayOnce } from '../../../commands/follow-batch.ts';
import { beforeRetry } from '../../../commands/held-notes.ts';
import type { ProgressView } from '../../../commands/progress-view.ts';
import type { BatchProgress } from '../../../library/index.ts';
import { patiently } from '../../../library/patience.ts';
import { entriesOf } from '../../result/entries.ts';
import { carryOut } from '../../submission/carry-out.ts';
import type { Submission } from '../../submission/submission.ts';
import { CheckedLines } from './checked-lines.ts';
import type { RunOptions } from './options.ts';
import type { Output } from './output.ts';
import type { SentCalls } from './plan-pipe.ts';
import type { RunPlan } from './plan-run.ts';
import { RowResults } from './row-results.ts';
import { RunUpload } from './run-upload.ts';
import { type Tally, tally } from './tally.ts';
import type { Connection } from './target.ts';

export interface Run extends Omit<Submission, 'calls'>, Connection {
  readonly calls: SentCalls;
  /** Whether lines still arrive while the first calls are made. */
  readonly isPipe: boolean;
  /** The name of the batch. */
  readonly name: string | undefined;
  readonly plan: RunPlan;
  readonly output: Output;
  readonly options: RunOptions;
  readonly view: ProgressView;
  /**
   * Without a service, a run invents names for its upstream and its limits. This replaces them in a message by what the
   * user typed, such as the API's address or `--rate`.
   */
  readonly named: (text: string) => string;
}

export interface Outcome extends Tally {
  readonly batch: BatchProgress;
  readonly rows: RowResults;
}

/** Work after an interrupt must go on. A second interrupt ends the process. */
export const uninterrupted: AbortSignal = new AbortController().signal;

export async function sendCalls(run: Run): Promise<Outcome> {
  const { client, calls, local, plan, output, signal, view } = run;
  let batchId: string | undefined;
  let isSubmitted = false;
  const rows = new RowResults();
  const failed = new AbortController();
  const untilFailure = { ...run, signal: AbortSignal.any([signal, failed.signal]) };
  let following: Promise<void> | undefined;
  /** Why the jobs waited, as last seen during the run. After `local.halt()`, the batch would name only that halt. */
  let cause: string | null = null;
  const onProgress = ({ condition }: BatchProgress) => {
    cause = condition.cause === null ? null : run.named(condition.cause);
  };
  // With a pipe, answers arrive during the upload. This delays each until its line is known to be uploaded intact.
  const checked = new CheckedLines();
  // Upload the rows, start the retries, and follow the batch. With a pipe, following begins during the upload.
  const upload = new RunUpload(untilFailure, checked, (id) => {
    batchId = id;
    if (!run.isPipe || untilFailure.signal.aborted) return;
    following ??= follow(untilFailure, id, { rows, onProgress, checked });
    following.catch((error: unknown) => failed.abort(error));
  });
  try {
    await upload.send();
    isSubmitted = true;
    await retry(run, batchId!);
    await local?.send(batchId!);
    await (following ?? follow(run, batchId!, { rows, onProgress, checked }));
  } catch (error) {
    failed.abort(error);
    await following?.catch(() => undefined);
    if (signal.aborted && !isSubmitted) await upload.findBatch();
    // After Ctrl-C, go on and write the output, if there is a batch. But an unfinished upload must not overwrite the
    // output of an earlier run, which has more answers.
    if (!signal.aborted || batchId === undefined || (!isSubmitted && output.existed)) throw failed.signal.reason;
  } finally {
    view.end();
  }
  // Without a service, this process makes the calls. Start no more, and wait for those in flight.
  await local?.halt();
  const id = batchId!;
  const patience = { onOutage: sayOnce(view), ...(signal.aborted ? { patienceMs: 0 } : { signal }) };
  const batch = await patiently(() => client.getBatch(id), patience);
  // Store which method and path wrote this output, in case it becomes the input of a later run (run-record.ts).
  const record = output.record();
  if (record) await patiently(() => client.recordRun(record), patience);
  // `follow` may have written some answers already. These three counts are its successes: with a whole response body,
  // with a part, and with none. Unless they cover every row, write the output with the present state of each row.
  const { good, incomplete, unanswered } = rows.counts;
  if (good + incomplete + unanswered < calls.total) {
    const entries = entriesOf(client, id, calls.total, { ...patience, cause, rows: () => upload.rows() });
    await output.write(rows.noting(entries)).catch((error: unknown) => {
      // An interrupted upload can have a gap. The command ends as interrupted, which would hide why there is no output.
      if (signal.aborted && error instanceof FileError) for (const line of error.lines) view.say(line);
      throw error;
    });
  }
  await output.close();
  // Count the calls last. After Ctrl-C, the service goes on sending, so an earlier count could be lower than the number
  // of answers in the output.
  const sums = await patiently(() => tally(client, id, plan, signal.aborted ? uninterrupted : signal), patience);
  return { batch, ...sums, rows };
}

/** Carries out what the plan has decided about the jobs of earlier runs, such as their retries. */
async function retry({ client, local, plan, options, view, signal }: Run, batchId: string): Promise<void> {
  // Show the notes about retrying held jobs, unless the user has already said which calls took effect (`doneKeys`).
  if (options.retryHeld === true && plan.steps.doneKeys.length === 0) {
    const notes = await beforeRetry(client, batchId, {
      filter: { state: 'held' },
      isLocal: local !== undefined,
      signal,
    });
    for (const line of notes) view.say(line);
  }
  for (const line of await carryOut(client, plan, batchId, signal)) view.say(line);
}

/** Shows the progress and passes answers to the output. */
async function follow(
  { client, local, named, output, view, signal }: Run,
  batchId: string,
  { rows, onProgress, checked }: { rows: RowResults; onProgress: ShowBatch; checked: CheckedLines },
) {
  const ended = new AbortController();
  const running = AbortSignal.any([signal, ended.signal, ...(local ? [local.gaveUp] : [])]);
  const answers = output.isLive
    ? output.write(rows.noting(checked.only(client.answerLines(batchId, { follow: true, signal: running }), running)))
    : Promise.resolve();
  const naming: ProgressView = {
    ...view,
    show: (done, total, rest) => view.show(done, total, named(rest)),
    say: (text) => view.say(named(text)),
  };
  const progress = followBatch({
    client,
    batchId,
    view: local ? naming : view,
    onProgress,
    signal: running,
    // Keep waiting for jobs that fail again and again if this process makes the calls, because no other would retry
    // them.
    awaitsFailing: Boolean(local),
  });
  try {
    // The answers end by themselves only if the batch does.
    const batch = await Promise.race([progress, answers.then(() => progress)]);
    if (batch.status === 'completed') await answers;
  } catch (error) {
    if (!local?.gaveUp.aborted) throw error;
  } finally {
    ended.abort();
    await Promise.allSettled([answers, progress]);
  }
}
