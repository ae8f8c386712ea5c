/** Composite values of PostgreSQL as text. The driver writes only simple values and their arrays. */
import { withoutNul } from '../system/storable-text.ts';
import type { ColumnValue } from './column.ts';
import { columnsOfType } from './functions.ts';

/**
 * Returns a function that writes a value of the SQL type `fn.<type>`. The order comes from the type's declaration. Call it
 * when the module loads, so that a process whose names differ from the declaration does not start.
 */
export function recordWriter<Sources extends readonly unknown[]>(
  type: string,
  getters: Readonly<Record<string, (...sources: Sources) => ColumnValue>>,
): (...sources: Sources) => string {
  const columns = columnsOfType(type);
  const issues = [
    ...columns.filter((name) => !Object.hasOwn(getters, name)).map((name) => `the column ${name} gets no value`),
    ...Object.keys(getters).flatMap((name) => (columns.includes(name) ? [] : `there is no column ${name}`)),
  ];
  if (issues.length > 0) throw new Error(`fn.${type} differs from its declaration in sql/: ${issues.join('; ')}`);
  const ordered = columns.map((name) => getters[name]!);
  let last: { readonly values: readonly ColumnValue[]; readonly text: string } | undefined;
  return (...sources) => {
    const values = ordered.map((get) => get(...sources));
    // A record often equals the one before, and its text takes longer than the comparison.
    if (last?.values.every((value, at) => value === values[at])) return last.text;
    // `join` writes null as an empty field, which PostgreSQL reads as NULL.
    last = { values, text: `(${values.map(field).join()})` };
    return last.text;
  };
}

/** NUL is replaced, because PostgreSQL would refuse the whole statement. */
function field(value: ColumnValue): ColumnValue {
  if (typeof value !== 'string' || /^[\w-]+$/.test(value)) return value;
  return `"${withoutNul(value).replace(/["\\]/g, '$&$&')}"`;
}
