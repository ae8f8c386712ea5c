/**
 * Turns the text of a request into a `Submission`: parses it, adds the defaults, checks each item, and computes its
 * fingerprint. It needs no definitions and no database. Bodies stay JSON text, because parsing can change numbers.
 * Members named `__proto__` are refused in the envelope, the defaults, items and headers. Inside a body, they are
 * ordinary data.
 */

import { createHash, type Hash } from 'node:crypto';
import {
  holdsLargeNumber,
  type RequestFingerprint,
  requestFingerprint,
} from '../../engine/decisions/items/idempotency.ts';
import {
  defaultQueue,
  maxItems,
  type Submission,
  type SubmittedItem,
} from '../../engine/decisions/items/submission.ts';
import { encodingProblem, invalidJsonProblem } from '../../http/invalid-json.ts';
import { batchLimits, limitProblem } from '../../http/json-limits.ts';
import { ProblemError } from '../../system/errors.ts';
import { canonicalWithMember } from '../../system/json/canonical-json.ts';
import { parseJson } from '../../system/json/json-pointer.ts';
import { JsonReader, type WrittenJson, writtenMember } from '../../system/json/json-reader.ts';
import { membersOf } from '../../system/json/members.ts';
import { checkShape, issuesInWords } from '../../system/json/schema-issues.ts';
import { ListSplitter, type SplitList } from '../../system/json/split-list.ts';
import { usualEnvelope } from '../../system/request/absent-members.ts';
import { batchWithoutLabels, hasLabel, unlabelled } from '../../system/request/item-label.ts';
import { crowdedEnvelope } from './crowded-members.ts';
import { writtenMetadata } from './item-metadata.ts';
import { readCallback } from './read-callback.ts';
import { type ItemContext, prototypeIssue, readItem } from './read-item.ts';
import { envelopeSchema } from './schemas.ts';
import { type WrittenBody, withCanonical } from './written-body.ts';

/** Each item gets a copy of the defaults. Without this limit, a request of 16 MiB could grow to 160 GB. */
const maxDefaultsBytes = 32 * 1_048_576;
/** Each different name of a header or a cost takes about 1 kB until the batch is stored. */
const maxNames = 20_000;
/** Reading a batch of this size takes milliseconds. An invalid item takes much longer than a valid one. */
export const small = { bytes: 192 * 1024, items: 1_000, issues: 100 } as const;

export interface ReadSubmission {
  readonly submission: Submission;
  /** For the request's own Idempotency-Key. */
  fingerprint(): RequestFingerprint;
}

/**
 * Throws a ProblemError where the envelope is at fault: `malformed_json`, `invalid_request`, `empty_batch`,
 * `too_many_items`. What is wrong with an item is in its issues.
 */
export function readSubmission(text: string): ReadSubmission {
  return readInParts(text, ({ length, readAt, withItems }) => {
    const names = new Set<string>();
    const read = Array.from({ length }, (_, index) => {
      const item = readAt(index);
      for (const name of namesIn(item)) names.add(name);
      if (names.size <= maxNames) return item;
      const detail = `the items have over ${maxNames} different names of headers and costs`;
      throw new ProblemError('payload_too_large', detail);
    });
    return withItems(read);
  });
}

/** Counts an item, and each of its headers, costs and errors. */
export function countParts(item: SubmittedItem): number {
  return 1 + namesIn(item).length + item.issues.length;
}

/** The names of the headers and costs of an item. */
function namesIn({ job, fields }: SubmittedItem): string[] {
  const { headers, costs } = job ?? fields ?? {};
  return [...Object.keys(headers ?? {}), ...Object.keys(costs ?? {})];
}

/** Like `readSubmission`, but returns null if the batch would block the event loop for long. */
export function readSmallSubmission(text: string): ReadSubmission | null {
  return readInParts(text, ({ length, defaultsBytes, readAt, withItems }) => {
    if (length > small.items || defaultsBytes > small.bytes) return null;
    const read: SubmittedItem[] = [];
    let issues = 0;
    while (read.length < length) {
      const item = readAt(read.length);
      read.push(item);
      issues += item.issues.length;
      if (issues > small.issues) return null;
    }
    return withItems(read);
  });
}

