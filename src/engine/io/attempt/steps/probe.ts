/**
 * Tests whether an API is back after an outage, without risking the call of a job.
 *
 * If the upstream has an `outage.probe_path` such as `/health`, the worker probes with a GET of that path. Each request
 * needs a lease, so the claim leases a waiting job for the probe, but the job's own call is not sent. `decidePathProbe`
 * says what the response means.
 */

import { decidePathProbe } from '../../../decisions/outcome/outages/path-probe.ts';
import { buildQuestion, invalidPath } from '../../../decisions/requests/question.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { JobAt } from '../../../model/jobs/job.ts';
import { toRow } from '../attempt-row.ts';
import type { OpenStep } from '../step.ts';

export function openProbe(job: JobAt<'probe'>, upstream: Upstream): OpenStep {
  return {
    job,
    build(ofAccount, sources, traceparent) {
      const path = ofAccount.outage?.probe_path;
      if (path == null) return invalidPath('the upstream has no probe_path any more');
      return buildQuestion({ path }, job, ofAccount, sources, traceparent);
    },
    read: (ended, context) =>
      toRow(job, upstream, decidePathProbe(job, upstream, ended.result, context), { ...ended, response: null }),
  };
}
