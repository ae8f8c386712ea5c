/**
 * Asks an API whether a job's earlier call has taken effect, instead of sending that call again.
 *
 * Suppose that `POST /orders` for the reference `A-17` has timed out, at an API without idempotency keys. A repeat
 * could create a second order. So the worker sends a lookup, such as `GET /orders?reference=A-17`. An entry of the
 * upstream's `lookups` describes that request. `decideLookup` says what the response means for the job. If it finds the
 * order, the order is stored as the job's answer.
 */
import { hasParentSegment } from '../../../../system/request/path-segments.ts';
import { splitQuery } from '../../../../system/request/request-rules.ts';
import { keptBytesOf } from '../../../decisions/outcome/answers/answer-body.ts';
import { maxParsedBytes } from '../../../decisions/outcome/answers/answer-json.ts';
import { decideLookup, withoutLookup } from '../../../decisions/outcome/lookups/decide-lookup.ts';
import { findLookup } from '../../../decisions/outcome/lookups/lookup.ts';
import { elementAnswer } from '../../../decisions/packs/element-answer.ts';
import { buildQuestion, invalidPath } from '../../../decisions/requests/question.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { JobAt } from '../../../model/jobs/job.ts';
import { responseToStore, toRow } from '../attempt-row.ts';
import type { OpenStep } from '../step.ts';

export function openLookup(job: JobAt<'lookup'>, upstream: Upstream): OpenStep {
  const lookup = findLookup(job, upstream);
  return {
    job,
    refuse: () => (lookup ? null : withoutLookup(job)),
    build(ofAccount, sources, traceparent) {
      const { path } = lookup!;
      if (hasDotSegment(path)) return invalidPath('the lookup would lead to another path');
      return buildQuestion({ path, keepBytes: maxParsedBytes }, job, ofAccount, sources, traceparent);
    },
    read(ended, context) {
      const { result, accept } = ended;
      const { record, ...settlement } = decideLookup(job, upstream, result, context);
      if (record === undefined || result.kind !== 'answered')
        return toRow(job, upstream, settlement, { ...ended, response: null });
      const answer = elementAnswer(result.answer, record, keptBytesOf(upstream));
      // The record that was found is stored as if it were the response to the job's call. With `rule` null, it is also
      // checked for signs of an error. If the lookup has rules of its own, these have already judged it.
      const outcome = settlement.verdict === 'applied' ? 'success' : 'rejected';
      const asResponse = { ...settlement, outcome, rule: lookup?.entry.rules ? 0 : null } as const;
      const response = responseToStore(answer, upstream, asResponse, { job, accept });
      return toRow(job, upstream, settlement, { ...ended, result: { ...result, answer }, response });
    },
  };
}

/** URL parsers also remove a single dot between slashes. */
function hasDotSegment(path: string): boolean {
  const [pathname] = splitQuery(path);
  return hasParentSegment(pathname) || /\/(?:\.|%2e)(?:\/|$)/i.test(pathname);
}
