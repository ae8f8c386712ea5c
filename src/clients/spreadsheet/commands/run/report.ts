/**
 * Makes the closing report of `sluice run`, and its exit code. The report says what went wrong and what to do next, and
 * ends with a line such as "This run sent 8 calls; 192 answers came from earlier runs." If `local` is set, the run had
 * no service and made the calls in its own process, so the report names no job ids.
 */

import { counted } from '../../../../system/counted.ts';
import { notesOf } from '../../../commands/batch-notes.ts';
import { stateWords } from '../../../commands/batch-progress.ts';
import { shortMessage } from '../../../commands/failure-lines.ts';
import { abandonedNote, endOf, exitCodeOf } from '../../../commands/follow-batch.ts';
import { isUnsuccessful } from '../../../commands/problem-lines.ts';
import { ruleOption } from '../../../commands/rule-advice.ts';
import { exitCodes } from '../../../commands/run-client-command.ts';
import type { FirstFailures } from '../../../in-process/service/first-calls.ts';
import type { BatchProgress, SuspectGroup } from '../../../library/index.ts';
import { keyWords } from '../../submission/held-lists.ts';
import { holdsUnsentRows } from '../../submission/plan-summary.ts';
import { hasRows } from '../../submission/submission.ts';
import { nextSteps } from './next-steps.ts';
import { type Outcome, type Run, uninterrupted } from './send-calls.ts';
import { maxRows, suspectRows } from './suspect-rows.ts';
import { takenLines, tallyLine } from './tally.ts';

export interface Report {
  readonly exitCode: number;
  /** The lines for stdout. */
  readonly result: readonly string[];
}

/** @param api the name of the API for people */
export async function reportOf(run: Run, outcome: Outcome, api: string): Promise<Report> {
  const { calls, local, options, signal, view } = run;
  const { batch, rows } = outcome;
  const { good, incomplete, unanswered } = rows.counts;
  // First, warn of successes whose answer is cut off, is missing, or looks like an error ("suspect").
  if (incomplete > 0) {
    const advice = local ? 'they are too long to be stored' : 'raise answers.max_bytes of the upstream';
    view.say(`${incomplete} ${incomplete === 1 ? 'answer is' : 'answers are'} incomplete: ${advice}`);
  }
  if (unanswered > 0) {
    // A job can also succeed because someone reports its result to Sluice. That report is the "receipt".
    const why = 'a receipt without a body ended the job, or its response is not stored';
    view.say(`${counted(unanswered, 'job')} succeeded without an answer: ${why}. Do not send such a call again.`);
  }
  if (!signal.aborted) {
    const rowsOf = (groups: readonly SuspectGroup[]) => suspectRows(run, batch.batch_id, groups);
    const notes = await notesOf(run.client, batch, { signal, rowsOf, localApi: local && api, isRun: true });
    for (const line of notes) view.say(line);
  }
  if (batch.suspects > 0) view.say(`Check ${counted(batch.suspects, 'suspect answer')} before you use ${options.out}.`);
  // A row needs no answer if a newer job has superseded it, or if `--first` has left it to a later run.
  const missing = calls.total - good - rows.count('superseded') - (run.plan.summary.notSent.later?.count ?? 0);
  const written = `${counted(good, 'complete answer')} in ${options.out}`;
  // The input can be an earlier run's output. A row that it shows as succeeded is skipped, even if Sluice knows no call
  // for it. `takenLines` tells the user how many such rows there are.
  const skippedAsSucceeded = run.plan.summary.kept.count;
  const last = [
    ...takenLines(skippedAsSucceeded),
    tallyLine({ ...outcome, unanswered, isPacked: run.plan.isPacked }, batch.counts.rejected > 0),
  ];
  if (missing === 0 && !signal.aborted) {
    const exitCode = batch.suspects > 0 ? exitCodes.notAll : exitCodes.ok;
    if (!batch.abandoned) return { exitCode, result: [written, ...last] };
    const newBatch = 'For a new batch, add --key with a new value. That repeats no call.';
    return { exitCode: exitCodes.notAll, result: [...abandonedNote(batch), newBatch, written, ...last] };
  }
  // Some rows lack an answer, or the user has pressed Ctrl-C. Give the causes and the next steps. After Ctrl-C, only
  // held jobs need their causes, because they wait for a person.
  const needsCauses = !signal.aborted || batch.jobs.held > 0;
  const groups = needsCauses ? await run.client.batchFailures(batch.batch_id, { signal: uninterrupted }) : [];
  const { hints, retry, held } = nextSteps(run, outcome, groups);
  for (const hint of hints) view.say(hint);
  // These rows differ from a POST that has succeeded, so the output can show them as succeeded.
  const { edited, reshaped, shown } = run.plan.summary.notSent;
  const withheld = (edited?.count ?? 0) + (reshaped?.count ?? 0) + (shown?.count ?? 0);
  const open = missing - withheld;
  const counts = [
    written,
    withheld > 0 && `${withheld} ${withheld === 1 ? 'row was' : 'rows were'} not sent again`,
    open > 0 && `${open} ${open === 1 ? 'call has' : 'calls have'} no successful, complete answer`,
  ];
  const result = [
    ...(await whyItEnded(run, batch, api, retry)),
    ...withKeysOfHeldRows(held, run, outcome),
    counts.filter(Boolean).join('; '),
    ...last,
  ];
  if (signal.aborted) return { exitCode: exitCodes.interrupted, result };
  const needsPerson =
    local?.gaveUp.aborted || exitCodeOf(batch) === exitCodes.held || holdsUnsentRows(run.plan.summary);
  return { exitCode: needsPerson ? exitCodes.held : exitCodes.notAll, result };
}

