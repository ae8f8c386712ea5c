/**
 * What `sluice run` does after it has read its file, and before it sends anything. It compares the rows with the calls
 * of earlier runs (plan-submission.ts), and prints a line such as "200 rows: 192 unchanged, 5 changed, 3 new; 8 calls".
 * If something looks wrong, such as a cell with #N/A, it shows that objection, and goes on only if the user agrees.
 *
 * `planRun` then returns the plan to send. `dryRun` serves `--dry-run`: it makes the same comparison, stores nothing,
 * and returns the first requests and the expected time.
 */

import { readFile, rm } from 'node:fs/promises';
import type { Judged } from '../../../../features/failures/judge-jobs.ts';
import { counted } from '../../../../system/counted.ts';
import { sha256 } from '../../../../system/sha256.ts';
import { textOf } from '../../../../system/text-file/sentence.ts';
import { sayOnce } from '../../../commands/follow-batch.ts';
import type { ProgressView } from '../../../commands/progress-view.ts';
import { exitCodes, UsageError } from '../../../commands/run-client-command.ts';
import { keyedItems } from '../../../in-process/items.ts';
import { type LineDefaults, SluiceError } from '../../../library/index.ts';
import { patiently } from '../../../library/patience.ts';
import type { Calls } from '../../calls/calls.ts';
import { prepareCalls } from '../../calls/prepare-calls.ts';
import { membersOf } from '../../json/json-object.ts';
import type { PlanOptions } from '../../submission/compare-rows.ts';
import { dryRunLines } from '../../submission/dry-run.ts';
import { type GatherOptions, gatherCalls } from '../../submission/known-calls.ts';
import { withoutKnownKeys } from '../../submission/known-keys.ts';
import { type Plan, planSubmission } from '../../submission/plan-submission.ts';
import { planLine } from '../../submission/plan-summary.ts';
import { inLookups } from '../../submission/receipts.ts';
import { hasRows, type OwnKeys, type Submission } from '../../submission/submission.ts';
import { batchName } from '../submission-options.ts';
import { succeededRows, unknownLines } from './earlier-output.ts';
import { confirmObjections } from './objections.ts';
import { isLocal, type RunOptions } from './options.ts';
import type { Output } from './output.ts';
import { ownKeysChooser } from './own-keys.ts';
import { isPlainFile, replaceFile } from './replace-file.ts';
import type { Connection, Target } from './target.ts';

export interface Planning {
  readonly file: string;
  readonly calls: Calls;
  readonly defaults: LineDefaults;
  readonly target: Target;
  readonly options: RunOptions;
  readonly view: ProgressView;
  readonly signal: AbortSignal;
}

interface AgainNote {
  /** undefined: no unfinished run has these calls. */
  read(): Promise<Uint32Array | undefined>;
  write(repeats: Uint32Array): Promise<void>;
  remove(): Promise<void>;
}

/** The options with which the file is read: the user's, and what `target` has worked out about the API's address. */
export function readOptions(options: RunOptions, { scope, method, path, itemHeaders: header }: Target) {
  return { ...options, scope, method, path, defaultPath: options.to === undefined ? undefined : '/', header };
}

/**
 * Only for `--again`, which sends each row anew: the file beside `--out` that lets such a run continue after an
 * interruption.
 */
export function noteOf(out: string, sha256: string | null, { scope }: Target, defaults: LineDefaults) {
  return againNote(out, JSON.stringify([sha256, scope, defaults]));
}

export interface RunPlan extends Plan {
  /** Whether several rows travel in one bulk call. */
  readonly isPacked?: boolean;
}

/** Compares the file with the earlier calls, and says what the run will do. Throws a UsageError if an objection stops the run. */
export async function planRun(
  planning: Planning,
  connection: Connection,
  output: Output,
  note: AgainNote,
): Promise<RunPlan> {
  const { options, view, signal } = planning;
  // undefined, unless this run continues an interrupted `--again`.
  const unfinishedAgain = await note.read();
  const { calls, plan } = await patiently(() => compare(planning, connection, unfinishedAgain, output), {
    onOutage: sayOnce(view),
    signal,
  });
  const packedCalls = await packedCallsOf(planning, plan.sending());
  await confirm({ ...planning, calls }, plan, packedCalls);
  // `local`: this process makes the calls itself, without a service. The user has agreed to go on, so a changed API
  // secret is accepted too.
  await connection.local?.secrets.accept();
  if (options.again && unfinishedAgain === undefined) await note.write(plan.repeats);
  return { ...plan, isPacked: packedCalls !== undefined };
}

