/** Says what the writer of an unknown field may have meant: another word, another place or another spelling. */
import { z } from 'zod';
import { didYouMean } from '../near-name.ts';

/** What other queues and HTTP clients call these fields. */
const otherWords: Readonly<Record<string, readonly string[]>> = {
  base_url: ['url', 'host'],
  body: ['payload', 'data', 'json'],
  // Not `id`: with a record's id as the key, its next update would be a duplicate or a conflict.
  idempotency_key: ['key'],
  items: ['jobs', 'calls', 'requests', 'events'],
  max_in_flight: ['concurrency'],
  partition_key: ['account'],
  path: ['url', 'endpoint'],
  per: ['period', 'interval', 'window', 'duration'],
  state: ['status'],
  status: ['state'],
};

/** Objects that only group settings. Another object, such as `tls`, turns a feature on, so a stray `key` hardly belongs there. */
const groups = new Set(['answers', 'defaults', 'filter', 'outage', 'retry']);

/**
 * Such as ` (did you mean "body"?)`, or nothing.
 * @param given the object that has the unknown field
 * @param path where that object is in the schema
 */
export function fieldHint(name: string, given: object, schema: z.ZodType, path: readonly PropertyKey[]): string {
  const fields = fieldsAt(schema, path);
  const meant = fields.find((field) => otherWords[field]?.includes(name) && !Object.hasOwn(given, field));
  // Other limiters take milliseconds.
  if (meant === 'per') return ' (did you mean "per", in seconds?)';
  if (meant !== undefined) return ` (did you mean "${meant}"?)`;
  const holders = fields
    .filter((field) => groups.has(field) || Object.hasOwn(given, field))
    .filter((field) => fieldsAt(schema, [...path, field]).includes(name));
  if (holders.length > 0) return ` (it belongs inside "${holders.join('" or "')}")`;
  const isOfParent = path.length > 0 && fieldsAt(schema, path.slice(0, -1)).includes(name);
  return didYouMean(name, fields) || (isOfParent ? ` (it belongs outside "${String(path.at(-1))}")` : '');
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