/** The envelope and each item are parsed by themselves. If any part is not JSON, the error names that place in the whole text. */
function readInParts<T>(text: string, readItems: (envelope: ReturnType<typeof readEnvelope>) => T): T {
  const splitter = new ListSplitter(text, 'items', maxItems);
  const problem = limitProblem(text, batchLimits, splitter.mark);
  if (problem !== null) throw problem;
  try {
    return readItems(readEnvelope(text, splitter.split()));
  } catch (error) {
    throw (parseJson(text) === undefined && invalidJsonProblem(text)) || error;
  }
}

/** Checks everything except the items. Call `readAt` for each item in turn, and then `withItems`. */
function readEnvelope(text: string, { outer, length, elementAt }: SplitList) {
  const value: unknown = JSON.parse(outer);
  refusePrototype(value, '');
  refusePrototype(membersOf(value).defaults, '/defaults');
  const { value: envelope, issues } = checkEnvelope(value);
  if (issues !== undefined) {
    const lacksItems = issues.some(({ pointer }) => pointer === undefined || pointer === '/items');
    const form = lacksItems ? '. Send the calls as {"items": […]}' : '';
    throw new ProblemError('invalid_request', `the batch: ${issuesInWords(issues)}${form}`, { errors: issues });
  }
  const { queue = defaultQueue, derive_keys: deriveKeys = false, defaults = {} } = envelope;
  if (length === 0) throw new ProblemError('empty_batch', 'items is empty; a batch has at least one');
  if (length > maxItems) {
    throw new ProblemError('too_many_items', `the batch has ${length} items, the limit is ${maxItems}`);
  }
  const defaultBody = withCanonical(writtenDefaultBody(outer), defaults);
  const defaultsText = JSON.stringify({ ...defaults, body: undefined }) + (defaultBody?.text ?? '');
  const defaultsBytes = Buffer.byteLength(defaultsText) * length;
  if (defaultsBytes > maxDefaultsBytes) {
    const detail =
      `the defaults of all ${length} items have ${defaultsBytes} bytes together, ` +
      `the limit is ${maxDefaultsBytes}; send fewer items in one batch`;
    throw new ProblemError('payload_too_large', detail);
  }
  const context: ItemContext = { queue, deriveKeys, defaults, defaultBody };
  const callback = envelope.callback ? readCallback(envelope.callback, '/callback/') : null;
  const print = new BatchFingerprint(text, value as object, defaultBody);
  const readAt = (index: number): SubmittedItem => {
    const itemText = elementAt(index);
    const sent: unknown = JSON.parse(itemText);
    refusePrototype(sent, `/items/${index}`);
    const body = withCanonical(writtenMember(new JsonReader(itemText), 'body', sent), sent);
    const metadata = writtenMetadata(itemText, sent);
    print.add(sent, body, metadata);
    return readItem(sent, body, index, context, metadata);
  };
  const withItems = (read: readonly SubmittedItem[]): ReadSubmission => ({
    submission: {
      name: envelope.name ?? undefined,
      callback,
      correlationId: envelope.correlation_id ?? null,
      items: withoutMaxIssues(read),
    },
    fingerprint: () => print.compute(),
  });
  return { length, defaultsBytes, readAt, withItems };
}

/** If members have the same name, the last one counts, as in `JSON.parse`. */
function writtenDefaultBody(envelopeText: string): WrittenJson | undefined {
  const reader = new JsonReader(envelopeText);
  let body: WrittenJson | undefined;
  reader.eachMember((name) => {
    if (name === 'defaults') body = writtenMember(reader, 'body');
    else reader.written();
  });
  return body;
}

/** If a batch has more errors, each further item reports only its first one. */
const maxIssues = 5_000;

