/** The first run: an API, its quota and one test call. The user can go back to each step, and finds it as it was. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { GetPresetsData, Preset } from '../../library/generated/api-types.ts';
import { ignoreNotFound } from '../../library/not-found.ts';
import { call, type Request } from '../api.ts';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { ApiStep, Notes } from './api-step.tsx';
import { pathOf, rateLimits, upstreams } from './definitions.ts';
import { type FormState, useForm } from './form.tsx';
import type { Definition } from './merge.ts';
import { QuotaStep } from './quota-step.tsx';
import { mainName, type Stored } from './store-plan.ts';
import { TestCall } from './test-call.tsx';

const steps = ['Choose the API', 'Give its quota', 'Send a test call'];

type Typed = FormState['typed']['value'];

interface Note {
  readonly upstreams: readonly string[];
  readonly limits: readonly string[];
  readonly preset: string | undefined;
  readonly typed: Typed;
}

export function FirstRun() {
  const step = useSignal(0);
  const stored = useSignal<Stored>({ upstreams: new Map(), limits: new Map() });
  const forms = { api: useForm(), quota: useForm(), test: useForm() };
  const presets = useSignal<GetPresetsData | undefined>(undefined);
  const begin = async (path: string, request: Request) => {
    const read = await call<GetPresetsData>('GET', path, request);
    const unfinished = await readUnfinished(read.items);
    if (unfinished !== undefined && presets.value === undefined) {
      stored.value = unfinished.stored;
      forms.api.typed.value = unfinished.typed;
      step.value = 1;
    }
    presets.value = read;
  };
  // Presets do not change, so the first answer ends the polling.
  const { error } = usePolled(presets.value === undefined ? '/admin/presets' : undefined, {}, begin);

  const heading = useRef<HTMLHeadingElement>(null);
  const shownStep = useRef(step.value);
  useLayoutEffect(() => {
    if (shownStep.current !== step.value) heading.current!.focus();
    shownStep.current = step.value;
  }, [step.value]);

  const goTo = (next: number) => () => {
    step.value = next;
  };
  const askForQuota = () => {
    noteUnfinished(stored.value, forms.api.typed.value);
    step.value = 1;
  };
  const offerTest = () => {
    noteFinished();
    step.value = 2;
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
          <Loaded from={presets.value === undefined ? { ...(error && { error }) } : { data: presets.value }}>
            {({ items }) => <ApiStep form={forms.api} presets={items} stored={stored} next={askForQuota} />}
          </Loaded>
        )}
        {step.value === 1 && <QuotaStep form={forms.quota} stored={stored} back={button('Back', 0)} next={offerTest} />}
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

/**
 * Lets the first run go on after a reload. Its first step stores the API, and its second step the quota. In between, the entry of
 * the browser's history notes the names of the stored definitions, and what was typed. It notes no token and no header.
 */
function noteUnfinished(stored: Stored, typed: Typed): void {
  const isSecret = (field: string) => /^\/(headers\/|credentials\/(?!name$))/.test(field);
  const firstRun: Note = {
    upstreams: [...stored.upstreams.keys()],
    limits: [...stored.limits.keys()],
    preset: stored.preset?.name,
    typed: Object.fromEntries(Object.entries(typed).filter(([field]) => !isSecret(field))),
  };
  history.replaceState({ firstRun }, '');
}

function noteFinished(): void {
  history.replaceState(null, '');
}

/** undefined: no run is unfinished, or one of its definitions has been deleted. */
async function readUnfinished(
  presets: readonly Preset[],
): Promise<{ readonly stored: Stored; readonly typed: Typed } | undefined> {
  const note: Note | undefined = history.state?.firstRun;
  if (note === undefined) return undefined;
  try {
    const stored = {
      upstreams: await readEach(upstreams, note.upstreams),
      limits: await readEach(rateLimits, note.limits),
      preset: presets.find(({ name }) => name === note.preset),
    };
    return { stored, typed: note.typed };
  } catch (error) {
    return ignoreNotFound(error);
  }
}

async function readEach(collection: string, names: readonly string[]): Promise<Map<string, Definition>> {
  const read = async (name: string) => [name, await call<Definition>('GET', pathOf(collection, name))] as const;
  return new Map(await Promise.all(names.map(read)));
}
