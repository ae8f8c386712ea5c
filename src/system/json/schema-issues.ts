/**
 * Converts schema violations to issues: one per mistake, up to 100, each with a JSON pointer (RFC 6901) and a stable
 * code (`required`, `unknown_field`, `invalid`). Used for bodies, parameters and definitions alike, so that one mistake
 * has one name everywhere.
 */

import { z } from 'zod';
import { type Issue, quoted } from '../errors.ts';
import { nearName } from '../near-name.ts';
import { cureFor, kindOf, otherWords, valueNotes } from './foreign-fields.ts';
import { namesOf, valueAtPath } from './json-pointer.ts';

type ZodIssue = z.core.$ZodIssue;
type Checked<T> = { readonly value: T; readonly issues?: never } | { readonly value?: never; readonly issues: Issue[] };

/** Most issues that one value gets. */
export const maxIssues = 100;
/** Most unknown fields of one object that get a suggestion. More unknown fields are unlikely to be typos. */
const maxSuggestions = 3;

/** Objects that only group settings. Another object, such as `tls`, turns a feature on, so a stray `key` hardly belongs there. */
const groups = new Set(['answers', 'defaults', 'filter', 'outage', 'retry']);

/**
 * The parsed value, or what is wrong with it.
 * @param prefix pointer of `input` in what was sent; empty where it is the whole.
 */
export function checkShape<S extends z.ZodType>(schema: S, input: unknown, prefix = ''): Checked<z.output<S>> {
  const result = schema.safeParse(input);
  if (result.success) return { value: result.data };
  const zodIssues = result.error.issues;
  const issues = zodIssues.slice(0, maxIssues).flatMap((zodIssue) => issuesOf(zodIssue, schema, input, prefix));
  return { issues: issues.slice(0, maxIssues) };
}

/** RFC 6901 section 3: `~` and `/` in a member's name are escaped. */
export function jsonPointer(path: readonly PropertyKey[], prefix = ''): string {
  return prefix + path.map((part) => `/${String(part).replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');
}

/** The number of issues in the summary. `errors` lists the rest. */
const maxInWords = 5;

/**
 * For people, in a line: `limit must be an integer; per is required`. Each issue names its field (an element of a list by
 * the list's name too: `keys/0`), unless its message does.
 */
export function issuesInWords(issues: readonly Issue[]): string {
  const listed = issues.slice(0, maxInWords).map(inWords);
  const more = issues.length - listed.length;
  return `${listed.join('; ')}${more > 0 ? `; and ${more} more` : ''}`;
}

/** Matches messages that start with a verb and need the field name as their subject. */
const predicate = /^(is|are|must|has|have|may|cannot|belongs|does) /;

function inWords({ pointer = '', code, message }: Issue): string {
  const parts = namesOf(pointer);
  const from = parts.findLastIndex((part) => !/^\d+$/.test(part));
  const field = parts.slice(Math.max(0, from)).join('/');
  if (field === '' || code.startsWith('unknown_') || message.startsWith(`${field} `)) return message;
  const shown = field.length > 80 ? `${field.slice(0, 80)}…` : field;
  return predicate.test(message) ? `${shown} ${message}` : `${shown}: ${message}`;
}

const formStart = 'the form is an object such as ';

/** The `error` of a schema for an object. Its message shows the right form where the value or one of its names is wrong. */
export function rightForm(example: string): string {
  return formStart + example;
}

function issuesOf(zodIssue: ZodIssue, schema: z.ZodType, input: unknown, prefix: string): Issue[] {
  const pointer = jsonPointer(zodIssue.path, prefix);
  const form = zodIssue.message.startsWith(formStart) ? `; ${zodIssue.message}` : '';
  if (zodIssue.code === 'unrecognized_keys') {
    const given = valueAtPath(input, zodIssue.path) ?? {};
    return zodIssue.keys.slice(0, maxIssues).map((key, at) => ({
      pointer: jsonPointer([key], pointer),
      code: 'unknown_field',
      message: `there is no field ${quoted(key)}${(at < maxSuggestions && fieldHint(key, given, schema, zodIssue.path)) || ''}${at === 0 ? form : ''}`,
    }));
  }
  if (zodIssue.code === 'invalid_key') {
    return [
      { pointer, code: 'invalid', message: `the name ${zodIssue.issues.map((inner) => inner.message).join('; ')}` },
    ];
  }
  const absent = zodIssue.path.length > 0 && valueAtPath(input, zodIssue.path) === undefined;
  // A refinement knows why the field is required.
  const issue = absent
    ? { code: 'required', message: zodIssue.code === 'custom' && form === '' ? zodIssue.message : `is required${form}` }
    : { code: 'invalid', message: form === '' ? messageOf(zodIssue) + unitOf(zodIssue) : `is not valid${form}` };
  return [pointer === '' ? issue : { pointer, ...issue }];
}

/**
 * Says what the writer of an unknown field may have meant: another word, another place or another spelling. Returns a
 * text such as ` (did you mean "body"?)`, or nothing.
 * @param given the object that has the unknown field
 * @param path where that object is in the schema
 */
function fieldHint(name: string, given: object, schema: z.ZodType, path: readonly PropertyKey[]): string {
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

function messageOf(zodIssue: ZodIssue): string {
  if (zodIssue.code === 'invalid_type') {
    const name = { int: 'integer', record: 'object' }[zodIssue.expected as string] ?? zodIssue.expected;
    return `must be ${/^[aeiou]/.test(name) ? 'an' : 'a'} ${name}`;
  }
  return zodIssue.message.charAt(0).toLowerCase() + zodIssue.message.slice(1);
}

/** For a duration that was written as a text, such as "1m". */
function unitOf(zodIssue: ZodIssue): string {
  if (zodIssue.code !== 'invalid_type' || zodIssue.expected !== 'number') return '';
  const name = String(zodIssue.path.at(-1));
  if (name === 'per' || name.endsWith('_s')) return ' of seconds, such as 60 for a minute';
  return name.endsWith('_ms') ? ' of milliseconds' : '';
}
