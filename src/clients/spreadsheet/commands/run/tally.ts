/**
 * Makes the last line of `sluice run`, such as "This run sent 8 calls; 192 answers came from earlier runs." A batch
 * also has the jobs of earlier runs, so a job counts as sent only if it has more attempts than the plan saw before this
 * run. The attempts come from the job's receipt.
 */

import { counted } from '../../../../system/counted.ts';
import type { SluiceClient } from '../../../library/index.ts';
import { HashIndex, hashOf } from '../../submission/hash-index.ts';
import type { Plan } from '../../submission/plan-submission.ts';
import { inLookups, receiptsOf } from '../../submission/receipts.ts';

export interface Tally {
  /** The jobs for which this run made an attempt. */
  readonly sent: number;
  /** The rows whose answer was there before this run. */
  readonly earlier: number;
}

export async function tally(client: SluiceClient, batchId: string, plan: Plan, signal: AbortSignal): Promise<Tally> {
  const sent = new HashIndex();
  let earlier = 0;
  for await (const items of inLookups(client.batchItems(batchId, {}, { signal }))) {
    const withJob = items.filter(({ verdict }) => verdict === 'accepted' || verdict === 'duplicate');
    const open = withJob.filter(({ index }) => plan.succeeded[index] === 0);
    earlier += withJob.length - open.length;
    const receipts = await receiptsOf(
      client,
      open.map(({ idempotency_key }) => idempotency_key!),
      signal,
    );
    for (const [at, { index, job_id, job_state }] of open.entries()) {
      if ((receipts[at]?.attempts ?? 0) > plan.attempts[index]!) sent.set(hashOf(job_id!));
      else if (job_state === 'succeeded' || job_state === 'failed') earlier += 1;
    }
  }
  return { sent: sent.size, earlier };
}

/**
 * If nothing was sent, the line suggests `--again`. It does not if a row was refused or has succeeded without an
 * answer: the user might try `--again` for that row, and would repeat every call.
 */
export function tallyLine(
  {
    sent,
    earlier,
    unanswered,
    isPacked,
  }: Tally & { readonly unanswered: number; readonly isPacked?: boolean | undefined },
  hasUnsentRows: boolean,
): string {
  const before = `${counted(earlier, unanswered === 0 ? 'answer' : 'result')} came from earlier runs`;
  if (sent > 0)
    return `This run sent ${isPacked ? `${counted(sent, 'row')} in packs` : counted(sent, 'call')}; ${before}.`;
  return `This run sent nothing (0 calls); ${before}.${earlier > 0 && unanswered === 0 && !hasUnsentRows ? ' To send everything anew, add --again.' : ''}`;
}

/** For rows that were skipped because the input's `state` column shows `succeeded`, although Sluice knows no call. */
export function takenLines(rows: number): string[] {
  if (rows === 0) return [];
  return [
    `${counted(rows, 'row')} ${rows === 1 ? 'was' : 'were'} taken on the file's word: shown as succeeded, with no known call.`,
  ];
}
