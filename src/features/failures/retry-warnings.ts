/** What a retry of many jobs says about the jobs that it skips. */
import type { Warnings } from '../actions/act-on-jobs.ts';
import type { RetryOutcome } from './retry-jobs.ts';

const nextStep = (jobId: string): string => `For the first one, see GET /v1/jobs/${jobId}/explain.`;

export const lookOnlyRule = 'look_only takes only a job in doubt whose own calls an entry of "lookups" can decide';

/** @param unproven the first job that `safe_to_retry` has left out for its own calls. @param outOfOrder one that keeps others back */
export function warnOfUnsafe(unproven: string | undefined, outOfOrder: string | undefined): Warnings {
  const warnings: Warnings = {};
  if (unproven !== undefined)
    warnings.unproven = `safe_to_retry leaves out the jobs whose calls may have taken effect. ${nextStep(unproven)}`;
  if (outOfOrder !== undefined)
    warnings.outOfOrder = `safe_to_retry skips the jobs whose retry would change the order of their ordering key or FIFO lane. First decide or dismiss the job in their way: GET /v1/jobs/${outOfOrder}/explain`;
  return warnings;
}

export function warnOfDoubts([first]: readonly string[]): Warnings {
  if (first === undefined) return {};
  const skips =
    'This retry skips the jobs that in_doubt counts, and the later jobs of their ordering keys, because it could apply their calls twice.';
  return { in_doubt: `${skips} Decide about each job in doubt before you retry the rest. ${nextStep(first)}` };
}

export function howToRetryPack(packId: string): string {
  const body = JSON.stringify({ filter: { state: 'held', pack_id: packId } });
  return `A part of a pack would get a new key, so the API could apply it twice. To repeat the whole pack under its key, send POST /v1/jobs/retry with ${body}`;
}

export function warnOfPacks([first]: readonly string[]): Warnings {
  if (first === undefined) return {};
  return { packs: `This retry skips each held pack of which it selects only some jobs. ${howToRetryPack(first)}` };
}

export function warnOfUnwanted([first]: readonly { readonly state: string }[]): Warnings {
  if (first === undefined) return {};
  return {
    unwanted: `This retry skips cancelled or expired jobs. If you still want their calls, retry with their state as a filter, such as "${first.state}".`,
  };
}

export function warnOfSkips(jobIds: readonly string[], outcomes: readonly RetryOutcome[]): Warnings {
  const warnings: Warnings = {};
  for (const [at, outcome] of outcomes.entries()) {
    const text = describeSkip(jobIds[at]!, outcome);
    if (text !== null) warnings[outcome.kind] ??= text;
  }
  return warnings;
}

function describeSkip(jobId: string, outcome: RetryOutcome): string | null {
  switch (outcome.kind) {
    case 'outcome_unknown':
      return `With fresh_key, this retry skips the jobs whose outcome is unknown. ${nextStep(jobId)}`;
    case 'excluded':
      return `This retry skips jobs, because ${outcome.why}.`;
    case 'no_lookup':
      return `${lookOnlyRule}, and skips the others. ${nextStep(jobId)}`;
    case 'repeated':
      return `This retry skips each job whose call another job with the same key may have made since. For the first one, that is the job ${outcome.by}. Dismiss the skipped job with POST /v1/jobs/${jobId}/dismiss.`;
    default:
      return null;
  }
}
