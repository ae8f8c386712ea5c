/** What went wrong, in words that say what to do next; and the one line that reports the result of an action. */
import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import type { Polled } from './poll.ts';
import { problemText } from './problem-text.ts';
import { Shape } from './state.tsx';

export { problemText };

/** The result of the last action. */
export const said = signal<{ readonly text: string; readonly failed: boolean } | null>(null);

export function Failure({ children }: { readonly children: ComponentChildren }) {
  return (
    <div class="notice bad">
      <Shape is="cross" tone="bad" />
      <div>{children}</div>
    </div>
  );
}

/** The content of a page as soon as it has data; while later requests fail, the last data stays, with a note above it. */
export function Loaded<T>({
  from,
  children,
}: {
  readonly from: Polled<T>;
  readonly children: (data: T) => ComponentChildren;
}) {
  const { data, error } = from;
  return (
    <>
      {error !== undefined && (
        <Failure>
          {problemText(error)}
          {data !== undefined && ' The page shows the last known state.'}
        </Failure>
      )}
      {data === undefined ? error === undefined && <p class="soft">Loading …</p> : children(data)}
    </>
  );
}

/** Screen readers read it out as soon as it changes. */
export function Said() {
  const { value } = said;
  return (
    <div role="status">
      {value !== null && (
        <div class="notice said">
          <Shape is={value.failed ? 'cross' : 'tick'} tone={value.failed ? 'bad' : 'ok'} />
          <div>{value.text}</div>
          <button
            type="button"
            onClick={() => {
              said.value = null;
            }}
          >
            Close
          </button>
        </div>
      )}
    </div>
  );
}
