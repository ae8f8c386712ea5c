/** Turns an answer of the model into the row that a worker would write (see src/engine/io/attempt/run-attempt.ts). */

import { failedAsInOutage } from '../../../../src/engine/decisions/outcome/outages/outage.ts';
import { readQuota } from '../../../../src/engine/decisions/outcome/quotas/rate-headers.ts';
import { ifRefused } from '../../../../src/engine/decisions/outcome/quotas/refusal.ts';
import { decideSettlement } from '../../../../src/engine/decisions/outcome/settle.ts';
import type { SettleRow } from '../../../../src/engine/io/settle/settle-jobs.ts';
import type { Upstream } from '../../../../src/engine/model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import type { CallResult } from '../../../../src/engine/model/jobs/outcome.ts';
import { settleRow } from '../../../support/claims.ts';
import type { Reply } from './scenario.ts';

export interface Circumstances {
  readonly sentAfterMs: number;
  readonly endedAfterMs: number;
  readonly random01: number;
}

export function rowOf(
  job: ClaimedJob,
  upstream: Upstream,
  reply: Reply,
  { sentAfterMs, endedAfterMs, random01 }: Circumstances,
): SettleRow {
  const result = resultOf(reply, sentAfterMs);
  const settlement = decideSettlement(job, upstream, result, { random01, nowWallMs: 0 });
  const status = result.kind === 'answered' ? result.answer.status : null;
  const quota = readQuota(upstream.rate_headers, headersOf(reply), { nowMs: 0, capMs: 60_000, cost: 1 });
  const lastsUntilReset = settlement.throttle?.delayMs === null && quota?.calls === 0;
  return settleRow(job, {
    ...settlement,
    ...(lastsUntilReset && { throttle: { delayMs: quota.resetMs, header: quota.header } }),
    ...(job.token !== undefined && { tokenVersion: job.token.version }),
    status,
    quota,
    sentAfterMs: result.kind === 'not_sent' ? null : sentAfterMs,
    endedAfterMs,
    outage: failedAsInOutage(result, settlement, job.step) ? upstream.outage : null,
    ifRefused: ifRefused(job, upstream, settlement, status),
  });
}

function resultOf(reply: Reply, sentAfterMs: number): CallResult {
  const { status } = reply;
  if (status === 'no connection') return { kind: 'not_sent', code: 'ECONNREFUSED', error: status };
  if (status === 'timeout') return { kind: 'no_answer', reason: status, error: status, sentAfterMs };
  const empty = { body: Buffer.alloc(0), complete: true, excerpt: '', truncated: false, sha256: '' };
  return { kind: 'answered', answer: { ...empty, status, headers: headersOf(reply) }, sentAfterMs };
}

function headersOf({ retryAfterS, quota }: Reply): Record<string, string> {
  return {
    ...(retryAfterS !== undefined && { 'retry-after': String(retryAfterS) }),
    ...(quota && {
      'x-ratelimit-limit': String(quota.size),
      'x-ratelimit-remaining': String(quota.left),
      'x-ratelimit-reset': String(quota.resetS),
    }),
  };
}