/**
 * The fingerprint of a whole JSON batch, for the request's own `Idempotency-Key`. It equals `requestFingerprint` of the parsed text.
 * But the items are parsed one at a time, so this hashes the canonical form of each as it comes, and keeps none.
 */
class BatchFingerprint {
  readonly #text: string;
  /** The canonical form that follows the items. */
  readonly #end: string = '';
  readonly #withoutLabels = createHash('sha256');
  /** null: no item had a label so far. */
  #withLabels: Hash | null = null;
  #separator = '';
  #losesDigits: boolean;
  /** Such a batch, or one that loses digits, is hashed in another form, for which `compute` parses it again. */
  #hasLargeNumber: boolean;

  /** @param envelope the value of `text`, without its items */
  constructor(text: string, envelope: object, defaultBody: WrittenBody | undefined) {
    this.#text = text;
    this.#losesDigits = losesDigits(defaultBody);
    this.#hasLargeNumber = holdsLargeNumber(envelope);
    if (this.#hasLargeNumber) return;
    // JSON escapes each NUL, so this one is the only one.
    const [start, end] = canonicalWithMember(envelope, 'items', '[\0]').split('\0');
    this.#withoutLabels.update(start!);
    this.#end = end!;
  }

  add(item: unknown, body: WrittenBody | undefined, metadata: WrittenJson | undefined): void {
    this.#losesDigits ||= losesDigits(body) || losesDigits(metadata);
    this.#hasLargeNumber ||= holdsLargeNumber(item);
    if (this.#losesDigits || this.#hasLargeNumber) return;
    if (hasLabel(item)) this.#withLabels ??= this.#withoutLabels.copy();
    this.#withLabels?.update(this.#separator + canonicalWithMember(item, 'body', body?.canonical));
    this.#withoutLabels.update(this.#separator + canonicalWithMember(unlabelled(item), 'body', body?.canonical));
    this.#separator = ',';
  }

  compute(): RequestFingerprint {
    if (this.#losesDigits || this.#hasLargeNumber) return this.#computeFromText();
    const digest = (hash: Hash): string => hash.copy().update(this.#end).digest('hex');
    const fingerprint = digest(this.#withoutLabels);
    return this.#withLabels === null ? { fingerprint } : { fingerprint, labelledFingerprint: digest(this.#withLabels) };
  }

  #computeFromText(): RequestFingerprint {
    const sent = { text: this.#text, value: JSON.parse(this.#text) as { items: unknown[] } };
    const asSent = requestFingerprint(sent.text, sent.value, this.#losesDigits);
    const { text, value } = batchWithoutLabels(sent, sent.value.items);
    if (value === sent.value) return asSent;
    return { ...requestFingerprint(text, value, this.#losesDigits), labelledFingerprint: asSent.fingerprint };
  }
}

function losesDigits(written: WrittenJson | undefined): boolean {
  return written !== undefined && written.rounding !== 'none';
}

function withoutMaxIssues(items: readonly SubmittedItem[]): SubmittedItem[] {
  let reported = 0;
  return items.map((item) => {
    reported += item.issues.length;
    return reported > maxIssues && item.issues.length > 1 ? { ...item, issues: item.issues.slice(0, 1) } : item;
  });
}

/** Skips a byte order mark. Throws a ProblemError if the bytes are not UTF-8. */
export function textOf(bytes: Uint8Array): string {
  const problem = encodingProblem(bytes);
  if (problem !== null) throw problem;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    .toString('utf8')
    .replace(/^\ufeff/, '');
}

function checkEnvelope(value: unknown): ReturnType<typeof checkShape<typeof envelopeSchema>> {
  const crowded = crowdedEnvelope(value);
  if (crowded !== null) return { issues: [crowded] };
  return checkShape(envelopeSchema, usualEnvelope(value));
}

/** Checks the envelope, the defaults or an item, with its headers but not its body. */
function refusePrototype(value: unknown, pointer: string): void {
  const issue = prototypeIssue(value, pointer);
  if (issue !== null) throw new ProblemError('invalid_request', 'a member is named __proto__', { errors: [issue] });
}
