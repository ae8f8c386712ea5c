/**
 * The interface between `run-attempt.ts` and the kinds of request that a worker can send for a job.
 *
 * Usually the step is the job's own call. After a lost response, it may be a search for the record that the call has
 * created. After a 202, it may be a poll for the result. Each step has a module in `steps`. `run-attempt.ts` asks it to
 * `build` the request, sends that, and asks it to `read` the result into a row to store.
 */
import type { NotSent } from '../../decisions/credentials/fill-secrets.ts';
import type { SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { SettleContext, Settlement } from '../../decisions/outcome/settlement.ts';
import type { RequestSources } from '../../decisions/requests/finish-request.ts';
import type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { CallResult } from '../../model/jobs/outcome.ts';

export interface OpenStep {
  /** The job. For a bulk call, this is its first job, with the body and the rate limit costs of the whole call. */
  readonly job: ClaimedJob;
  /** Returns an outcome if the request must not be sent at all. null: it may be sent. */
  refuse?(): Settlement | null;
  /** @param upstream its definition, with the address and headers of the job's account applied */
  build(upstream: Upstream, sources: RequestSources, traceparent: string): OutboundRequest | NotSent;
  /** Reads the events of a response that is an event stream. Without this method, `withEvents` does. */
  readEvents?(sent: CallResult): CallResult;
  read(ended: EndedRequest, context: SettleContext): SettleRow;
}

export interface EndedRequest {
  readonly result: CallResult;
  /** The time from the claim of the job to the end of the request. */
  readonly endedAfterMs: number;
  /** The same time, less any wait for the request's planned start. */
  readonly callMs: number;
  /** The request's Accept header. A request that sends JSON without that header counts as accepting JSON. */
  readonly accept: string | undefined;
}
