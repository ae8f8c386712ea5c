/** Conditions on the status, the headers and the body of a response. Rules and the lists of `reconcile` consist of them. */
import { z } from 'zod';
import { valuesAt } from '../../../system/json/json-pointer.ts';
import { jsonPointerOrRootSchema } from '../../../system/json/pointer-schemas.ts';
import { storableTextSchema } from '../../../system/storable-text.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { maxParsedBytes } from './answer-json.ts';
import { answerText, contentTypeOf } from './answer-text.ts';

/** More than any known API needs. */
const maxConditions = 20;

const status = z.union(
  [z.number().int().min(100).max(599), z.string().regex(/^[1-5]xx$/)],
  'must be a status such as 429, or a class such as "5xx"',
);
const wanted = storableTextSchema.max(1000);
const few = (conditions: object) => Object.keys(conditions).length <= maxConditions;
const tooMany = `must have at most ${maxConditions} members`;

const emptiness = z.strictObject({
  empty: z.boolean().describe('Whether the value is missing, null, `""`, `[]` or `{}`'),
});

export const conditionsSchema = z.strictObject({
  status: z
    .union([status, z.array(status).min(1).max(100)], 'must be a status such as 429, a class such as "5xx", or a list')
    .optional()
    .describe('A status, a class such as `"5xx"`, or a list of them'),
  header: z
    .record(storableTextSchema.min(1).max(200), wanted)
    .refine(few, tooMany)
    .optional()
    .describe('Values by header name. `*` at the end of a value matches any remainder'),
  body: z
    .record(
      jsonPointerOrRootSchema,
      z.union(
        [wanted, z.number(), z.boolean(), z.null(), emptiness],
        'must be a text, a number, a boolean, null, { "empty": true } or { "empty": false }',
      ),
    )
    .refine(few, tooMany)
    .optional()
    .describe(
      'Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder',
    ),
  contains: wanted
    .min(1)
    .optional()
    .describe('A text that the first MiB of the body has, in the same letter case. The body need not be JSON'),
});

export type Conditions = z.output<typeof conditionsSchema>;
type BodyConditions = NonNullable<Conditions['body']>;

export function matchesStatus(wantedStatus: Conditions['status'], actual: number): boolean {
  if (wantedStatus === undefined) return true;
  const any = Array.isArray(wantedStatus) ? wantedStatus : [wantedStatus];
  return any.some((one) => one === actual || one === `${Math.floor(actual / 100)}xx`);
}

export function matchesHeaders(conditions: Conditions['header'], headers: UpstreamAnswer['headers']): boolean {
  return Object.entries(conditions ?? {}).every(([name, value]) => {
    const given = headers[name.toLowerCase()] ?? [];
    return [given].flat().some((one) => typeof one === 'string' && matchesText(value, one));
  });
}

/** @param json undefined: the body is not complete JSON, so no value in it is known to be missing */
export function matchesBody(conditions: BodyConditions, json: unknown): boolean {
  return Object.entries(conditions).every(
    ([pointer, value]) => json !== undefined && valuesAt(json, pointer).some((actual) => matchesValue(value, actual)),
  );
}

/** Each body is decoded once, however many rules search it. */
const searchedTexts = new WeakMap<Buffer, string>();

/** Also matches a body that is cut, because the rest cannot take the text away. */
export function matchesContains(
  text: Conditions['contains'],
  answer: Pick<UpstreamAnswer, 'headers' | 'body' | 'uncut'>,
): boolean {
  if (text === undefined) return true;
  const { body, uncut = body } = answer;
  const searched = searchedTexts.get(uncut) ?? answerText(uncut.subarray(0, maxParsedBytes), contentTypeOf(answer));
  searchedTexts.set(uncut, searched);
  return searched.includes(text);
}

export function isEmpty(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return value === undefined || value === null || value === '';
  return (Array.isArray(value) ? value : Object.keys(value)).length === 0;
}

/** Numbers and texts are compared as texts, because APIs are not consistent about which one a code is. */
function matchesValue(value: BodyConditions[string], actual: unknown): boolean {
  if (typeof value === 'object' && value !== null) return value.empty === isEmpty(actual);
  if (actual === undefined || (typeof actual === 'object' && actual !== null)) return false;
  return typeof value === 'string' ? matchesText(value, String(actual)) : String(value) === String(actual);
}

function matchesText(value: string, actual: string): boolean {
  return value.endsWith('*') ? actual.startsWith(value.slice(0, -1)) : actual === value;
}
