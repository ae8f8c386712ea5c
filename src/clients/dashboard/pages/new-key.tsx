/** The two ways to send a job's call under another idempotency key: unchanged, or as a corrected item. */

import { useRef } from 'preact/hooks';
import { systemClock } from '../../../system/clock.ts';
import { signsOfEffect } from '../../../system/effect-question.ts';
import { advisedRetry } from '../../library/advice/advised-retry.ts';
import type { BatchAnswer, Explanation, Job } from '../../library/generated/api-types.ts';
import { Action } from '../action.tsx';
import { call, clockAheadMs, read } from '../api.ts';
import { asksIfWanted } from '../next-step.tsx';
import { requireOwnKey } from './held-calls.tsx';
import { buildReplacement, draftReplacement } from './replacement.ts';

export function NewKeyActions({ job, advised }: { readonly job: Job; readonly advised: Explanation }) {
  const needsCorrection = advised.step === 'correct';
  // The service names a fresh key for a refusal once the API may have stored it.
  const mayNeedKey = needsCorrection ? advised.advised_requests?.some(({ body }) => body.fresh_key) : !advised.keyless;
  return (
    <>
      {job.last_call?.status != null && !job.retry_polls && mayNeedKey && <FreshKey job={job} />}
      <Replace job={job} main={needsCorrection && advisedRetry(advised) !== undefined && !asksIfWanted(advised)} />
    </>
  );
}

function FreshKey({ job }: { readonly job: Job }) {
  const ask = async () => (
    <p>
      Use this if the API replays an error that it has stored under the job’s idempotency key. Sluice retries the job
      under a new key, so the API takes it for a new call.
    </p>
  );
  const run = async () => {
    await call('POST', `/v1/jobs/${job.job_id}/retry`, { body: { fresh_key: true } });
    return 'The job will run again, with a fresh idempotency key.';
  };
  const confirmation = job.in_doubt ? 'The API’s records show that no earlier call went through' : undefined;
  return (
    <Action ask={ask} run={run} confirmation={confirmation}>
      Use a fresh key
    </Action>
  );
}

export function Replace({ job, main = false }: { readonly job: Job; readonly main?: boolean }) {
  const field = useRef<HTMLTextAreaElement>(null);
  const ask = async () => {
    const response = await read(`/v1/jobs/${job.job_id}`, 'application/json');
    const draft = draftReplacement(await response.text(), systemClock.wallMs() + clockAheadMs.value);
    return (
      <div class="held">
        <p>
          Sluice submits this item in a new batch, and never sends the old job again.{' '}
          {job.in_doubt && <strong>The old call may have taken effect. Check that at the API first.</strong>}
          {job.in_doubt && <span class="under">{signsOfEffect()}</span>}
        </p>
        <label>
          The corrected item
          <textarea ref={field} rows={12} spellcheck={false} defaultValue={draft} />
        </label>
        <p class="under">If the job had its own timeout_ms or max_attempts, add them.</p>
      </div>
    );
  };
  const run = async () => {
    const body = buildReplacement(field.current!.value, job.idempotency_key);
    await requireOwnKey(job);
    const { items, warnings = [] } = await call<BatchAnswer>('POST', '/v1/batches', { body });
    const { errors = [] } = items[0]!;
    const issues = errors.map(({ pointer, message }) => `${pointer?.replace('/items/0', '') ?? ''} ${message}`);
    if (issues.length > 0) throw new Error(`Nothing was replaced: ${issues.join('; ')}`);
    const { replaced_by } = await call<Job>('GET', `/v1/jobs/${job.job_id}`);
    if (replaced_by === null) throw new Error('Nothing was replaced. Give the item a new idempotency key.');
    const { state } = await call<Job>('GET', `/v1/jobs/${replaced_by}`);
    return [`Replaced the job.${state === 'held' ? ' The new job is held until you retry it.' : ''}`, ...warnings].join(
      ' ',
    );
  };
  return (
    <Action main={main} ask={ask} run={run}>
      Replace
    </Action>
  );
}
