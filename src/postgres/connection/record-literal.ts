/** Composite values of PostgreSQL as text. The driver writes only simple values and their arrays. */
import { withoutNul } from '../../domain/storable-text.ts';
import type { ColumnValue } from './column.ts';

export function recordLiteral(values: readonly ColumnValue[]): string {
  let fields = '';
  // PostgreSQL reads an empty field as NULL.
  for (const value of values) fields += value === null ? ',' : `,${typeof value === 'string' ? quoted(value) : value}`;
  return `(${fields.slice(1)})`;
}

/** NUL is replaced, because PostgreSQL would refuse the whole statement. */
function quoted(text: string): string {
  return `"${/["\\\0]/.test(text) ? withoutNul(text).replaceAll('\\', '\\\\').replaceAll('"', '""') : text}"`;
}
