/** The problem of lookups and polls that the API refuses (sql/reports/refused-questions.sql). Pure. */
import { accountsOf, because, numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import { cureOfStop, problem } from './problem-of.ts';
import type { RefusedQuestions } from './read-snapshot.ts';
import type { Problem } from './schemas.ts';

export function refusedQuestions({ error, ...group }: RefusedQuestions, now: Date): Problem {
  const { name: upstream, tenant, jobs, since, job_id, status } = group;
  const stop = {
    ...group,
    is: 'stop',
    until: null,
    message: error,
    refused: false,
    room: 0,
    has_untried: false,
    response: null,
  } as const;
  const { words, only: partition_key } = accountsOf(stop);
  const title = `${upstream} refuses the lookups or polls of ${numberOfJobs(jobs)}${words}${because(error ?? status, null)}.`;
  const subject = { upstream, tenant, partition_key, jobs, since, job_id };
  return problem({ kind: 'stopped', needs_action: true, title, ...subject, ...cureOfStop(stop, now) });
}
