/** Says in one word what the caller of a poll does next. Pure. */
import type { Finding } from '../advice/outlook.ts';
import type { BatchProgress } from './get-batch.ts';

export const conclusions = ['success', 'action_required', 'failure'] as const;

/** null: poll again. @param advice of this batch, from `adviceFor` */
export function conclusionOf(batch: BatchProgress, advice: Finding | undefined): (typeof conclusions)[number] | null {
  if (goesOnByItself(batch)) return null;
  if (advice === undefined) {
    if (batch.condition.state === 'completed') return 'success';
    // Failures without advice were repaired between two reads of this poll.
    return batch.status === 'cancelled' ? 'failure' : null;
  }
  switch (advice.outlook) {
    case 'goes_on':
      return null;
    case 'open_step':
      return 'action_required';
    case 'final':
      return 'failure';
  }
}

export function goesOnByItself(batch: Pick<BatchProgress, 'status' | 'waitsForPerson' | 'stream'>): boolean {
  if (batch.status === 'incomplete') return batch.stream === 'writing';
  return batch.status === 'processing' && !batch.waitsForPerson;
}
