/** In an outage, the GET of `outage.probe_path`, for which a job lends its lease. `decidePathProbe` reads the response. */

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
