/** The form for one test call, and its answer or the cause of its failure. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { duration, indentJson, words } from '../format.ts';
import { hasUnsaved, link } from '../route.ts';
import { State } from '../state.tsx';
import { ActsFor } from '../tenants.tsx';
import { Sentence } from '../time.tsx';
import { Field } from './field.tsx';
import { Form, type FormState, InvalidInput } from './form.tsx';
import { jsonIn } from './members.ts';
import { sendTestCall, type TestResult } from './send-test-call.ts';

interface TestCallProps {
  readonly form: FormState;
  readonly upstream: string;
  /** The upstream has no other jobs and no accounts yet. */
  readonly isNew?: boolean;
  readonly otherButtons?: ComponentChildren;
  /** What the user can do next. */
  readonly after?: (succeeded: boolean) => ComponentChildren;
}

const methods = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'].map((method) => [method, method] as const);

export function TestCall({ form, upstream, isNew = false, otherButtons, after }: TestCallProps) {
  const result = useSignal<TestResult | undefined>(undefined);
  const [leaving] = useState(() => new AbortController());
  useEffect(() => () => leaving.abort(), []);
  const { '/method': method = 'GET', '/path': path = '', '/body': body = '', '/partition_key': key } = form.typed.value;

  const run = async () => {
    result.value = undefined;
    if (hasUnsaved.value)
      throw new InvalidInput({ pointer: '', message: 'Save your changes first. The call uses the stored settings.' });
    const hasBody = method !== 'GET' && body.trim() !== '';
    const request = {
      method,
      path: path.trim() || '/',
      ...(hasBody ? { body: jsonIn(body, '/body') } : {}),
      ...(key ? { partition_key: key } : {}),
    };
    result.value = await sendTestCall(upstream, request, { resumes: isNew, signal: leaving.signal });
  };

  return (
    <>
      <Form
        form={form}
        submit="Send the test call"
        run={run}
        otherButtons={
          <>
            <ActsFor />
            {otherButtons}
          </>
        }
      >
        <div class="row">
          <Field form={form} name="/method" kind="choice" label="Method" options={methods} initial="GET" />
          <Field form={form} name="/path" label="Path" placeholder="/" />
        </div>
        {method !== 'GET' && (
          <Field form={form} name="/body" kind="json" label="Body" hint="JSON. The call is real, and takes effect." />
        )}
        {!isNew && <Field form={form} name="/partition_key" label="Account" hint="Optional: its partition key." />}
      </Form>
      <div class="result" aria-live="polite">
        {form.busy.value && <p class="soft">Waiting for the answer …</p>}
        {result.value !== undefined && (
          <>
            <Result {...result.value} />
            {after?.(result.value.job.state === 'succeeded')}
          </>
        )}
      </div>
    </>
  );
}

function Result({ job, wait, advice, lacksKey }: TestResult) {
  const attempt = job.attempts.at(-1);
  const details = <a href={link('jobs', job.job_id)}>Details of the call</a>;
  if (attempt === undefined) {
    return (
      <>
        <h3>
          <State is="not_sent" word="The call was not sent" />
        </h3>
        <p>
          <Sentence text={wait ?? words(job.reason ?? job.state)} />
          {advice && <span class="under">{advice}</span>}
        </p>
        <p class="soft">Sluice will not send it later. {details}</p>
      </>
    );
  }
  const { status, error, message, started_at, ended_at } = attempt;
  const succeeded = job.state === 'succeeded';
  const text = job.response?.excerpt ?? attempt.excerpt;
  return (
    <>
      <h3>
        <State
          is={succeeded ? 'succeeded' : 'failed'}
          word={status === null ? 'The API did not answer' : `The API answered ${status}`}
        />{' '}
        <span class="soft">after {duration(Date.parse(ended_at) - Date.parse(started_at))}</span>
      </h3>
      {!succeeded && (
        <p>
          {adviceFor(status, lacksKey)} <span class="under">{error ?? message}</span>
        </p>
      )}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must reach it to scroll */}
      {text && <pre tabIndex={0}>{indentJson(text)}</pre>}
      <p class="soft">
        {attempt.truncated && 'The answer is longer. '}
        {!succeeded && 'Sluice will not repeat this call. '}
        {details}
      </p>
    </>
  );
}

function adviceFor(status: number | null, lacksKey: boolean): string {
  if (status === null) return 'Check the address.';
  if (lacksKey && [400, 401, 403].includes(status))
    return 'This call had no body, so it lacked the key. Resume the API if it has stopped, and send a call with a body.';
  if (status === 401 || status === 403) return 'The API refuses the credentials. Check the token and its permissions.';
  if (status === 404 || status === 405) return 'Check the method and the path.';
  if (status === 429) return 'The API is reachable, but its quota is spent for now.';
  if (status >= 500) return 'The API has a problem of its own. Try again later.';
  if (status >= 300 && status < 400) return 'Sluice follows no redirect. Check the address and the path.';
  return 'The API refuses this request.';
}
