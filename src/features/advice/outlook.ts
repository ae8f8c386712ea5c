/** Whether a piece of advice leaves something to do at its batch. A poll derives its `conclusion` from this. */
import type { Database } from '../../db/database.ts';
import type { JobFacts } from './job-facts.ts';
import type { Step } from './next-step.ts';
import type { Outlook } from './problem.ts';
import { surveyFailures } from './read-outlook.ts';
import type { Words } from './say.ts';

export interface Finding extends Words {
  readonly outlook: Outlook;
}

export function combineOutlooks(outlooks: ReadonlyArray<Outlook | undefined>): Outlook {
  if (outlooks.includes('open_step')) return 'open_step';
  return outlooks.includes('goes_on') ? 'goes_on' : 'final';
}

export function outlookOfStep(step: Step, { state }: Pick<JobFacts, 'state'>): Outlook {
  switch (step.is) {
    case 'search':
    case 'judge':
    case 'dismiss':
      return 'open_step';
    case 'retry':
    case 'correct':
    case 'fresh_key':
    case 'replace':
    case 'retry_pack':
    case 'look_only':
    case 'poll_again':
      // These are only offered, in case the calls are still wanted.
      return state === 'cancelled' || state === 'expired' ? 'final' : 'open_step';
    case 'see_replacement':
      return 'goes_on';
    case 'none':
    case 'resubmit':
    case 'correction_unsent':
      return state === 'held' ? 'open_step' : 'final';
  }
}

/** For a batch with so many failures that only `/failures` has their steps. */
export async function outlookOfManyFailures(database: Database, batchId: string): Promise<Outlook> {
  const { hasOpen, hasAny } = await surveyFailures(database, batchId);
  if (hasOpen) return 'open_step';
  // A retry may have taken all failures since they were read.
  return hasAny ? 'final' : 'goes_on';
}
