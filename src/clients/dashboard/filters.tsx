/** The filters of a list. They live in the address, so that a filtered list can be reloaded and shared. */
import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type DefinitionKind, definitionNames } from './definition-names.ts';
import { words } from './format.ts';
import { link, route } from './route.ts';

interface Filter {
  /** The parameter, in the address and in the API. */
  readonly name: string;
  readonly label: string;
  /** Without options, it is a field for text. */
  readonly options?: readonly string[];
  /** The options are codes of the API, which are shown as words. */
  readonly areCodes?: boolean;
}

interface FiltersProps {
  readonly of: readonly Filter[];
  /** Fields of another kind, and the parameters that they set. */
  readonly custom?: { readonly names: readonly string[]; readonly fields: ComponentChildren };
}

/** Other parameters of the address, as links set them, get a field too. */
export function Filters({ of, custom }: FiltersProps) {
  const { page, query } = route.value;
  const others = Object.keys(query).filter(
    (name) => !custom?.names.includes(name) && !of.some((filter) => filter.name === name),
  );
  const all: Filter[] = [...of, ...others.map((name) => ({ name, label: words(name) }))];
  return (
    <fieldset class="fields filters">
      <legend class="hidden">Filters</legend>
      {all.map((filter) => (
        <Field key={filter.name} {...filter} value={query[filter.name] ?? ''} />
      ))}
      {custom?.fields}
      {Object.keys(query).length > 0 && <a href={link(page)}>Show all</a>}
    </fieldset>
  );
}

/** undefined removes a filter. */
export function setFilters(changes: Readonly<Record<string, string | undefined>>): void {
  const { page, query } = route.value;
  location.hash = link(page, null, { ...query, ...changes });
}

function Field({ name, label, options, areCodes, value }: Filter & { readonly value: string }) {
  const input = useRef<HTMLInputElement>(null);
  // Only when the address changes, because the page is also drawn while a person types.
  useLayoutEffect(() => {
    if (input.current !== null) input.current.value = value;
  }, [value]);
  const set = ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) => {
    setFilters({ [name]: currentTarget.value.trim() || undefined });
  };
  return options === undefined ? (
    <label class="text">
      {label}
      <input
        ref={input}
        type="search"
        placeholder={name}
        spellcheck={false}
        onChange={set}
        onInput={(event) => event.currentTarget.value === '' && set(event)}
      />
    </label>
  ) : (
    <label>
      {label}
      <select value={value} onChange={set}>
        {[...new Set(['', ...options, value])].map((option) => (
          <option key={option} value={option}>
            {option === '' ? 'all' : areCodes ? words(option) : option}
          </option>
        ))}
      </select>
    </label>
  );
}

/** The options for a filter by upstream or queue. If they cannot be read, the list below shows why. */
export function useNames(kind: DefinitionKind): readonly string[] {
  const [names, setNames] = useState<readonly string[]>([]);
  useEffect(() => void definitionNames(kind).then(setNames, () => undefined), [kind]);
  return names;
}
