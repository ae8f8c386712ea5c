/** The title of a problem: one sentence with the count and the API's own message. Pure. */
import { numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import type { JobFacts } from './job-facts.ts';
import { piece, type Words, words } from './say.ts';

/** How a job has ended, or why it is held. */
export type Example = Pick<JobFacts, 'state' | 'reason' | 'status' | 'message'> & { readonly operationEnded?: boolean };

const maxMessageLength = 160;

/** Such as `25 jobs failed with 422: "The postcode is unknown"`. */
export function titleOfJobs(jobs: number, example: Example): string {
  return `${numberOfJobs(jobs)} ${describeEnd(example, jobs).text}`;
}

export function describeEnd({ state, reason, status, message, operationEnded }: Example, jobs = 1): Words {
  if (state === 'cancelled') return words`${were(jobs)} cancelled`;
  if (state === 'expired') return words`expired`;
  const verb = state === 'held' ? `${jobs === 1 ? 'is' : 'are'} held` : 'failed';
  // The status is that of a poll, which is 200 even if the work has failed.
  if (operationEnded) return words`${verb} after the API had accepted the call${quoted(message)}`;
  const hadNoResponse = reason === 'outcome_unknown' || reason === 'attempts_exhausted';
  const cause = hadNoResponse ? 'without a response' : `(${reason?.replaceAll('_', ' ')})`;
  return words`${verb} ${status === null ? cause : `with ${status}`}${quoted(message)}`;
}

export function were(count: number): string {
  return count === 1 ? 'was' : 'were';
}

export function quote(message: string | null): string {
  return quoted(message).text;
}

export function quoted(message: string | null): Words {
  return words`${message && words`: ${piece('quote', JSON.stringify([...message].slice(0, maxMessageLength).join('')))}`}`;
}
