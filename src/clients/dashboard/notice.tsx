/** What went wrong, in words that say what to do next; and the one line that reports the result of an action. */
import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { SluiceError } from '../library/errors.ts';
import { clockAheadMs } from './api.ts';
import type { Polled } from './poll.ts';
import { problemText } from './problem-text.ts';
import { Shape } from './state.tsx';
import { At, Sentence } from './time.tsx';

export { problemText };

/** The result of the last action. Without `failed`, it is still under way. */
export const said = signal<{ readonly text: string; readonly failed?: boolean } | null>(null);

export function Failure({ children }: { readonly children: ComponentChildren }) {
  return (
    <div class="notice bad">
      <Shape is="cross" tone="bad" />
      <div>{typeof children === 'string' ? <Sentence text={children} /> : children}</div>
    </div>
  );
}

/** The parts of the page whose requests fail because the service is in trouble. */
const cutOff = signal<readonly Polled<unknown>[]>([]);

/** Says it once, for all parts of the page. */
export function Outage() {
  const [oldest] = [...cutOff.value].sort((a, b) => (a.atMs ?? Number.MAX_VALUE) - (b.atMs ?? Number.MAX_VALUE));
  return (
    <div role="alert" class="outage">
      {oldest !== undefined && <NoData {...oldest} />}
    </div>
  );
}

function NoData({ error, atMs }: Polled<unknown>) {
  return (
    <Failure>
      {problemText(error!)}
      {atMs !== undefined && (
        <>
          {' '}
          The page shows the state of <At time={new Date(atMs + clockAheadMs.value).toISOString()} />.
        </>
      )}
    </Failure>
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
  const isCutOff = error !== undefined && !(error instanceof SluiceError && error.status < 500);
  useEffect(() => {
    if (!isCutOff) return;
    cutOff.value = [...cutOff.value, from];
    return () => {
      cutOff.value = cutOff.value.filter((each) => each !== from);
    };
  }, [isCutOff && problemText(error)]);
  return (
    <>
      {error !== undefined && !isCutOff && <NoData {...from} />}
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
          {value.failed !== undefined && (
            <Shape is={value.failed ? 'cross' : 'tick'} tone={value.failed ? 'bad' : 'ok'} />
          )}
          <div>
            <Sentence text={value.text} />
          </div>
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
