/** The notes about the rows of a plan that are sent, but wait behind an earlier call to their record. */
import { option, type Sentence, sentence, wording } from '../../../system/text-file/sentence.ts';
import type { Comparison } from './compare-rows.ts';
import { addRow, noRows, rowWords } from './plan-summary.ts';

/** After an outage, every row can wait behind a held or failing call. */
const maxNamed = 100;

/** Names the changed rows whose earlier call still waits, and so is sent too. */
export function followerNotes({ submission: { calls }, known, options, rowAt }: Comparison): Sentence[] {
  const rows = noRows();
  for (let index = 0; index < known.rows.count && known.rows.comparedAs !== 'GET'; index++) {
    const { call, decision } = rowAt(index);
    if (decision.kind === 'changed' && decision.action === 'send' && call?.state === 'waiting')
      addRow(rows, calls.numberOf(index));
  }
  if (rows.count === 0 || options.isLocal) return [];
  const why = options.replace
    ? sentence`${option('--replace')} cancels no call that has other headers or more members, or may have taken effect`
    : sentence`If ${option('--replace')} is given when a changed ${calls.unit} is first sent, it cancels such a call`;
  return [
    sentence`${rowWords(calls.unit, rows)}: sent after an earlier call that still waits, so the API gets both. ${why}`,
  ];
}

/**
 * Names the rows that wait behind a held or failing call to their record. A stock update is accepted, but the price
 * update before it is held until a person decides, or gets a 500 for a day. Only the user knows whether that price is
 * still wanted, so the note has the command that cancels its call.
 */
export function behindNotes({ submission: { client, calls }, known, rowAt }: Comparison): Sentence[] {
  const { rows, stuckCalls } = known;
  const notes: Sentence[] = [];
  let count = 0;
  for (let index = 0; index < rows.count && stuckCalls.size > 0; index++) {
    const stuck = stuckCalls.get(rows.orders[index]!);
    if (stuck === undefined) continue;
    const { call, decision } = rowAt(index);
    const waits = decision.action === 'send' || (call?.state === 'waiting' && call.name!.jobId !== stuck.job_id);
    if (!waits || count++ >= maxNamed) continue;
    const key = `'${stuck.idempotency_key}'${client!.tenant === undefined ? '' : ` --tenant ${client!.tenant}`}`;
    const why = stuck.isHeld ? 'is held' : 'is failing';
    const commands = `For its next step: sluice explain ${key}. If it is no longer wanted: sluice jobs cancel --idempotency-key ${key}`;
    const step = wording(commands, `Decide or cancel the job ${stuck.job_id}`);
    notes.push(
      sentence`${calls.unit} ${calls.numberOf(index)} waits behind an earlier call to its URL, which ${why}. ${step}`,
    );
  }
  return count > maxNamed ? [...notes, `${count - maxNamed} more ${calls.unit}s wait behind such calls`] : notes;
}
