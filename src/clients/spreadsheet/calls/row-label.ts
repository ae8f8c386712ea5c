/**
 * Makes the label of a row, such as "row 17: ada@example.com", by which a person recognises the row's job in a list. It
 * has the number of the row and one cell: that of `--key-column`, else a cell in the URL, else the cell of the body
 * that best identifies the row. No idempotency key or hash depends on a label.
 *
 * Invariant: the cell is one that the call sends. It is never a cell of a header, and never looks like a secret.
 */
import { itemWithoutLabel } from '../../../system/request/item-label.ts';
import { jsonProblem } from '../json/json-object.ts';
import { columnKey } from '../table/table.ts';
import type { BodyTemplate, HeaderTemplate } from './request-template.ts';
import type { SourceRow } from './row-sources.ts';
import { type Placeholder, placeholdersOf, type Template } from './template.ts';

export interface LabelTemplates {
  readonly path: Template;
  readonly headers: readonly HeaderTemplate[];
  /** `whole`: the columns that the URL does not use. undefined: the call has no body. */
  readonly body: BodyTemplate | 'whole' | undefined;
  readonly keyColumns: readonly Placeholder[];
}

/** The cells that a label may use. Columns are compared by `columnKey`. */
export interface LabelCells {
  readonly keyColumns: ReadonlySet<string>;
  /** The most specific first: the path from its end, then the query. */
  readonly inUrl: readonly Placeholder[];
  readonly inBody: readonly Placeholder[] | 'whole';
  /** Columns that go into a header, or under a name that looks like a secret. */
  readonly secret: ReadonlySet<string>;
}

/** In code points. A label is read in a list. */
const maxCellLength = 80;

/** Finds the candidates for labels, once for all rows. */
export function labelCells({ path, headers, body, keyColumns }: LabelTemplates): LabelCells {
  const secret = new Set(headers.flatMap(({ value }) => placeholdersOf(value)).map(({ column }) => columnKey(column)));
  const [inPath, inQuery]: [Placeholder[], Placeholder[]] = [[], []];
  let before = '';
  for (const part of path) {
    if (typeof part === 'string') before += part;
    else {
      // The text before a placeholder can show that it is a secret, as in `?token={t}` or `/tokens/{t}`.
      const name = before.split(/[/?&]/).findLast((piece) => piece !== '') ?? '';
      if (columnOf(name).isSecret) secret.add(columnKey(part.column));
      (before.includes('?') ? inQuery : inPath).push(part);
    }
  }
  const named = body === 'whole' ? [] : namedPlaceholders(body ?? []);
  for (const { placeholder, names } of named) {
    if (names.some((name) => columnOf(name).isSecret)) secret.add(columnKey(placeholder.column));
  }
  return {
    keyColumns: new Set(keyColumns.map(({ column }) => columnKey(column))),
    inUrl: [...inPath.reverse(), ...inQuery],
    inBody: body === 'whole' ? body : named.map(({ placeholder }) => placeholder),
    secret,
  };
}

/**
 * Each placeholder of a body, with the names of the members around it: `auth` and `pin` for `{"auth":{"pin":"{p}"}}`.
 */
function namedPlaceholders(body: BodyTemplate) {
  const found: Array<{ readonly placeholder: Placeholder; readonly names: readonly string[] }> = [];
  const names: string[] = [];
  for (const [at, piece] of body.entries()) {
    if (typeof piece === 'string') {
      for (const char of piece) {
        if (char === '{') names.push('');
        else if (char === '}') names.pop();
      }
    } else if (String(body[at + 1]).startsWith(':')) names[names.length - 1] = piece.join('');
    else found.push(...placeholdersOf(piece).map((placeholder) => ({ placeholder, names: [...names] })));
  }
  return found;
}

interface Candidate {
  readonly column: Column;
  readonly text: string;
}

/** For a row whose item could be made. */
export function labelOf(row: SourceRow, cells: LabelCells, unit: 'row' | 'line'): string {
  const cell = tellingCell(row, cells);
  return cell === undefined ? `${unit} ${row.number}` : `${unit} ${row.number}: ${shortened(cell.text)}`;
}

/** @param item the JSON text of an item without a label */
export function withLabel(item: string, label: string): string {
  return `${item.slice(0, -1)},"label":${JSON.stringify(label)}}`;
}

/** @param text an item, or a line that is not JSON */
export function withoutLabel(text: string): string {
  if (!text.includes('"label"') || jsonProblem(text) !== null) return text;
  return itemWithoutLabel({ text, value: JSON.parse(text) }).text;
}

/** Whether a list of rows must not show this value. */
export function looksSecret(name: string, text: string): boolean {
  return columnOf(name).isSecret || secretValue.test(text);
}