/**
 * The number of calls, if several rows travel in one bulk call. The forecast reads the rows once more, so it is made
 * only if the first body may have an array.
 */
async function packedCallsOf({ defaults, target, signal }: Planning, sending: Calls): Promise<number | undefined> {
  if (!target.mayPack || !hasRows(sending)) return undefined;
  for await (const item of sending.items()) {
    // Only the first item is looked at.
    if (!membersOf(item)?.get('body')?.includes('[')) break;
    return (await target.forecast(sending, defaults, signal)).packedCalls;
  }
  return undefined;
}

/** The entry for `--dry-run`. */
export async function dryRun(planning: Planning): Promise<{ exitCode: number; result: string[] }> {
  const { defaults, target, signal } = planning;
  const { calls, plan, known } = await compareWithoutChanges(planning);
  const sending = known?.sending ?? plan.sending();
  const { scope, method, path, maskedHeaders: headers } = target;
  const forecast = await target.forecast(sending, defaults, signal);
  await confirm({ ...planning, calls }, plan, forecast.packedCalls);
  if (forecast.limitedBy) planning.view.say(`The calls are limited by ${forecast.limitedBy}.`);
  return {
    exitCode: known?.hasConflicts || forecast.rejected?.includes(1) ? exitCodes.notAll : exitCodes.ok,
    result: await dryRunLines(sending, { target: scope, method, path, headers, notes: known?.notes, ...forecast }),
  };
}

/** `compare` for a dry run. If the earlier calls cannot be read, it says so, and plans as if there were none. */
async function compareWithoutChanges(planning: Planning) {
  const { calls, defaults, target, options, view, signal } = planning;
  const note = options.out ? await noteOf(options.out, calls.sha256, target, defaults) : undefined;
  const unfinishedAgain = await note?.read();
  try {
    const connection = await target.look(view, signal);
    if (connection !== undefined && hasRules(options)) {
      view.say('A dry run does not apply --rule and --expect to earlier answers.');
    }
    try {
      const { calls, plan } = await compare(planning, connection, unfinishedAgain);
      // The plan compares ready-made items only by their keys, so it does not see a conflict.
      const submission = connection && !hasRows(calls) && { client: connection.client, calls, defaults, signal };
      return {
        calls,
        plan,
        known: submission ? await withoutKnownKeys(submission, plan.lines, plan.sends) : undefined,
      };
    } finally {
      await connection?.local?.stop();
    }
  } catch (error) {
    if (!(error instanceof UsageError || error instanceof SluiceError)) throw error;
    view.say(`The rows are not compared with earlier runs: ${error.message.split('\n')[0]}`);
    return { ...(await compare(planning, undefined, unfinishedAgain)), known: undefined };
  }
}

/**
 * Makes the plan, and adds two objections that only the command line can find: the skipped rows were sent with another
 * API secret, or the existing file at `--out` shows a success for a line that this run would send.
 */
async function compare(
  planning: Planning,
  connection: Connection | undefined,
  unfinishedAgain: Uint32Array | undefined,
  output?: Output,
) {
  const { file, defaults, target, options, view, signal } = planning;
  const { out } = options;
  const [client, secrets] = [connection?.client, connection?.local?.secrets];
  const input = { file, table: planning.calls.table, options: readOptions(options, target) };
  const planOptions: PlanOptions = {
    ...options,
    path: target.path,
    name: batchName(file),
    isLocal: isLocal(options),
    unfinishedAgain,
    onEarlierAnswer: secrets?.noteAnswer,
    shownAtOut: out && planning.calls.kind === 'table' ? () => succeededRows(out, input, client, signal) : undefined,
  };
  const preparation = { client, calls: planning.calls, defaults, signal };
  const calls = await prepareCalls(preparation, { ...planOptions, definition: target.definition });
  output?.settle(calls.result);
  // Choose the idempotency keys. An item that went to another upstream before may need another key (own-keys.ts).
  const keys: OwnKeys = client
    ? await ownKeysChooser({ client, defaults, signal })(calls)
    : { items: () => keyedItems(calls.items(), defaults), changed: 'none' };
  // A new `--rule` or `--expect` can turn an earlier success into a failure, so it is applied before the plan is made.
  if (connection?.local !== undefined && hasRules(options) && !options.dryRun) {
    const jobs = earlierJobs({ client: connection.client, calls, defaults, signal }, keys, planOptions);
    for (const line of judgedLines(await connection.local.judge(jobs))) view.say(line);
  }
  const plan = await planSubmission({ client, calls, defaults, signal }, keys, planOptions);
  const mayRepeatLines = out && calls.kind !== 'table' && !options.again && unfinishedAgain === undefined;
  const objections = [
    ...plan.objections,
    ...(secrets && options.secrets !== 'same' ? secrets.objections() : []),
    ...(mayRepeatLines ? await unknownLines(out, { client, calls: plan.sending(), defaults, signal }) : []),
  ];
  return { calls, plan: { ...plan, objections } };
}

