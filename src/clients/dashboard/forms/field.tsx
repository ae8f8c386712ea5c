/** One field of a form, with its label, its hint and its errors. Every value is a text: a tick is `on` or empty. */

import { useId } from 'preact/hooks';
import { toOptions } from '../markup.tsx';
import type { FormState } from './form.tsx';

export interface FieldLook {
  readonly label: string;
  /** Default: a line of text. `names` ticks some of the options, and joins them with spaces. A `list` is typed. */
  readonly kind?: 'number' | 'secret' | 'tick' | 'choice' | 'names' | 'list' | 'json' | 'secret_lines' | 'secret_json';
  readonly options?: ReadonlyArray<readonly [value: string, label: string]>;
  readonly hint?: string | undefined;
  readonly placeholder?: string;
}

interface FieldProps extends FieldLook {
  readonly form: FormState;
  /** The JSON pointer of its member. */
  readonly name: string;
  /** Shown until the user changes the field. */
  readonly initial?: string;
  readonly onChange?: () => void;
}

const textInput = { type: 'text', autocomplete: 'off' } as const;
/** Browsers ignore `off` for a password, and would fill in a saved one. */
const secretInput = { type: 'password', autocomplete: 'new-password' } as const;

export function Field(props: FieldProps) {
  const { form, name, initial = '', label, kind, options = [], hint, placeholder, onChange } = props;
  const id = useId();
  const value = form.typed.value[name] ?? initial;
  const errors = form.issues.value.filter(({ pointer }) => pointer === name).map(({ message }) => message);
  const change = (text: string) => {
    form.typed.value = { ...form.typed.value, [name]: text };
    onChange?.();
  };
  const described = [...(errors.length > 0 ? [`${id}-error`] : []), ...(hint === undefined ? [] : [`${id}-hint`])];
  const common = { name, 'aria-invalid': errors.length > 0, 'aria-describedby': described.join(' ') || undefined };
  const text = {
    ...common,
    id,
    value,
    onInput: (event: { readonly currentTarget: { readonly value: string } }) => change(event.currentTarget.value),
  };
  const tick = (words: string, checked: boolean, next: string) => (
    <label class="tick" key={words}>
      <input {...common} type="checkbox" checked={checked} onChange={() => change(next)} />
      <span>{words}</span>
    </label>
  );
  const notes = (
    <>
      {errors.length > 0 && (
        <p id={`${id}-error`} class="error">
          {errors.join('\n')}
        </p>
      )}
      {hint !== undefined && (
        <p id={`${id}-hint`} class="soft tiny">
          {hint}
        </p>
      )}
    </>
  );

  if (kind === 'tick') {
    return (
      <div class="field">
        {tick(label, value !== '', value === '' ? 'on' : '')}
        {notes}
      </div>
    );
  }
  if (kind === 'names') {
    const chosen = value.split(' ').filter((each) => each !== '');
    return (
      <fieldset class="field">
        <legend>{label}</legend>
        {options.map(([option, words]) => {
          const others = chosen.filter((each) => each !== option);
          const checked = others.length < chosen.length;
          return tick(words, checked, (checked ? others : [...others, option]).join(' '));
        })}
        {notes}
      </fieldset>
    );
  }
  return (
    <div class={kind === 'number' ? 'field short' : 'field'}>
      <label for={id}>{label}</label>
      {kind === 'choice' ? (
        <select {...text}>{toOptions(options)}</select>
      ) : kind === 'json' || kind?.startsWith('secret_') ? (
        <textarea
          {...text}
          placeholder={placeholder}
          class={kind === 'json' ? undefined : 'masked'}
          autocomplete="off"
          spellcheck={false}
          rows={Math.min(kind === 'json' ? 16 : 3, value.split('\n').length + 2)}
        />
      ) : (
        <input
          {...text}
          {...(kind === 'secret' ? secretInput : textInput)}
          autocapitalize="off"
          spellcheck={false}
          inputMode={kind === 'number' ? 'numeric' : undefined}
          placeholder={placeholder}
        />
      )}
      {notes}
    </div>
  );
}
