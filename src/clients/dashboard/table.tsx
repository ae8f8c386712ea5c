/** Tables: real ones, with a caption for screen readers, and a text in place of an empty one. */
import type { ComponentChildren } from 'preact';

/** Heading, content of a cell, and its class: `number` aligns right, `wide` is left out on a narrow screen, `sentence` gets room. */
export type Column<T> = readonly [head: string, cell: (item: T) => ComponentChildren, style?: string];

export interface TableProps<T> {
  readonly caption: string;
  readonly columns: ReadonlyArray<Column<T>>;
  readonly items: readonly T[];
  readonly keyOf: (item: T) => string | number;
  readonly empty: ComponentChildren;
}

export function Table<T>({ caption, columns, items, keyOf, empty }: TableProps<T>) {
  if (items.length === 0) return <p class="empty">{empty}</p>;
  return (
    <table>
      <caption class="hidden">{caption}</caption>
      <thead>
        <tr>
          {columns.map(([head, , style]) => (
            <th key={head} class={style}>
              {head}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {items.map((item) => (
          <tr key={keyOf(item)}>
            {columns.map(([head, cell, style]) => (
              <td key={head} class={style} data-head={head}>
                {cell(item)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
