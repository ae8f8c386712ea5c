/**
 * Answers as lines of JSON and as rows of a table. A body that is JSON goes into its line as the upstream wrote it, so numbers keep
 * their digits.
 */
import { isUtf8 } from 'node:buffer';
import type { StoredAnswer } from '../application/batches/answers.ts';
import { jsonPointerSchema } from '../domain/json-pointer.ts';
import { jsonAt } from '../domain/json-spans.ts';
import { excerptOf } from '../domain/outcome/excerpt.ts';
import { upstreamMessage } from '../domain/outcome/upstream-message.ts';
import { jsonCell, textCell } from './csv-cell.ts';

const lineFeed = 0x0a;
const carriageReturn = 0x0d;
const space = 0x20;

/** A CSV row with these fields, or a JSON line. `cursor` is set with `follow=true`. */
export type AnswerForm = { readonly fields: readonly string[] } | { readonly cursor?: string | undefined };

/** Returns the text in parts, so that the body is copied only once, when the caller joins many answers. */
export function writeAnswer(answer: StoredAnswer, form: AnswerForm): Buffer[] {
  return 'fields' in form ? tableRow(answer, form.fields) : answerLine(answer, form.cursor);
}

/** Returns one line, including its line feed. */
function answerLine(answer: StoredAnswer, cursor?: string): Buffer[] {
  const head = JSON.stringify(plainFields(answer));
  const [name, value] = bodyMember(answer);
  const tail = cursor === undefined ? '}\n' : `,"cursor":${JSON.stringify(cursor)}}\n`;
  return [Buffer.from(`${head.slice(0, -1)},"${name}":`), value, Buffer.from(tail)];
}

function plainFields(answer: StoredAnswer) {
  const { index, key, jobId, state, reason, status, complete } = answer;
  return { index, idempotency_key: key, job_id: jobId, state, reason, status, message: messageOf(answer), complete };
}

/** What the upstream says about a call that did not succeed. */
function messageOf({ state, body }: StoredAnswer): string | null {
  return state === 'succeeded' || body === null || !isUtf8(body) ? null : upstreamMessage(excerptOf(body));
}

const nothing = Buffer.from('null');

function bodyMember({ body, contentType }: StoredAnswer): [name: 'body' | 'body_base64', value: Buffer] {
  if (body === null) return ['body', nothing];
  if (!isUtf8(body)) return ['body_base64', Buffer.from(`"${body.toString('base64')}"`)];
  const isJson = mayBeJson(contentType) && jsonAt(body, []) !== null;
  return ['body', isJson ? onOneLine(body) : asJsonString(body)];
}

function mayBeJson(contentType: string): boolean {
  return contentType === '' || /^[^;]*[/+]json\s*(;|$)/i.test(contentType);
}

/** Escapes the text in steps, because it can grow to six times its size. Latin-1 passes the bytes of UTF-8 unchanged. */
function asJsonString(text: Buffer): Buffer {
  const step = 16_384;
  // The system provides memory only for the part that is written.
  const json = Buffer.allocUnsafe(6 * text.length + 2);
  let length = json.write('"');
  for (let at = 0; at < text.length; at += step) {
    length += json.write(JSON.stringify(text.toString('latin1', at, at + step)).slice(1, -1), length, 'latin1');
  }
  return json.subarray(0, length + json.write('"', length));
}

/** In JSON, line ends are white space between tokens: texts have them escaped. */
function onOneLine(json: Buffer): Buffer {
  if (!json.includes(lineFeed) && !json.includes(carriageReturn)) return json;
  return Buffer.from(json.map((byte) => (byte === lineFeed || byte === carriageReturn ? space : byte)).buffer);
}

/** The default columns. */
export const usualFields = ['idempotency_key', 'state', 'status', 'reason', 'message'] as const;
const fieldNames = new Set(['index', 'job_id', 'complete', 'body', ...usualFields]);

const mostFields = 200;
/** Limits the size of a row: each of these columns can be twice as long as the body. */
const mostCopies = 3;

const isPointer = (field: string) => field.startsWith('/');

/** Why a table cannot have these columns, or null. */
export function fieldsFault(fields: readonly string[]): string | null {
  if (fields.length > mostFields) return `has ${fields.length} columns, the limit is ${mostFields}`;
  for (const field of fields) {
    const shown = JSON.stringify(field.slice(0, 100));
    if (!fieldNames.has(field) && !jsonPointerSchema.safeParse(field).success) {
      return `has ${shown}, which is neither a member of a line nor a JSON pointer`;
    }
    const copies = fields.filter((other) => contains(other, field)).length;
    if (copies > mostCopies) return `has ${copies} columns that contain ${shown}, the limit is ${mostCopies}`;
  }
  return null;
}

function contains(outer: string, inner: string): boolean {
  return outer === inner || inner.startsWith(outer === 'body' ? '/' : `${outer}/`);
}

/** The names of the columns. */
export function tableHead(fields: readonly string[]): Buffer {
  return Buffer.concat(rowOf(fields.map(textCell)));
}

function tableRow(answer: StoredAnswer, fields: readonly string[]): Buffer[] {
  const { body } = answer;
  const plain: Readonly<Record<string, unknown>> = plainFields(answer);
  const pointers = fields.filter(isPointer);
  const values = body === null || pointers.length === 0 ? null : jsonAt(body, pointers);
  return rowOf(
    fields.map((field) => {
      if (isPointer(field)) return jsonCell(values?.[pointers.indexOf(field)] ?? nothing);
      return textCell(field === 'body' ? (body ?? '') : String(plain[field] ?? ''));
    }),
  );
}

const comma = Buffer.from(',');
const endOfRow = Buffer.from('\n');

function rowOf(cells: readonly Buffer[]): Buffer[] {
  return cells.flatMap((cell, at) => [cell, at === cells.length - 1 ? endOfRow : comma]);
}
