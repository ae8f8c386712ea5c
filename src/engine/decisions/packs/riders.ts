/**
 * The outcome of a pack is one row, which the worker and the controller treat as that of one call. The outcomes of its jobs are
 * nested in it. This file keeps them in step with that row, and gives them their last form.
 */
import { heldUnknown, type Settlement } from '../outcome/settle.ts';
import type { SettleRow } from '../outcome/settle-row.ts';

/** Changes the outcome of a call, and of each of its jobs. */
export function amend(call: { row: SettleRow }, change: (row: SettleRow) => SettleRow): void {
  const { jobRows } = call.row;
  call.row = jobRows === undefined ? change(call.row) : { ...change(call.row), jobRows: jobRows.map(change) };
}

/** The rows to write for these calls: one for each job. */
export function jobRowsOf(calls: readonly SettleRow[]): readonly SettleRow[] {
  if (calls.every(({ jobRows }) => jobRows === undefined)) return calls;
  return calls.flatMap((call) => call.jobRows?.map(lastForm) ?? call);
}

/** These two rules come after the controller, which may spare a job or blame it. */
function lastForm(row: SettleRow): SettleRow {
  const { inPack, next, outcome, charge } = row;
  if (inPack === undefined || next.kind !== 'done' || next.state !== 'failed') return row;
  // The job has run out of attempts or time, and the API may have applied it.
  if (inPack.isSealed && !inPack.isRepeatable && outcome !== 'rejected') return { ...row, next: heldUnknown };
  if (inPack.isSealed || inPack.size === 1 || outcome !== 'rejected' || charge !== 'none') return row;
  // The pack is to blame for a stop, but probably only one of its jobs is.
  const { cap, ...split } = asSplit(row, inPack.size);
  return { ...row, ...split, inPack: { ...inPack, cap } };
}

/** The job spends nothing, and goes into a pack of at most half the size. After a 5xx, it keeps its backoff. */
export function asSplit(
  { asksFirst: _, ...usual }: Settlement,
  size: number,
  mayBeApplied = false,
): Settlement & { readonly cap: number } {
  return {
    ...usual,
    next:
      usual.next.kind === 'scheduled'
        ? { kind: 'scheduled', delayMs: usual.next.delayMs, reason: null }
        : { kind: 'ready' },
    outcome: 'error',
    charge: 'none',
    effect: mayBeApplied ? 'in_doubt' : 'none',
    outcomeUnknown: false,
    error: `the pack of ${size} jobs was refused as a whole, and is split`,
    ...(!mayBeApplied && { code: 'not_applied' }),
    cap: Math.floor(size / 2),
  };
}
