/** Rectangles of cells, written as `A1:C9`, `$A$1:$C$9`, `A1` or `A:C`. */
import { columnLetters } from '../table.ts';

/** Columns count from 0, and rows from 1. All four edges belong to the range. */
export interface Range {
  readonly left: number;
  readonly right: number;
  readonly top: number;
  readonly bottom: number;
}

const reference = /^(\$?)([A-Z]{1,3})(\$?)(\d*)(?::\$?([A-Z]{1,3})\$?(\d*))?$/;

export function rangeOf(ref = ''): Range | undefined {
  const [, , left, , top, right = left, bottom = top] = reference.exec(ref) ?? [];
  if (left === undefined) return undefined;
  return { left: indexOf(left), right: indexOf(right!), top: Number(top || 1), bottom: Number(bottom || Infinity) };
}

export function overlap(one: Range, other: Range): boolean {
  return one.left <= other.right && other.left <= one.right && one.top <= other.bottom && other.top <= one.bottom;
}

/** The same rows, at least up to this column. */
export function widened(ref: string, column: number): string {
  const [, fixColumn, left, fixRow, top, right = left, bottom = top] = reference.exec(ref) ?? [];
  if (right === undefined || indexOf(right) >= column) return ref;
  return `${ref.split(':')[0]}:${fixColumn}${columnLetters(column)}${fixRow}${bottom}`;
}

function indexOf(letters: string): number {
  return [...letters].reduce((count, letter) => count * 26 + letter.charCodeAt(0) - 64, 0) - 1;
}
