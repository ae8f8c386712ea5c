/**
 * The job's own call. A `follow` rule may accept it, or a list of `packs` may refuse it. Otherwise, `decideSettlement` says what the
 * response means for the job.
 */

import { decideAcceptance } from '../../../decisions/operations/accept.ts';
import { maxParsedBytes } from '../../../decisions/outcome/answers/answer-json.ts';
import { decideSettlement, refuseLateResend } from '../../../decisions/outcome/settle.ts';
import { decideAlone, findLoneElement } from '../../../decisions/packs/decide-alone.ts';
import { sharedAnswer } from '../../../decisions/packs/element-answer.ts';
import { buildOutboundRequest } from '../../../decisions/requests/build-request.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { JobAt } from '../../../model/jobs/job.ts';
import { responseToStore, toRow } from '../attempt-row.ts';
import type { OpenStep } from '../step.ts';

export function openCall(job: JobAt<'call'>, upstream: Upstream): OpenStep {
  const element = findLoneElement(job, upstream);
  return {
    job,
    refuse: () => refuseLateResend(job, upstream),
    build(ofAccount, sources, traceparent) {
      const request = buildOutboundRequest(job, ofAccount, sources, traceparent);
      if (element === null || 'kind' in request) return request;
      // The lists are read, whatever the upstream stores.
      return { ...request, keepBytes: Math.max(request.keepBytes, maxParsedBytes) };
    },
    read({ result, endedAfterMs, callMs, accept }, context) {
      const accepted = decideAcceptance(job, upstream, result, context);
      const refusal = accepted ? null : element && decideAlone(job, upstream, element, result, context);
      const settlement = accepted ?? refusal?.settlement ?? decideSettlement(job, upstream, result, context);
      if (result.kind !== 'answered') {
        return toRow(job, upstream, settlement, { result, response: null, endedAfterMs, callMs });
      }
      const kept = element === null ? result : { ...result, answer: sharedAnswer(result.answer, 1, upstream) };
      const stored = responseToStore(kept.answer, upstream, settlement, { job, accept });
      const response = refusal && stored.missing !== 'none' ? { ...stored, message: refusal.message } : stored;
      return toRow(job, upstream, settlement, { result: kept, response, endedAfterMs, callMs });
    },
  };
}
