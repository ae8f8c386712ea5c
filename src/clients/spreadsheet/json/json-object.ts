/**
 * Reads the JSON objects of an input file without changing their values, so that a long id keeps all its digits. It
 * also tells an item, which describes a call (`{"path": "/v1/charges", "body": {…}}`), from a row of plain data
 * (`{"name": "Ada"}`), which templates turn into a call.
 */

import { parseJson } from '../../../system/json/json-pointer.ts';
import { JsonReader } from '../../../system/json/json-reader.ts';
import { exceededLimit } from '../../../system/json/json-source.ts';
import { type SyntaxIssue, syntaxIssueIn } from '../../../system/json/syntax-issue.ts';
import { withoutAbsent } from '../../../system/request/absent-members.ts';

/** The values are JSON texts without white space. They keep their digits, and their members keep their order. */
export type Members = ReadonlyMap<string, string>;

/** The service's limits for one item. */
export const jsonLimits = { levels: 512, values: 1_000_000 } as const;

/** Why a text is not one JSON value within the limits; null: it is. */
export function jsonProblem(text: string, describePlace = asCharacter): string | null {
  const exceeded = exceededLimit(text, jsonLimits);
  if (exceeded === 'levels') return `nests deeper than ${jsonLimits.levels} levels`;
  if (exceeded !== null) return `has more than ${jsonLimits.values} arrays, objects and members`;
  if (parseJson(text) !== undefined) return null;
  const issue = syntaxIssueIn(text);
  return `is not valid JSON${issue === null ? '' : ` at ${describePlace(issue)}: ${issue.cause}`}`;
}

/**
 * The place of a syntax error in a cell or an option. It avoids "column", which would suggest a column of the table.
 */
function asCharacter({ position }: SyntaxIssue): string {
  return `character ${position + 1}`;
}

/** undefined: the text is not a JSON object. */
export function membersOf(text: string): Members | undefined {
  if (!text.startsWith('{') || jsonProblem(text) !== null) return undefined;
  const members = new Map<string, string>();
  const reader = new JsonReader(text);
  reader.eachMember((name) => members.set(name, reader.written().text));
  return members;
}

/** Why `membersOf` has no result. @param firstLine the line of the file on which the text starts */
export function objectProblem(text: string, firstLine = 1): string {
  const describePlace = ({ line, column }: SyntaxIssue) =>
    line === 1 ? `column ${column}` : `line ${firstLine + line - 1}, column ${column}`;
  return jsonProblem(text, describePlace) ?? 'is not a JSON object';
}

export function objectText(members: Iterable<readonly [name: string, json: string]>): string {
  return `{${[...members].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(',')}}`;
}

/** An item, or the defaults of a batch, without the members whose null means "not given". */
export function withoutAbsentMembers(text: string): string {
  return text.includes('null') ? withoutAbsent(text, { nil: 'null', membersOf, objectOf: objectText }) : text;
}

/** Other objects hardly have these members. An item with one of them is an item even if another member is misspelt. */
const ownFields = ['idempotency_key', 'upstream', 'body_text', 'body_base64'];

/**
 * Items can have these members, but rows of data often do too. An object with one of them stays a row unless it also
 * has one of `ownFields`, because earlier releases read it as a row.
 */
const alsoInRows = ['label', 'duplicate_of', 'metadata', 'ordering_key', 'supersede'];

export const itemFields: ReadonlySet<string> = new Set([
  ...ownFields,
  ...['method', 'path', 'headers', 'body', 'queue', 'partition_key', 'priority', 'run_at', 'expires_at'],
  ...['cost', 'costs', 'max_attempts', 'timeout_ms', 'payload_version', 'replaces'],
  ...alsoInRows,
]);

export function isItem(members: Members): boolean {
  if (ownFields.some((name) => members.has(name))) return true;
  return [...members.keys()].every((name) => itemFields.has(name) && !alsoInRows.includes(name));
}

/** A line in the batch format of OpenAI, Anthropic or a similar provider. */
export function isBatchLine(members: Members): boolean {
  return members.has('custom_id') && ['body', 'params', 'url'].some((name) => members.has(name));
}
