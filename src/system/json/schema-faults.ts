/**
 * Converts schema violations to faults: one per mistake, up to 100, each with a JSON pointer (RFC 6901) and a stable
 * code (`required`, `unknown_field`, `invalid`). Used for bodies, parameters and definitions alike, so that one mistake
 * has one name everywhere.
 */
import { z } from 'zod';
import { type Fault, quoted } from '../errors.ts';
import { didYouMean } from '../near-name.ts';

type Issue = z.core.$ZodIssue;
type Checked<T> = { readonly value: T; readonly faults?: never } | { readonly value?: never; readonly faults: Fault[] };

/** Most faults that one value gets. */
const maxFaults = 100;
/** Most unknown fields of one object that get a suggestion. More unknown fields are unlikely to be typos. */
const maxSuggestions = 3;

/**
 * The parsed value, or what is wrong with it.
 * @param prefix pointer of `input` in what was sent; empty where it is the whole.
 */
export function checkShape<S extends z.ZodType>(schema: S, input: unknown, prefix = ''): Checked<z.output<S>> {
  const result = schema.safeParse(input);
  if (result.success) return { value: result.data };
  const { issues } = result.error;
  const faults = issues.slice(0, maxFaults).flatMap((issue) => faultsOf(issue, schema, input, prefix));
  return { faults: faults.slice(0, maxFaults) };
}

/** RFC 6901 section 3: `~` and `/` in a member's name are escaped. */
export function jsonPointer(path: readonly PropertyKey[], prefix = ''): string {
  return prefix + path.map((part) => `/${String(part).replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');
}

/** The number of faults in the summary. `errors` lists the rest. */
const maxInWords = 5;

/**
 * For people, in a line: `limit must be an integer; per is required`. Each fault names its field (an element of a list by
 * the list's name too: `keys/0`), unless its message does.
 */
export function faultsInWords(faults: readonly Fault[]): string {
  const listed = faults.slice(0, maxInWords).map(inWords);
  const more = faults.length - listed.length;
  return `${listed.join('; ')}${more > 0 ? `; and ${more} more` : ''}`;
}

/** Matches messages that start with a verb and need the field name as their subject. */
const predicate = /^(is|are|must|has|have|may|cannot|belongs|does) /;

function inWords({ pointer = '', code, message }: Fault): string {
  const parts = pointer.split('/').slice(1);
  const from = parts.findLastIndex((part) => !/^\d+$/.test(part));
  const field = parts
    .slice(Math.max(0, from))
    .map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~'))
    .join('/');
  if (field === '' || code.startsWith('unknown_') || message.startsWith(`${field} `)) return message;
  const shown = field.length > 80 ? `${field.slice(0, 80)}…` : field;
  return predicate.test(message) ? `${shown} ${message}` : `${shown}: ${message}`;
}

function faultsOf(issue: Issue, schema: z.ZodType, input: unknown, prefix: string): Fault[] {
  const pointer = jsonPointer(issue.path, prefix);
  if (issue.code === 'unrecognized_keys') {
    const fields = fieldsAt(schema, issue.path);
    return issue.keys.slice(0, maxFaults).map((key, at) => ({
      pointer: jsonPointer([key], pointer),
      code: 'unknown_field',
      message: `there is no field ${quoted(key)}${at < maxSuggestions ? didYouMean(key, fields) : ''}`,
    }));
  }
  if (issue.code === 'invalid_key') {
    return [{ pointer, code: 'invalid', message: `the name ${issue.issues.map((inner) => inner.message).join('; ')}` }];
  }
  const absent = issue.path.length > 0 && valueAt(input, issue.path) === undefined;
  const fault = absent ? { code: 'required', message: 'is required' } : { code: 'invalid', message: messageOf(issue) };
  return [pointer === '' ? fault : { pointer, ...fault }];
}

function messageOf(issue: Issue): string {
  if (issue.code === 'invalid_type') {
    const name = { int: 'integer', record: 'object' }[issue.expected as string] ?? issue.expected;
    return `must be ${/^[aeiou]/.test(name) ? 'an' : 'a'} ${name}`;
  }
  return issue.message.charAt(0).toLowerCase() + issue.message.slice(1);
}

function valueAt(input: unknown, path: readonly PropertyKey[]): unknown {
  let value = input;
  for (const part of path) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, part)) return undefined;
    value = (value as Record<PropertyKey, unknown>)[part];
  }
  return value;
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
