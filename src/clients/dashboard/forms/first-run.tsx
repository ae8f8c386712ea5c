/** The first run: an API, its quota and one test call. The user can go back to each step, and finds it as it was. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { GetPresetsData } from '../../library/generated/api-types.ts';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { ApiStep, Notes } from './api-step.tsx';
import { useForm } from './form.tsx';
import { QuotaStep } from './quota-step.tsx';
import { mainName, type Stored } from './store-plan.ts';
import { TestCall } from './test-call.tsx';

const steps = ['Choose the API', 'Give its quota', 'Send a test call'];

export function FirstRun() {
  const step = useSignal(0);
  const stored = useSignal<Stored>({ upstreams: new Map(), limits: new Map() });
  const forms = { api: useForm(), quota: useForm(), test: useForm() };
  const presets = useSignal<GetPresetsData | undefined>(undefined);
  // Presets do not change, so the first answer ends the polling.
  const polled = usePolled<GetPresetsData>(presets.value === undefined ? '/admin/presets' : undefined);
  if (polled.data !== undefined) presets.value ??= polled.data;

  const heading = useRef<HTMLHeadingElement>(null);
  const shownStep = useRef(step.value);
  useLayoutEffect(() => {
    if (shownStep.current !== step.value) heading.current!.focus();
    shownStep.current = step.value;
  }, [step.value]);

  const goTo = (next: number) => () => {
    step.value = next;
  };
  const button = (text: string, to: number) => (
    <button type="button" onClick={goTo(to)}>
      {text}
    </button>
  );
  const upstream = mainName(stored.value);
  const after = (succeeded: boolean) => (
    <div class="buttons">
      {!succeeded && button('Correct the address or the token', 0)}
      <a class={succeeded ? 'button main' : 'button'} href={link('run', null, { upstream })}>
        Run a table
      </a>
      <a class="button" href={link('upstreams', upstream, { edit: '' })}>
        All settings
      </a>
    </div>
  );

  return (
    <>
      <h1>Connect an API</h1>
      <ol class="steps">
        {steps.map((title, n) => (
          <li key={title} aria-current={n === step.value ? 'step' : undefined}>
            {title}
          </li>
        ))}
      </ol>
      <section class="step">
        <h2 ref={heading} tabIndex={-1}>
          {steps[step.value]}
        </h2>
        {step.value === 0 && (
          <Loaded from={presets.value === undefined ? polled : { data: presets.value }}>
            {({ items }) => <ApiStep form={forms.api} presets={items} stored={stored} next={goTo(1)} />}
          </Loaded>
        )}
        {step.value === 1 && <QuotaStep form={forms.quota} stored={stored} back={button('Back', 0)} next={goTo(2)} />}
        {step.value === 2 && (
          <>
            <Notes title="Warnings" notes={stored.value.warnings ?? []} />
            <p>
              Choose a call that changes nothing. It goes to{' '}
              <code>{stored.value.upstreams.get(upstream!)!.base_url as string}</code>.
            </p>
            <TestCall isNew form={forms.test} upstream={upstream!} otherButtons={button('Back', 1)} after={after} />
          </>
        )}
      </section>
    </>
  );
}
