/** The items of a batch that were not accepted, in groups by their first error, and their advice. Only reads. */
import type { Database } from '../../db/database.ts';
import { askForEffect } from '../../system/effect-question.ts';
import { type Problem, problem } from './problem.ts';
import { sampled } from './problem-list.ts';
import { countFirstJobs, type FirstJobs, groupRefused, type RefusedRow } from './read-facts.ts';
import { piece, say, showAdvice, type Words, words } from './say.ts';
import { quote, were } from './titles.ts';
import { testNewBatch } from './words.ts';

interface Batch {
  readonly batchId: string;
  readonly counts: Readonly<Record<RefusedRow['verdict'], number>>;
}

/** Each item costs the parsing of its errors, and a conflict also several reads of the earlier job. */
const ofPoll = { items: 1_000, conflicts: 200, groups: 11 };

export async function findRefusedProblems(database: Database, batch: Batch): Promise<Problem[]> {
  const { rejected, conflict } = batch.counts;
  const groups = await readRefusedGroups(database, batch, ofPoll);
  return groups.map(({ verdict, items, resubmitted, field, message, has_one_message, code, index, step }) => {
    // The title has only the first sentence of a conflict's message, because its step replaces the others.
    const what =
      verdict === 'conflict'
        ? `in conflict${quote(message.split(/[;.] /)[0]!)}`
        : `rejected${field && ` for ${field.slice(1)}`}${has_one_message ? '' : ', for example'}${quote(message)}`;
    const title = `${items.toLocaleString('en-US')} ${items === 1 ? 'item' : 'items'} ${were(items)} ${what}`;
    const isSample = (verdict === 'conflict' && conflict > ofPoll.conflicts) || rejected + conflict > ofPoll.items;
    const facts = { title, cause: `${verdict} ${code} ${field}`, jobs: items, verdict, index, message, leads: true };
    const found = problem(isSample || resubmitted < items ? 'not_accepted' : 'accepted_since', facts, step);
    return isSample ? sampled(found, batch.batchId) : found;
  });
}

/** The largest groups first. */
export async function readRefusedGroups(database: Database, { batchId, counts }: Batch, max: typeof ofPoll) {
  const refused = Math.min(counts.rejected + counts.conflict, max.items);
  if (refused === 0) return [];
  const rows = await groupRefused(database, batchId, refused, max.groups);
  const conflicts = Math.min(counts.conflict, max.conflicts);
  const ofConflicts = conflicts === 0 ? '' : adviseOnConflicts(await countFirstJobs(database, batchId, conflicts));
  return rows.map(({ errors, ...row }) => {
    const [first]: Array<{ pointer?: string; code?: string; message?: string }> = JSON.parse(errors ?? '[]');
    const { pointer = '', code = 'invalid', message = 'the item was not accepted' } = first ?? {};
    const list = piece('items', `GET /v1/batches/${batchId}/items?verdict=${row.verdict}`);
    const repair = row.verdict === 'conflict' ? ofConflicts : adviseOnRejected(code, row.resubmitted);
    const isSettled = row.resubmitted === row.items && counts.rejected + counts.conflict <= max.items;
    const step = isSettled
      ? words`Each of their keys has been submitted again and accepted, so they need no step here. The receipt of each key shows its outcome.`
      : words`${row.resubmitted > 0 ? 'This batch sent nothing' : 'Nothing was sent'} for these items. ${repair} ${list} lists them.`;
    return { ...row, code, field: pointer.replace(/^\/items\/\d+/, ''), message, step, ...showAdvice(step) };
  });
}

function adviseOnConflicts({ items, succeeded, inDoubt }: FirstJobs): string {
  const subject = (count: number) =>
    count === items ? 'The earlier job for each key' : `For ${count} of them, the earlier job`;
  const others = items - succeeded - inDoubt;
  return say(
    succeeded > 0 && `${subject(succeeded)} has succeeded, so a new key would be a second call.`,
    inDoubt > 0 &&
      `${subject(inDoubt)} is in doubt. ${askForEffect()} If the call has taken effect, a new key would be a second call.`,
    others > 0 && `${subject(others)} has not succeeded, and is not in doubt.`,
    succeeded < items &&
      `To correct a job that had no effect, submit the item under a new key with "replaces" set to the old key, ${testNewBatch}.`,
  ).text;
}

function adviseOnRejected(code: string, resubmitted: number): Words | string {
  if (code === 'not_sent')
    return words`Sluice has kept these rows back. ${piece('table', 'Run their table again')}, which names the next step.`;
  if (code === 'cannot_replace')
    return 'The error of each item says what became of the earlier job. Without "replaces", the item would be sent in addition to that job.';
  const lead =
    resubmitted > 0 ? `Sluice has accepted ${resubmitted} of them since. Correct the others` : 'Correct them';
  return `${lead}, and submit only them in a new batch.`;
}
