/** Says in one word what the caller of a poll does next. Pure. */

import type { Condition } from '../../engine/decisions/reports/condition.ts';
import type { BatchRefusal, Warnings } from '../advice/batch-facts.ts';
import type { Outlook } from '../advice/problem.ts';
import type { CountedBatch } from './batch-status.ts';

type Conclusion = 'success' | 'action_required' | 'failure';

interface Facts extends Pick<CountedBatch, 'status' | 'stream'> {
  readonly condition: Condition;
  readonly waitsForPerson: boolean;
  readonly refusal?: BatchRefusal | null;
  readonly onlyFailing?: Warnings['onlyFailing'];
}

/** null: poll again. @param outlook undefined: nothing is wrong with the batch */
export function conclusionOf(batch: Facts, outlook: Outlook | undefined): Conclusion | null {
  if (goesOnByItself(batch)) return null;
  if (outlook === undefined) {
    if (batch.status !== 'completed' && batch.status !== 'cancelled') return null;
    return batch.condition.cause === null ? 'success' : 'failure';
  }
  switch (outlook) {
    case 'goes_on':
      return null;
    case 'open_step':
      return 'action_required';
    case 'final':
      return 'failure';
  }
}

export function goesOnByItself(batch: Omit<Facts, 'condition'>): boolean {
  if (batch.status === 'incomplete') return batch.stream === 'writing';
  return batch.status === 'processing' && !batch.waitsForPerson && !batch.refusal?.keepsAll && !batch.onlyFailing;
}
