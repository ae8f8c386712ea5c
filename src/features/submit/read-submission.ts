/**
 * Turns the text of a request into a `Submission`: parses it, adds the defaults, checks each item, and computes its
 * fingerprint. It needs no definitions and no database. Bodies stay JSON text, because parsing can change numbers.
 * Members named `__proto__` are refused in the envelope, the defaults, items and headers. Inside a body, they are
 * ordinary data.
 */

import { type RequestFingerprint, requestFingerprint } from '../../engine/decisions/items/idempotency.ts';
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
import { JsonReader, type WrittenJson, writtenMember } from '../../system/json/json-reader.ts';
import { checkShape, issuesInWords } from '../../system/json/schema-issues.ts';
import { usualEnvelope } from '../../system/request/absent-members.ts';
import { batchWithoutLabels } from '../../system/request/item-label.ts';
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
  const { items, bodies, metadata, context, withItems } = readEnvelope(text);
  const names = new Set<string>();
  const read = items.map((sent, index) => {
    const item = readItem(sent, bodies[index], index, context, metadata[index]);
    for (const name of namesIn(item)) names.add(name);
    if (names.size <= maxNames) return item;
    throw new ProblemError('payload_too_large', `the items have over ${maxNames} different names of headers and costs`);
  });
  return withItems(read);
}

/** Counts an item, and each of its headers, costs and errors. */
export function countParts(item: SubmittedItem): number {
  return 1 + namesIn(item).length + item.issues.length;
}

/** The names of the headers and costs of an item. */
function namesIn({ job, terms }: SubmittedItem): string[] {
  const { headers, costs } = job ?? terms ?? {};
  return [...Object.keys(headers ?? {}), ...Object.keys(costs ?? {})];
}

/** Like `readSubmission`, but returns null if the batch would block the event loop for long. */
export function readSmallSubmission(text: string): ReadSubmission | null {
  const { items, bodies, metadata, defaultsBytes, context, withItems } = readEnvelope(text);
  if (items.length > small.items || defaultsBytes > small.bytes) return null;
  const read: SubmittedItem[] = [];
  let issues = 0;
  for (const [index, sent] of items.entries()) {
    const item = readItem(sent, bodies[index], index, context, metadata[index]);
    read.push(item);
    issues += item.issues.length;
    if (issues > small.issues) return null;
  }
  return withItems(read);
}

/** Checks everything except the items. */
function readEnvelope(text: string) {
  const value = parse(text);
  refusePrototypes(value);
  const { value: envelope, issues } = checkEnvelope(value);
  if (issues !== undefined) {
    const lacksItems = issues.some(({ pointer }) => pointer === undefined || pointer === '/items');
    const form = lacksItems ? '. Send the calls as {"items": […]}' : '';
    throw new ProblemError('invalid_request', `the batch: ${issuesInWords(issues)}${form}`, { errors: issues });
  }
  const { queue = defaultQueue, derive_keys: deriveKeys = false, defaults = {}, items } = envelope;
  if (items.length === 0) throw new ProblemError('empty_batch', 'items is empty; a batch has at least one');
  if (items.length > maxItems) {
    throw new ProblemError('too_many_items', `the batch has ${items.length} items, the limit is ${maxItems}`);
  }
  const { bodies, metadata, defaultBody } = writtenBodies(text, items, defaults);
  const defaultsText = JSON.stringify({ ...defaults, body: undefined }) + (defaultBody?.text ?? '');
  const defaultsBytes = Buffer.byteLength(defaultsText) * items.length;
  if (defaultsBytes > maxDefaultsBytes) {
    const detail =
      `the defaults of all ${items.length} items have ${defaultsBytes} bytes together, ` +
      `the limit is ${maxDefaultsBytes}; send fewer items in one batch`;
    throw new ProblemError('payload_too_large', detail);
  }
  const context: ItemContext = { queue, deriveKeys, defaults, defaultBody };
  const callback = envelope.callback ? readCallback(envelope.callback, '/callback/') : null;
  const withItems = (read: readonly SubmittedItem[]): ReadSubmission => ({
    submission: {
      name: envelope.name ?? undefined,
      callback,
      correlationId: envelope.correlation_id ?? null,
      items: withoutMaxIssues(read),
    },
    fingerprint() {
      const losesDigits = [defaultBody, ...bodies, ...metadata].some((body) => body && body.rounding !== 'none');
      const canonical = (batch: unknown) => canonicalBatch(batch as { items: unknown[] }, bodies);
      const asSent = requestFingerprint(text, value, losesDigits, canonical);
      const compared = batchWithoutLabels({ text, value }, items);
      if (compared.value === value) return asSent;
      return {
        ...requestFingerprint(compared.text, compared.value, losesDigits, canonical),
        labelledFingerprint: asSent.fingerprint,
      };
    },
  });
  return { items, bodies, metadata, defaultsBytes, context, withItems };
}

/** Each `body` and `metadata`. If members have the same name, the last one counts, as in `JSON.parse`. */
function writtenBodies(text: string, items: readonly unknown[], defaults: unknown) {
  const reader = new JsonReader(text);
  let bodies: Array<WrittenJson | undefined> = [];
  const metadata: Array<WrittenJson | undefined> = [];
  let defaultBody: WrittenJson | undefined;
  reader.eachMember((name) => {
    if (name === 'items') {
      bodies = [];
      reader.eachElement((index) => {
        const start = reader.position;
        bodies.push(writtenMember(reader, 'body', items[index]));
        metadata[index] = writtenMetadata(text.slice(start, reader.position), items[index]);
      });
    } else if (name === 'defaults') defaultBody = writtenMember(reader, 'body');
    else reader.written();
  });
  return {
    bodies: bodies.map((body, index) => withCanonical(body, items[index])),
    metadata,
    defaultBody: withCanonical(defaultBody, defaults),
  };
}

/** The same as `canonicalJson`, without sorting the bodies of the items again. */
function canonicalBatch(batch: { items: unknown[] }, bodies: ReadonlyArray<WrittenBody | undefined>): string {
  const items = batch.items.map((item, index) => canonicalWithMember(item, 'body', bodies[index]?.canonical));
  return canonicalWithMember(batch, 'items', `[${items.join(',')}]`);
}

/** If a batch has more errors, each further item reports only its first one. */
const maxIssues = 5_000;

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

function parse(text: string): unknown {
  const problem = limitProblem(text, batchLimits);
  if (problem !== null) throw problem;
  try {
    return JSON.parse(text);
  } catch (error) {
    throw invalidJsonProblem(text) ?? error;
  }
}

/** Checks the envelope, the defaults, the items and their headers, but not bodies. */
function refusePrototypes(value: unknown): void {
  const refuseIn = (item: unknown, pointer: string) => {
    const issue = prototypeIssue(item, pointer);
    if (issue !== null) throw new ProblemError('invalid_request', 'a member is named __proto__', { errors: [issue] });
  };
  refuseIn(value, '');
  if (typeof value !== 'object' || value === null) return;
  if ('defaults' in value) refuseIn(value.defaults, '/defaults');
  if ('items' in value && Array.isArray(value.items)) {
    for (const [index, item] of value.items.entries()) refuseIn(item, `/items/${index}`);
  }
}
