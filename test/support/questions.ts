import { buildQuestion, questionOf } from '../../src/engine/decisions/requests/question.ts';

/** The request that a job sends after a call of it was lost. */
export function buildSearch(claimed, upstream, sources, traceparent = '') {
  const job = { ...claimed, outcomeUnknown: true };
  return buildQuestion(questionOf(job, upstream, sources), job, upstream, sources, traceparent);
}
