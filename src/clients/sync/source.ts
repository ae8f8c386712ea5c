/**
 * Reads the input file of `sluice sync`, with the same parser as `sluice submit`. The result maps each row's key, such
 * as `mug`, to its row number and a hash of its update request. A row whose hash equals the one in the state file is
 * unchanged. Only the rows that may need a call keep their request in memory.
 */

import { quoted } from '../../system/errors.ts';
import { exactCanonicalJson } from '../../system/json/canonical-json.ts';
import type { CallOptions, Calls, RowItem } from '../spreadsheet/calls/calls.ts';
import { digestOf } from '../spreadsheet/calls/digest.ts';
import { Problems, RowProblem } from '../spreadsheet/calls/problems.ts';
import { templatesIn } from '../spreadsheet/calls/request-template.ts';
import { openCalls } from '../spreadsheet/commands/open-calls.ts';
import { type Objection, objectionLine, withoutKnownStrays } from '../spreadsheet/objections/objection.ts';
import { Members } from './members.ts';
import type { SyncOptions } from './options.ts';
import { maxNameLength, type Requests, type RowRequest } from './requests.ts';
import { idColumn, type Templates } from './templates.ts';

interface Row {
  readonly number: number;
  /** Of its update's body and headers. The order of the columns does not count. */
  readonly hash: string;
  readonly request?: RowRequest;
}

export interface Source {
  /** The word by which messages name a place in the file, such as `row`. */
  readonly unit: Calls['unit'];
  /** By key, in the order of the file. */
  readonly rows: ReadonlyMap<string, Row>;
  /** How many rows fill each member of the update's body. This reveals an export that has lost a column. */
  readonly members: Members;
  /** The keys that equal this one without letter case. */
  keysLike(key: string): readonly string[];
}

/** Whether a row needs no call in this run. */
export type IsSettled = (key: string, hash: string) => boolean;

/** Hex digits: 80 bits. */
const hashLength = 20;

/**
 * Checks the whole file, and throws a UsageError if it is invalid. It reads the rows as if each were a POST that
 * creates a record. `RowReader` derives the updates from these calls.
 */
export async function openSource(
  file: string,
  options: SyncOptions & Pick<CallOptions, 'knownKeys' | 'watch'>,
  { texts, updateBody, isId }: Templates,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<Calls> {
  const rowOptions = { scope: options.upstream, method: 'POST', path: options.path ?? '/', hasAllColumns: true };
  // The columns that an update uses must be checked too. The API's id is left out, because the state file has it.
  const otherTemplates = templatesIn(updateBody).map((parts) =>
    parts.filter((part) => typeof part === 'string' || !isId(part)),
  );
  // The file may be the output of `sluice run`, with an added `api_id` column.
  const calls = await openCalls(
    file,
    { ...options, ...rowOptions, body: texts.create, otherTemplates, mergeEqual: false, add: [{ name: idColumn }] },
    signal,
  );
  if (options.path === undefined && options.body !== undefined && updateBody !== undefined)
    say('Warning: without --path, each row is sent as an update, so --body is not used.');
  if (!calls.objections.some(({ isStray }) => isStray)) return calls;
  const isNew = await Array.fromAsync(calls.numberedItems!(), ([, { keyCell }]) => !options.knownKeys?.has(keyCell!));
  return { ...calls, objections: withoutKnownStrays(calls.objections, (index) => isNew[index]!) };
}

/** The warnings that a valid file may not be what the user meant, as when a workbook has hidden rows. */
export function objectionsOfFile({ objections }: Calls, options: SyncOptions): string[] {
  const leavesRowsOut = (objection: Objection): boolean => options.delete === true && objection.option?.name === 'rows';
  const deletion = ' With --rows visible and --delete, the records of the hidden rows would be deleted.';
  return objections.map((objection) => objectionLine(objection) + (leavesRowsOut(objection) ? deletion : ''));
}

/** Compares the rows with the state, one by one. */
export class RowReader {
  readonly #rows = new Map<string, Row>();
  readonly #problems = new Problems();
  readonly #members: Members;
  readonly #unit: Calls['unit'];
  readonly #isSettled: IsSettled;
  readonly #requests: Requests;

  constructor({ unit, table }: Pick<Calls, 'unit' | 'table'>, isSettled: IsSettled, requests: Requests) {
    this.#members = new Members(shapeOf(table, requests.templates));
    this.#unit = unit;
    this.#isSettled = isSettled;
    this.#requests = requests;
  }

  readonly look = (number: number, { keyCell, parts }: RowItem): void => {
    const key = keyCell!;
    try {
      const request = this.#requests.requestOf(parts);
      const body = this.#requests.updateBodyOf(request);
      this.#members.look(body);
      const hash = hashOf(request.headers + (body === parts.body ? parts.canonicalBody : exactCanonicalJson(body)));
      const isSettled = this.#isSettled(key, hash);
      this.#rows.set(key, isSettled ? { number, hash } : { number, hash, request });
      const problem = isSettled ? undefined : keyProblem(key, this.#requests);
      if (problem !== undefined) this.#problems.add(`${this.#unit} ${number}: ${problem}`);
    } catch (error) {
      if (!(error instanceof RowProblem)) throw error;
      this.#problems.add(`${this.#unit} ${number}, column ${quoted(error.column ?? '')}: ${error.message}`);
    }
  };

  /** Throws a FileError. */
  finish(): Source {
    this.#problems.throwIfAny();
    const rows = this.#rows;
    return { unit: this.#unit, rows, members: this.#members, keysLike: indexWithoutCase(() => rows.keys()) };
  }
}

/** Few runs need the index, so it is built on demand. */
export function indexWithoutCase(keys: () => Iterable<string>): Source['keysLike'] {
  let index: Map<string, string[]> | undefined;
  return (key) => {
    index ??= Map.groupBy(keys(), (each) => each.toLowerCase());
    return index.get(key.toLowerCase()) ?? [];
  };
}

/** State files store this hash, so its form must never change. */
function hashOf(text: string): string {
  // A slice would keep the whole digest in memory.
  return Buffer.from(digestOf(text).slice(0, hashLength), 'hex').toString('base64url');
}

/** An update's body with all members that its template or the table names. */
function shapeOf(table: Calls['table'], { texts }: Templates): unknown {
  if (texts.update !== undefined) return JSON.parse(texts.update);
  return Object.fromEntries(
    (table?.columns ?? []).filter((name) => !table!.unsent?.has(name)).map((name) => [name, '']),
  );
}

function keyProblem(key: string, requests: Requests): string | undefined {
  if (key.length > maxNameLength) return `the key ${quoted(key)} has more than ${maxNameLength} characters`;
  const problem = requests.problemOf('update', key, '0');
  return problem && `its key: ${problem}`;
}
