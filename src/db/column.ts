/**
 * The values of one column of many rows, as a parameter for `unnest`. The driver would escape each value by itself. For the 24
 * columns of 10,000 items, this blocks the event loop for too long.
 */

export type ColumnValue = string | number | boolean | null;

/** Texts must have no NUL and no lone surrogate. */
export function column(values: readonly ColumnValue[]): string | readonly ColumnValue[] {
  // `unnest` fills a short array with nulls.
  if (values.every((value) => value === null)) return '{}';
  // PostgreSQL reads an array like JSON, except for the brackets and for escaped control characters.
  const json = JSON.stringify(values);
  return /\\[bfnrtu]/.test(json) ? values : `{${json.slice(1, -1)}}`;
}