/** @param retry the advice to add `--retry`, if that can help */
async function whyItEnded(run: Run, batch: BatchProgress, api: string, retry: readonly string[]): Promise<string[]> {
  const { calls, client, local, signal } = run;
  if (signal.aborted)
    return [`Interrupted${local ? '' : '; the service continues the calls'}. Run the same command again to continue.`];
  if (local) return [...causesWithoutService(run, batch, api), ...retry];
  const omitted = ['not_accepted', 'suspect_successes'] as const;
  return endOf(client, batch, signal, { omitted, ownSteps: hasRows(calls) ? retry : undefined });
}

/**
 * The first of `heldLines` lists the held rows by number. If the file has a key column, this adds a second line, such
 * as `Their keys are "mug" in row 5, "jug" in row 6.`
 */
function withKeysOfHeldRows(heldLines: readonly string[], { calls }: Run, { rows }: Outcome): string[] {
  const rowNumbers = rows.first(maxRows, 'held').map((index) => calls.numberOf(index));
  const keysLine = keyWords(calls, rowNumbers).map((sentence) => `${sentence}.`);
  return [...heldLines.slice(0, 1), ...keysLine, ...heldLines.slice(1)];
}

/**
 * A run without a service can stop early for two reasons: all its first calls have failed or are held (`gaveUp`), or
 * one response has stopped the calls to the API (`held_by`).
 */
function causesWithoutService({ local }: Run, batch: BatchProgress, api: string) {
  const { held_by, problems = [] } = batch;
  const cause = ({ status, message }: Pick<FirstFailures, 'status' | 'message'>) =>
    `${api} ${status === null ? 'gave no answer' : `answered ${status}`}${message ? `: ${shortMessage(message)}` : ''}`;
  const lines = [
    stateWords(batch) || 'no calls',
    // The steps of the service are of no use here, and the hints name the rows.
    ...problems.filter(isUnsuccessful).map(({ title }) => title),
  ];
  if (local!.gaveUp.aborted) {
    const first = local!.gaveUp.reason as FirstFailures;
    const areHeld = batch.jobs.failed === 0 && batch.jobs.held >= first.calls;
    lines.push(
      `Stopped, because the first ${first.calls} calls ${areHeld ? 'are all held' : 'all failed'}. ${cause(first)}`,
      `${areHeld ? 'Check at the API what they did. If they worked, add a --rule that says so' : 'Correct the cause and run the command again'}. To send the other rows anyway, add --keep-going.`,
    );
  } else if (held_by !== null) {
    lines.push(`Stopped, because ${cause(held_by)}`, 'Correct the cause and run the command again. It then continues.');
    if (held_by.rule) lines.push(`If that is a rate limit, only add ${ruleOption(held_by.rule)} to slow down.`);
  }
  return lines;
}