function tellingCell(row: SourceRow, { keyColumns, inUrl, inBody, secret }: LabelCells): Candidate | undefined {
  const candidate = ([name, text]: readonly [string, string]) => ({ column: columnOf(name), text: text.trim() });
  const read = (placeholder: Placeholder) => candidate([placeholder.column, row.cell(placeholder).text]);
  const mayShow = ({ column, text }: Candidate) =>
    text !== '' && !column.isSecret && !secret.has(column.key) && !secretValue.test(text);
  const isKey = ({ column }: Candidate) => keyColumns.has(column.key);

  const ofUrl = inUrl.map(read).filter(mayShow);
  const first = keyColumns.size === 0 ? ofUrl[0] : ofUrl.find(isKey);
  if (first !== undefined) return first;
  const ofBody = (inBody === 'whole' ? row.wholeCells().map(candidate) : inBody.map(read)).filter(mayShow);
  return maxTelling(ofBody.filter(isKey)) ?? ofBody.find(isKey) ?? ofUrl[0] ?? maxTelling(ofBody);
}

/** How well a cell identifies its row. An email address is best, and a cell of rank `none` is never shown. */
const ranks = { mail: 4, name: 3, id: 2, other: 1, none: 0 } as const;

/** The first of the cells with the highest rank. */
function maxTelling(candidates: readonly Candidate[]): Candidate | undefined {
  let best: Candidate | undefined;
  let bestRank: number = ranks.none;
  for (const candidate of candidates) {
    const rank = rankOf(candidate);
    if (rank > bestRank) [best, bestRank] = [candidate, rank];
  }
  return best;
}

function rankOf({ column, text }: Candidate): number {
  if (text.length <= maxCellLength && /^[^\s@:/]+@[^\s@:/.]+\.[^\s@:/]+$/.test(text)) return ranks.mail;
  if (column.rank > ranks.other) return column.rank;
  // The column is neither a name nor an id. A word of letters and digits may then be a password, and a URL may have
  // one.
  const mayBeSecret = text.includes('://') || (!/\s/.test(text) && /\d/.test(text) && /[a-z]/i.test(text));
  return mayBeSecret || /^(true|false)$/i.test(text) ? ranks.none : ranks.other;
}

// cspell:disable
const secretName =
  /passw|pass ?(phrase|code)|pwd|secret(?!ar)|token|credential|authoriz|authoris|bearer|cookie|signature|session|kennwort|contrase|mot de passe|senha|(api|access|private|licen[cs]e|signing|encryption|master|client|app|ssh|recovery) ?key|(access|security|recovery|verification|backup) ?code|card ?(number|no)|credit ?card|\b(pass|pw|pin|otp|totp|auth|jwt|cvc|cvv|ssn)\b/;
/** Well-known tokens, keys in PEM, and JSON, whose members can be anything. */
const secretValue =
  /^([[{]|eyJ|[sr]k[-_]\S{12}|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|whsec_|AKIA|AIza|Bearer |Basic \S{12}|-----BEGIN)/;
const nameOfName = /name\b|\b(title|subject|company|customer|login|user|nom|nombre|titel|firma|kunde)$/;
const nameOfId = /\b(id|uuid|guid|sku|key|code|number|no|nr|ref|reference|slug)$|nummer$/;
// cspell:enable

/** What the name of a column says. */
interface Column {
  readonly key: string;
  readonly isSecret: boolean;
  readonly rank: number;
}

/** Caches `columnOf`. JSON objects can have other names in each line, so the size is limited. */
const columns = new Map<string, Column>();
const maxColumns = 20_000;

function columnOf(name: string): Column {
  const known = columns.get(name);
  if (known !== undefined) return known;
  const words = name
    .replace(/(\p{Ll})(\p{Lu})/gu, '$1 $2')
    .replace(/\P{L}+/gu, ' ')
    .trim()
    .toLowerCase();
  const rank = nameOfName.test(words) ? ranks.name : nameOfId.test(words) ? ranks.id : ranks.other;
  const column = { key: columnKey(name), isSecret: secretName.test(words), rank };
  if (columns.size === maxColumns) columns.clear();
  columns.set(name, column);
  return column;
}

/** One line, without characters that a terminal executes or that the service cannot store. */
function shortened(text: string): string {
  const line = text.replace(/[\s\p{Cc}\p{Cs}\p{Bidi_Control}]+/gu, ' ').trim();
  if (line.length <= maxCellLength) return line;
  const characters = [...line.slice(0, 2 * maxCellLength + 2)];
  return characters.length <= maxCellLength ? line : `${characters.slice(0, maxCellLength - 1).join('')}…`;
}