function hasRules({ rule, expect }: RunOptions): boolean {
  return (rule ?? expect) !== undefined;
}

/** Prints the plan and its notes, and stops at an objection. */
async function confirm(
  { calls, options, view, signal }: Planning,
  plan: Plan,
  packedCalls: number | undefined,
): Promise<void> {
  // Only rows get the line with the counts. The service checks ready-made items when they are submitted, so their
  // number of calls is not known yet.
  const counts = hasRows(calls) ? [planLine(plan.summary, packedCalls)] : [];
  for (const line of [...(calls.result?.notes ?? []), ...counts, ...plan.notes]) view.say(textOf(line));
  await confirmObjections(plan.objections, options, view.say, signal);
}

/**
 * Lets an interrupted `sluice run --again` continue. That option sends each row anew, under a key with the next number,
 * such as `…~again-1`. Suppose that the user presses Ctrl-C after 400 of 1,000 rows, and repeats the command. It must
 * send the other 600, and must not send the first 400 a third time as `…~again-2`.
 *
 * So a small file beside the output, such as result.csv.sluice-again, has the number of each row's new key. It exists
 * only while the run is unfinished.
 * @param calls identifies the calls and their upstream
 */
async function againNote(out: string, calls: string): Promise<AgainNote> {
  const path = `${(await isPlainFile(out)) ? out : ''}.sluice-again`;
  const head = Buffer.from(sha256(calls));
  const read = async () => {
    const bytes = await readFile(path).catch(() => undefined);
    if (bytes === undefined || !head.equals(bytes.subarray(0, head.length))) return undefined;
    return new Uint32Array(new Uint8Array(bytes.subarray(head.length)).buffer);
  };
  return {
    read,
    write: (repeats) => replaceFile(path, [head, new Uint8Array(repeats.buffer)]),
    async remove() {
      if ((await read()) !== undefined) await rm(path, { force: true });
    },
  };
}

/**
 * Returns the newest job of each row, in groups. For an edited row, it adds the job that the row would replace.
 * `--rule` and `--expect` are applied to the stored answers of these jobs. Suppose that an API answered 200 with an
 * error in the body, so yesterday's run counted those rows as succeeded. Today the user adds a rule that fails such a
 * response. The rows then become failed without a new call, and `--retry` can send them again.
 *
 * This comes before the plan of the run, which depends on the states of the rows. The calls of other files stay as they
 * are.
 */
async function* earlierJobs(submission: Submission, own: OwnKeys, options: GatherOptions): AsyncGenerator<string[]> {
  const known = await gatherCalls(submission, own, { ...options, namesAll: true });
  for await (const indexes of inLookups(known.rows.first.keys())) {
    yield [...new Set(indexes.flatMap((index) => known.callOf(index)?.name?.jobId ?? []))];
  }
}

/** Empty: nothing has changed. */
function judgedLines({ succeeded, failed, held, unclear }: Judged): string[] {
  const changes = Object.entries({ failed, held, succeeded }).filter(([, count]) => count > 0);
  const words = changes.map(([state, count]) => `${counted(count, 'call')} now ${state}`).join(', ');
  const why = 'a rule needs a body that is cut, or a header that is not kept';
  return [
    ...(changes.length > 0 ? [`The answers of earlier runs were judged again: ${words}.`] : []),
    ...(unclear > 0 ? [`${counted(unclear, 'earlier answer')} could not be judged again: ${why}.`] : []),
  ];
}
