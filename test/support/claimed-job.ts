/** A job under a lease and an upstream, as the rules of settling and sending take them; a test names only what matters to it. */

import { type Upstream, upstreamSchema } from '../../src/engine/model/definitions/definitions.ts';
import { type ClaimedJob, noCallOptions } from '../../src/engine/model/jobs/job.ts';

export function claimedJob(overrides: Partial<ClaimedJob> = {}): ClaimedJob {
  return {
    step: 'call',
    jobId: '01890a5d-ac96-774b-bcce-b302099a8057',
    correlationId: null,
    batchId: '01890a5d-ac96-774b-bcce-b302099a8000',
    tenant: 'default',
    queue: 'default',
    upstream: 'shop',
    partitionKey: null,
    idempotencyKey: 'ord-1',
    keySource: 'given',
    freshKeys: 0,
    method: 'POST',
    path: '/v1/charges',
    headers: {},
    body: '{"amount":5}',
    bodyIsText: false,
    ...noCallOptions,
    cost: 1,
    permitMs: null,
    startsAtMs: null,
    writeGapMs: null,
    settleFrom: null,
    costs: null,
    slotWaitMs: 0,
    laneId: 1,
    groupId: 1,
    groupSlots: 32,
    prefetched: false,
    counted: false,
    epoch: 1,
    calls: 0,
    attemptsUsed: 0,
    throttles: 0,
    firstSentAgeMs: null,
    outcomeUnknown: false,
    reconcileFailures: 0,
    ...overrides,
  };
}

/** As an operator would write it, defaults filled in. */
export function upstream(definition: Record<string, unknown> = {}): Upstream {
  return upstreamSchema.parse({ base_url: 'https://api.example.test', ...definition });
}
