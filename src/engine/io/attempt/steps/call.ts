/** The job's own call. A `follow` rule may accept it. Otherwise, `decideSettlement` says what the response means for the job. */
import { decideAcceptance } from '../../../decisions/operations/accept.ts';
import { decideSettlement, refuseLateResend } from '../../../decisions/outcome/settle.ts';
import { refuseUnknownAccount } from '../../../decisions/outcome/unknown-account.ts';
import { buildOutboundRequest } from '../../../decisions/requests/build-request.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { JobAt } from '../../../model/jobs/job.ts';
import { responseToStore, toRow } from '../attempt-row.ts';
import type { OpenStep } from '../step.ts';

export function openCall(job: JobAt<'call'>, upstream: Upstream): OpenStep {
  return {
    job,
    refuse: () => refuseUnknownAccount(job, upstream) ?? refuseLateResend(job, upstream),
    build: (ofAccount, sources, traceparent) => buildOutboundRequest(job, ofAccount, sources, traceparent),
    async read({ result, endedAfterMs, callMs, accept }, context) {
      const settlement =
        decideAcceptance(job, upstream, result, context) ?? decideSettlement(job, upstream, result, context);
      const response =
        result.kind === 'answered' ? await responseToStore(result.answer, upstream, settlement, { job, accept }) : null;
      return toRow(job, upstream, settlement, { result, response, endedAfterMs, callMs });
    },
  };
}
