/** The controls of the form, each bound to one setting. A control that an error names is marked. */

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { toOptions } from '../markup.tsx';
import { change, failure, isSending, settings } from './draft.ts';
import { labels } from './option-words.ts';
import type { Settings } from './tasks.ts';

type TickName = 'mergeEqual' | 'updates';
type TextName = Exclude<keyof Settings, TickName | 'keyColumn' | 'replace'>;

interface ControlProps {
  readonly name: TextName;
  readonly hint?: ComponentChildren;
}

export function idOf(name: keyof Settings): string {
  return `run-${name}`;
}

function marks(name: keyof Settings) {
  return { id: idOf(name), disabled: isSending(), 'aria-invalid': failure.value?.controls.includes(name) === true };
}

function bound({ name, hint }: ControlProps) {
  return {
    ...marks(name),
    value: settings.value[name],
    'aria-describedby': hint === undefined ? undefined : `${idOf(name)}-hint`,
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      change({ [name]: currentTarget.value }),
  };
}

function Labelled({ name, hint, children }: ControlProps & { readonly children: ComponentChildren }) {
  return (
    <div class={`run-setting ${idOf(name)}`}>
      <label for={idOf(name)}>{labels[name]}</label>
      {children}
      {hint !== undefined && (
        <p class="under" id={`${idOf(name)}-hint`}>
          {hint}
        </p>
      )}
    </div>
  );
}

export function Text(
  props: ControlProps & { readonly example?: string; readonly lines?: number; readonly required?: true },
) {
  const { example, lines, required = false } = props;
  const own = { ...bound(props), placeholder: example, required, spellcheck: false, autocapitalize: 'off' } as const;
  return (
    <Labelled {...props}>
      {lines === undefined ? <input {...own} autocomplete="off" /> : <textarea {...own} rows={lines} />}
    </Labelled>
  );
}

/** A text with suggestions. */
export function Suggested(props: ControlProps & { readonly among: readonly string[] }) {
  const list = `${idOf(props.name)}-list`;
  return (
    <Labelled {...props}>
      <input {...bound(props)} list={list} required spellcheck={false} autocapitalize="off" autocomplete="off" />
      <datalist id={list}>
        {props.among.map((value) => (
          <option key={value} value={value} />
        ))}
      </datalist>
    </Labelled>
  );
}

export function Choice(
  props: ControlProps & {
    readonly among: ReadonlyArray<readonly [value: string, text: string]>;
    readonly required?: true;
  },
) {
  return (
    <Labelled {...props}>
      <select {...bound(props)} required={props.required === true}>
        {toOptions(props.among)}
      </select>
    </Labelled>
  );
}

/** Controls that few need. They start unfolded if one is set, for example from the last table. */
export function Folded({
  title,
  names,
  children,
}: {
  readonly title: string;
  readonly names: ReadonlyArray<keyof Settings>;
  readonly children: ComponentChildren;
}) {
  const [isOpen] = useState(() => names.some((name) => [settings.value[name]].flat().some(Boolean)));
  return (
    <details open={isOpen}>
      <summary>{title}</summary>
      {children}
    </details>
  );
}

export function Tick({ name, hint }: { readonly name: TickName; readonly hint: string }) {
  return (
    <label class="tick">
      <input
        {...marks(name)}
        type="checkbox"
        checked={settings.value[name]}
        onInput={({ currentTarget }) => change({ [name]: currentTarget.checked })}
      />
      <span>
        {labels[name]}: {hint}
      </span>
    </label>
  );
}
