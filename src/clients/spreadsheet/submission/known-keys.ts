/** For `--dry-run`: leaves out the lines that make no call, because their keys are known or the plan keeps them back. */

import { plannedEntry } from '../../../system/text-file/not-sent.ts';
import { textOf } from '../../../system/text-file/sentence.ts';
import type { Lines } from '../../library/index.ts';
import { encodeLines, textLines } from '../../library/ndjson.ts';
import type { Calls } from '../calls/calls.ts';
import { unlessUnreadable } from '../expected-errors.ts';
import { askDryRun, callsWithout, inBatches } from './dry-run.ts';
import { addRow, lineAbout, noRows } from './plan-summary.ts';
import type { PlannedSubmission } from './submission.ts';

/**
 * Asks for the verdict of each line.
 * @param isSent the plan's own decision, if it can also send a line whose key is known, as with `--retry`
 */
export async function withoutKnownKeys(
  { client, calls, defaults, signal }: PlannedSubmission,
  lines: Lines,
  isSent?: (index: number) => boolean,
): Promise<{ readonly sending: Calls; readonly notes: string[]; readonly hasConflicts: boolean }> {
  const unsent = Uint8Array.from({ length: calls.total }, (_, index) => Number(isSent?.(index) === false));
  const [duplicates, conflicts, keptBack] = [noRows(), noRows(), noRows()];
  async function* texts() {
    for await (const text of textLines(encodeLines(typeof lines === 'function' ? lines() : lines)))
      if (/[^ \t\r]/.test(text)) yield text;
  }
  let start = 0;
  for await (const group of inBatches(texts())) {
    const answer = client && (await askDryRun(client, defaults, group, signal).catch(unlessUnreadable));
    for (const { index: at, verdict, job_id, idempotency_key } of answer?.items ?? []) {
      const index = start + at;
      const isDuplicate = verdict === 'duplicate' && job_id && !isSent?.(index);
      const isKeptBack = !isSent && plannedEntry(idempotency_key);
      const rows = verdict === 'conflict' ? conflicts : isDuplicate ? duplicates : isKeptBack && keptBack;
      if (!rows) continue;
      unsent[index] = 1;
      addRow(rows, calls.numberOf(index));
    }
    start += group.length;
  }
  const indexes = Uint32Array.from(unsent.keys()).filter((index) => unsent[index] === 0);
  async function* items() {
    let index = 0;
    for await (const text of texts()) if (unsent[index++] === 0) yield text;
  }
  const numberOf = (at: number) => calls.numberOf(indexes[at]!);
  return {
    sending: { ...calls, total: indexes.length, distinct: await callsWithout(calls, unsent), items, numberOf },
    notes: [
      lineAbout(calls, duplicates, 'has an earlier job, and makes no call', 'have earlier jobs, and make no calls'),
      lineAbout(
        calls,
        conflicts,
        'is a conflict: another request has its key',
        'are conflicts: other requests have their keys',
      ),
      lineAbout(calls, keptBack, 'would be reported, and not sent', 'would be reported, and not sent'),
    ].flatMap((lines) => lines.map(textOf)),
    hasConflicts: conflicts.count > 0,
  };
}
