/**
 * The worker reports the outcome of a pack as one row, so that a 429 for 100 jobs counts as one throttle. The outcomes
 * of the jobs are nested in that row, as `jobRows`.
 *
 * A later decision can change the row, for example because an outage gives the attempt back. `amend` then changes each
 * job's row too. At the end, `jobRowsOf` returns the rows to write, one for each job. `halved` and `asSplit` send a job
 * again in a pack of half the size, to isolate a bad record.
 */

import type { SettleRow } from '../outcome/settle-row.ts';
import { heldUnknown, type Settlement } from '../outcome/settlement.ts';

/**
 * Applies `change` to the row of a call, and to the row of each of its jobs. If the call counts as having had no
 * effect, a job that the API may have applied anyway (`isInDoubt`) keeps its row.
 */
export function amend(call: { row: SettleRow }, change: (row: SettleRow) => SettleRow): void {
  const { jobRows, effect } = call.row;
  const ofJob = (row: SettleRow) => (row.inPack?.isInDoubt && effect === 'none' ? row : change(row));
  call.row = jobRows === undefined ? change(call.row) : { ...change(call.row), jobRows: jobRows.map(ofJob) };
}

/**
 * Whether the call was a pack that can go again in halves. It must have several jobs without results of their own. It
 * must not be sealed.
 */
export function canHalve({ jobRows }: SettleRow): boolean {
  return (
    jobRows?.every(({ inPack }) => inPack && inPack.size > 1 && !inPack.isSealed && inPack.list === undefined) === true
  );
}

export function halved(row: SettleRow): SettleRow {
  const { inPack } = row;
  return inPack === undefined ? row : { ...row, inPack: { ...inPack, isSealed: false, cap: halfOf(inPack.size) } };
}

export function halfOf(size: number): number {
  return Math.floor(size / 2);
}

/** The rows to write for these calls: one for each job. */
export function jobRowsOf(calls: readonly SettleRow[]): readonly SettleRow[] {
  if (calls.every(({ jobRows }) => jobRows === undefined)) return calls;
  return calls.flatMap((call) => call.jobRows?.map(lastForm) ?? call);
}

/**
 * The last corrections to a job's row. They run after ../targets/controller.ts, which may give an attempt back or fail
 * the job.
 */
function lastForm(row: SettleRow): SettleRow {
  const { inPack, next, outcome, charge } = row;
  // Packs that are too large can fail like an outage. An outage gives each attempt back, so they would never shrink
  // unless they are halved here.
  if (inPack?.splitsIfExcused && charge === 'none') return halved(row);
  if (inPack === undefined || next.kind !== 'done' || next.state !== 'failed') return row;
  // The pack got a response such as a 401 while other calls succeed. Probably only one of its jobs is the cause, so the
  // pack splits.
  const isBlamed = inPack.size > 1 && outcome === 'rejected' && charge === 'none';
  // An earlier call of this sealed pack may have applied the job. So the job is held for a person instead of failing.
  if (inPack.isSealed && !inPack.isRepeatable && (isBlamed || outcome !== 'rejected'))
    return { ...row, next: heldUnknown };
  return isBlamed ? halved({ ...row, ...asSplit(row, inPack.size) }) : row;
}

/** The job spends nothing, and goes into a pack of at most half the size. After a 5xx, it keeps its backoff. */
export function asSplit(
  { asksFirst: _, mayBeLost: __, ...usual }: Settlement,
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
    cap: halfOf(size),
  };
}
