/**
 * Lets a live call use the pipeline of a job's attempt.
 *
 * The caller (`live/attempt.ts`) supplies the request. `decideSettlement` classifies the response as it does for a job,
 * so a 429 begins a cooldown too. But the response is not stored, and a lost one leads to no search for its record.
 * `relay.ts`, `ticket-row.ts` and `tickets.ts` in `live` say whether the call is repeated.
 */

import { decideSettlement } from '../../../decisions/outcome/settle.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../model/jobs/job.ts';
import { toRow } from '../attempt-row.ts';
import type { OpenStep } from '../step.ts';

/** The caller has the request, and sees the body of the response as it passes. */
export type LiveCaller = Required<Pick<OpenStep, 'build' | 'readEvents'>>;

export function openLive(job: ClaimedJob, upstream: Upstream, caller: LiveCaller): OpenStep {
  // The caller needs the whole body, and decides by itself what follows an error.
  const answers = { ...upstream.answers, keep: 'full' } as const;
  const settings: Upstream = {
    ...upstream,
    idempotency_header: null,
    lookups: undefined,
    on_unknown: 'resend',
    answers,
  };
  return {
    ...caller,
    job,
    read(ended, context) {
      const decided = decideSettlement(job, settings, ended.result, context);
      return toRow(job, settings, decided, { ...ended, response: null });
    },
  };
}
