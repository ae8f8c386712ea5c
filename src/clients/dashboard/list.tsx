/** A list of the API as a table, one page at a time. It reads the pages by cursor, so its cost does not depend on the length. */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import type { Query } from '../library/transport.ts';
import { Loaded } from './notice.tsx';
import { usePolled } from './poll.ts';
import { type Page, readPage } from './read-page.ts';
import { Table, type TableProps } from './table.tsx';

interface ListProps<T> extends Omit<TableProps<T>, 'items'> {
  readonly path: string;
  readonly query?: Query;
  readonly pageSize?: number;
  /** Sorts each page, the lowest first. */
  readonly rank?: (item: T) => number;
}

export function List<T>(props: ListProps<T>) {
  // Another list begins at its first page.
  return <Pages key={`${props.path} ${JSON.stringify(props.query)}`} {...props} />;
}

function Pages<T>({ path, query = {}, pageSize = 25, rank, ...table }: ListProps<T>) {
  /** Cursors of the pages before this one and of this one; the first page has none. */
  const trail = useSignal<readonly string[]>([]);
  const { value } = trail;
  /** With a narrow filter, the service may answer with empty pages. The page at `from` continues at `to`. */
  const skip = useSignal<{ readonly from: typeof value; readonly to: string } | undefined>(undefined);
  const skipped = skip.value?.from === value ? skip.value.to : undefined;
  const cursor = value.at(-1);
  const polled = usePolled<Page<T>>(path, { ...query, cursor: skipped ?? cursor, limit: pageSize }, readPage);
  const onward = polled.data?.items.length === 0 ? polled.data.next_cursor : null;
  useEffect(() => {
    if (onward !== null) skip.value = { from: value, to: onward };
  }, [onward]);
  return (
    <Loaded from={onward === null ? polled : {}}>
      {({ items, next_cursor: next }) => (
        <>
          <Table {...table} items={rank === undefined ? items : [...items].sort((a, b) => rank(a) - rank(b))} />
          {next !== null && items.length < pageSize && (
            <p class="soft">There may be more. Next continues the search.</p>
          )}
          {((skipped ?? cursor) !== undefined || next !== null) && (
            <div class="buttons">
              {skipped !== undefined && (
                <button
                  type="button"
                  onClick={() => {
                    skip.value = undefined;
                  }}
                >
                  Search again
                </button>
              )}
              <button
                type="button"
                disabled={cursor === undefined}
                onClick={() => {
                  trail.value = value.slice(0, -1);
                }}
              >
                Previous
              </button>
              <button
                type="button"
                disabled={next === null}
                onClick={() => {
                  trail.value = [...value, next!];
                }}
              >
                Next
              </button>
            </div>
          )}
        </>
      )}
    </Loaded>
  );
}
