/** Says what the writer of an unknown field may have meant: another word, another place or another spelling. */
import { z } from 'zod';
import { nearName } from '../near-name.ts';
import { cureFor, kindOf, otherWords, valueNotes } from './foreign-fields.ts';

/** Objects that only group settings. Another object, such as `tls`, turns a feature on, so a stray `key` hardly belongs there. */
const groups = new Set(['answers', 'defaults', 'filter', 'outage', 'retry']);

/**
 * Such as ` (did you mean "body"?)`, or nothing.
 * @param given the object that has the unknown field
 * @param path where that object is in the schema
 */
export function fieldHint(name: string, given: object, schema: z.ZodType, path: readonly PropertyKey[]): string {
  const fields = fieldsAt(schema, path);
  const word = name.replaceAll(/(?<=[a-z])(?=[A-Z])|-/g, '_').toLowerCase();
  const meant = fields.find((field) => otherWords[field]?.includes(word) && !Object.hasOwn(given, field));
  if (meant !== undefined) return ` (did you mean "${meant}"${valueNotes[meant] ? `, ${valueNotes[meant]}` : ''}?)`;
  const isOfParent = path.length > 0 && fieldsAt(schema, path.slice(0, -1)).includes(name);
  const cure = isOfParent ? undefined : cureFor(word, fields, given);
  if (cure !== undefined) return ` (${cure})`;
  const holders = fields
    .filter((field) => groups.has(field) || Object.hasOwn(given, field))
    .filter((field) => fieldsAt(schema, [...path, field]).includes(name));
  if (holders.length > 0) return ` (it belongs inside "${holders.join('" or "')}")`;
  const near = nearName(name, fields);
  // `timeout` stands for `timeout_ms`, but `max` is only the first word of `max_in_flight`.
  if (near !== undefined && !(near.startsWith(`${word}_`) && near.slice(word.length + 1).includes('_'))) {
    return ` (did you mean "${near}"?)`;
  }
  if (isOfParent) return ` (it belongs outside "${String(path.at(-1))}")`;
  // A rejected item is in a 202, which has no `detail` that could say this.
  return path.length === 0 && kindOf(fields) === 'item' ? ' (/docs lists the fields of an item)' : '';
}

/** Names of the fields that the schema has at a path; none where it is no object with fixed fields. */
function fieldsAt(schema: z.ZodType, path: readonly PropertyKey[]): string[] {
  let at: unknown = schema;
  for (const part of [...path, undefined]) {
    while (at instanceof z.ZodDefault || at instanceof z.ZodOptional || at instanceof z.ZodNullable) at = at.unwrap();
    if (part === undefined) break;
    if (at instanceof z.ZodObject) at = at.shape[String(part)];
    else if (at instanceof z.ZodRecord) at = at.valueType;
    else if (at instanceof z.ZodArray) at = at.element;
    else return [];
  }
  return at instanceof z.ZodObject ? Object.keys(at.shape) : [];
}
