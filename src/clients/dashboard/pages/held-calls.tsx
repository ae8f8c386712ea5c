/** The question before held jobs are sent again, and its other answer: a receipt that says that the call went through. */

import { useRef, useState } from 'preact/hooks';
import { signsOfEffect } from '../../../system/effect-question.ts';
import type { JobSummary, LookUpReceiptsData } from '../../library/generated/api-types.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { counted } from '../format.ts';
import { readAnswer } from '../held/answer.ts';
import { nameOf } from './label.tsx';

export function MayRepeat({ jobs, state = 'held' }: { readonly jobs: number; readonly state?: JobSummary['state'] }) {
  return (
    <p>
      <strong>{counted(jobs, `${state} call`)} may have taken effect already.</strong> A retry can repeat the effect.
      Check that at the API first. If a call went through, record that instead.
      <span class="under">{signsOfEffect()}</span>
    </p>
  );
}

/** @param body JSON text. undefined: the job gets no answer. A job shows its `response` only if that has a status. */
export function putReceipt({ idempotency_key: key }: JobSummary, body: string | undefined): Promise<unknown> {
  const answer = body === undefined ? {} : { status: 200, body };
  return call('PUT', '/v1/receipts', { query: { key }, body: { ...answer, note: 'Recorded in the dashboard' } });
}

/** A receipt and `replaces` name a job by its key. Once that has expired, they could reach a newer job with the same key. */
export async function requireOwnKey({ job_id, idempotency_key }: JobSummary): Promise<void> {
  const { items } = await call<LookUpReceiptsData>('POST', '/v1/receipts/lookup', {
    body: { keys: [idempotency_key] },
  });
  if (items.some((receipt) => 'job_id' in receipt && receipt.job_id === job_id)) return;
  throw new Error('Nothing was changed, because the idempotency key of this job has expired. You can dismiss the job.');
}

export function WentThrough({ job }: { readonly job: JobSummary }) {
  const written = useRef('');
  const run = async () => {
    const answer = readAnswer(written.current);
    if (answer.is === 'wrong') throw new Error(`Nothing was recorded. ${answer.why}`);
    if (answer.is === 'undecided') return `The job stays ${job.state}.`;
    await requireOwnKey(job);
    await putReceipt(job, answer.is === 'given' ? answer.body : undefined);
    return `Recorded that ${nameOf(job)} went through. The job has succeeded, and is not sent again.`;
  };
  return (
    <Action run={run} ask={async () => <AnswerField written={written} />}>
      It went through
    </Action>
  );
}

function AnswerField({ written }: { readonly written: { current: string } }) {
  const [text, setText] = useState(written.current);
  written.current = text;
  const answer = readAnswer(text);
  return (
    <div class="held">
      <p>The job ends as succeeded, without another call. This cannot be undone.</p>
      <p class="under">{signsOfEffect()}</p>
      <label>
        The API’s answer: the new id, or JSON
        <textarea rows={3} spellcheck={false} value={text} onInput={(event) => setText(event.currentTarget.value)} />
      </label>
      <p class="under" aria-live="polite">
        {answer.is === 'wrong' && answer.why}
        {answer.is === 'empty' && 'Without an answer, the application learns only that the call has succeeded.'}
        {answer.is === 'given' && `The application gets ${answer.body.slice(0, 200)}`}
      </p>
    </div>
  );
}
