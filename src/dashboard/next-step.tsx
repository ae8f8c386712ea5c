/** The step that the service has chosen, in words for a page with buttons. Its advice has the request, and is folded away. */
import type { FailureGroup } from '../client/api-types.ts';
import { retryPollsNote } from '../client/held-jobs.ts';
import { link } from './route.ts';

/** null: the advice needs no other words. */
const stepWords: Record<FailureGroup['step'], string | null> = {
  retry: 'Retry once the cause is fixed.',
  correct:
    'If an item is wrong, send a correction from the page of its job. A retry helps only after another cause is fixed.',
  fresh_key: 'The API keeps giving this error for the same key, so the calls need new keys.',
  search: 'The API may have applied a call. Look for its record there before you retry.',
  poll_again: retryPollsNote,
  dismiss: 'Another job has used the same key since, so dismiss instead of retrying.',
  retry_pack: null,
  judge: null,
  look_only: null,
  replace: null,
  resubmit: null,
  see_replacement: null,
  correction_unsent: null,
  none: null,
};

export function NextStep({
  step,
  advice,
  forJob,
}: Pick<FailureGroup, 'step' | 'advice'> & { readonly forJob?: string | undefined }) {
  if (forJob !== undefined)
    return (
      <p>
        To keep the order, begin with <a href={link('jobs', forJob)}>the first unsuccessful job of the record</a>.
      </p>
    );
  if (!stepWords[step]) return <p>{advice}</p>;
  return (
    <details>
      <summary>{stepWords[step]}</summary>
      <p>{advice}</p>
    </details>
  );
}
