/** The step that the service has chosen, in words for a page with buttons. Its longer advice is folded away. */
import { type Advised, advisedRetry, needsConsent, needsNoSearch } from '../library/advice/advised-retry.ts';
import type { FailureGroup } from '../library/generated/api-types.ts';
import { retryPollsNote } from '../library/held-jobs.ts';
import { Advice } from './advice.tsx';
import { link } from './route.ts';

/** null: the advice needs no other words. */
const stepWords: Record<FailureGroup['step'], string | null> = {
  retry: 'Retry once the cause is fixed.',
  correct:
    'If an item is wrong, correct it with the Replace button of its job. A retry helps only after another cause is fixed.',
  fresh_key: 'The API keeps giving this error for the same key, so the calls need new keys.',
  search: 'The API may have applied a call. Check there whether it has taken effect before you retry.',
  poll_again: retryPollsNote,
  dismiss: 'Another job has used the same key since, so dismiss instead of retrying.',
  retry_pack: null,
  judge: null,
  look_only: 'The API may have applied a call. Sluice can search for its record.',
  replace: null,
  resubmit: null,
  see_replacement: null,
  correction_unsent: null,
  none: null,
};

export const ifStillWanted =
  'Retry only if you still want the calls. They arrive after the calls that were sent since, and can overwrite a newer value.';

export function asksIfWanted({ advised_requests = [] }: Advised): boolean {
  // After a failed retry, only the way to give up is listed.
  if (advised_requests.length === 1 && advised_requests[0]?.when === 'not_wanted') return true;
  return advised_requests.some(needsConsent);
}

export function NextStep({ advised }: { readonly advised: Advised }) {
  const { step_job_id: forJob } = advised;
  if (forJob !== undefined)
    return (
      <p>
        To keep the order, begin with <a href={link('jobs', forJob)}>the first unsuccessful job</a>.
      </p>
    );
  const summary = summarise(advised);
  const advice = <Advice of={advised} />;
  if (!summary) return <p>{advice}</p>;
  return (
    <details>
      <summary>{summary}</summary>
      <p>{advice}</p>
    </details>
  );
}

function summarise(advised: Advised): string | null {
  const { step = 'none' } = advised;
  const isRetry = step === 'retry' || step === 'correct';
  if (isRetry && advisedRetry(advised) === undefined) return null;
  if (step === 'search' && advised.advised_requests?.some(needsNoSearch))
    return `${stepWords.search} Some of these jobs need no search.`;
  if (!stepWords[step] || !asksIfWanted(advised)) return stepWords[step];
  return isRetry ? ifStillWanted : `${stepWords[step]} ${ifStillWanted}`;
}
