/**
 * Parses the templates of `--path`, `--header` and `--body`, and fills them with the cells of a row. With
 * `--path '/customers/{id}' --body '{"name":"{name}"}'`, the row `7,Ada` gives `/customers/7` and `{"name":"Ada"}`.
 *
 * Invariant: a cell cannot change the request outside its placeholder. Templates are parsed before any cell is read,
 * and each cell is escaped for its position, so the id `a/b` becomes `a%2Fb`. A cell that cannot be escaped, such as
 * the id `..`, is reported as a problem of its row.
 */

import { quoted } from '../../../system/errors.ts';
import { JsonReader } from '../../../system/json/json-reader.ts';
import { hasParentSegment } from '../../../system/request/path-segments.ts';
import { headerIssue, maxFieldLength, pathProblem, secretPattern } from '../../../system/request/request-rules.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { option, type Sentence, sentence, wording } from '../../../system/text-file/sentence.ts';
import { jsonProblem, type Members, membersOf, objectText } from '../json/json-object.ts';
import { columnKey } from '../table/table.ts';
import type { EmptyMode } from './calls.ts';
import { encodePathCell } from './path-cells.ts';
import { RowProblem } from './problems.ts';
import { type Placeholder, parseTemplate, placeholdersOf, type Template, type Values } from './template.ts';

/**
 * Parses the template of a path. In `/files/{name:path}`, the suffix `:path` lets the cell keep its slashes. It has
 * that meaning only directly after a `/` of the path, and only if no column is really called `name:path`.
 */
export function parsePath(path: string, columns: readonly string[] = []): Template {
  const template = parseTemplate(path, 'the path');
  const problem = pathProblem(withSamples(template));
  if (problem !== null) throw new FileError(`the path ${problem}`);
  return withPathCells(template, columns);
}

/** Parses `--ordering-key`. undefined: it is `none`. */
export function parseRecord(text: string, columns: readonly string[] = []): Template | undefined {
  if (text.trim() === '') throw new FileError(sentence`${option('--ordering-key')} is empty. For no order, write none`);
  const template = parseTemplate(text, option('--ordering-key'));
  if (/^none$/i.test(text.trim())) return undefined;
  // A column's bare name would put all rows in one line, behind each call that fails.
  if (columns.some((column) => columnKey(column) === columnKey(text)))
    throw new FileError(sentence`${option('--ordering-key')} is a template. For the cell, write {${text}}`);
  return withPathCells(template, columns);
}

function withPathCells(template: Template, columns: readonly string[]): Template {
  return template.map((part, at) => {
    if (typeof part === 'string' || part.type !== 'text') return part;
    const [, name] = /^(.+):\s*path$/is.exec(part.column) ?? [];
    if (name === undefined || columns.some((column) => columnKey(column) === columnKey(part.column))) return part;
    const beginsSegment = /^[^?]*\/$/.test(withSamples(template.slice(0, at)));
    return beginsSegment ? { ...part, column: name.trim(), keepsSlashes: true } : part;
  });
}

/**
 * The placeholders that probably identify a record: all before the `?`, and those in the query whose column ends in
 * "id". The rest of a query can be search terms or coordinates.
 */
export function idsOf(path: Template): Placeholder[] {
  const isInQuery = (part: Placeholder) => withSamples(path.slice(0, path.indexOf(part))).includes('?');
  return placeholdersOf(path).filter((part) => !isInQuery(part) || /id$/i.test(part.column));
}

/**
 * The placeholders of a query that select the records of a write, as in `DELETE /members?email={email}`. If such a cell
 * is empty, the call can reach more records than the user means.
 */
export interface Filter {
  readonly cells: readonly Placeholder[];
  /** The call is a DELETE, and its URL has no other placeholder. With empty cells, it could delete everything. */
  readonly isWholeDelete: boolean;
}

/** undefined: the path names the record, the query has no cell, or the method changes no existing record. */
export function filterOf(method: string, path: Template): Filter | undefined {
  const before = (part: Placeholder) => withSamples(path.slice(0, path.indexOf(part)));
  const cells = placeholdersOf(path).filter((part) => before(part).includes('?'));
  const lastInPath = placeholdersOf(path).findLast((part) => !cells.includes(part));
  if (cells.length === 0 || !['PUT', 'PATCH', 'DELETE'].includes(method)) return undefined;
  if (lastInPath === undefined) return { cells, isWholeDelete: method === 'DELETE' };
  // `DELETE /members/{id}?…` names one record. In `DELETE /lists/{id}/members?…`, the query still selects the records.
  const isInLastSegment = /^[^/?]*\/*\?/.test(withSamples(path.slice(path.indexOf(lastInPath))));
  return method === 'DELETE' && !isInLastSegment ? { cells, isWholeDelete: false } : undefined;
}

/** The template with an `x` for each placeholder, so that its syntax can be checked without a row. */
function withSamples(template: Template): string {
  return template.map((part) => (typeof part === 'string' ? part : 'x')).join('');
}

/** @param scope the origin, or the name of the upstream */
export function fillPath(template: Template, values: Values, scope: string): string {
  let path = '';
  /** The cells before the query, and where each starts. */
  const cells: Array<{ readonly at: number; readonly column: string; readonly text: string }> = [];
  for (const part of template) {
    if (typeof part === 'string') {
      path += part;
      continue;
    }
    const text = values.text(part);
    if (/\p{Cs}/u.test(text)) throw new RowProblem('has a lone surrogate, which a URL cannot carry', part.column);
    if (!path.includes('?')) cells.push({ at: path.length, column: part.column, text });
    path += part.keepsSlashes
      ? encodePathCell(text, { column: part.column, prefix: scope + path, endsUrl: part === template.at(-1) })
      : encodeURIComponent(text);
    if (path.length > maxFieldLength) break;
  }
  if (path.length > maxFieldLength) {
    const columns = placeholdersOf(template).sort((a, b) => values.text(b).length - values.text(a).length);
    throw new RowProblem(`makes the path longer than ${maxFieldLength} characters`, columns[0]?.column);
  }
  // No cell may be empty, or make its segment `.` or `..`, because the call would then reach another path.
  for (const { at, column, text } of cells) {
    if (text.trim() === '') throw new RowProblem('is empty, so the call would go to another path', column);
    const segment = path.slice(path.lastIndexOf('/', at) + 1).split(/[/?]/, 1)[0]!;
    if (/^(?:\.|%2e)$/i.test(segment) || hasParentSegment(segment)) {
      throw new RowProblem(`${quoted(text)} cannot be part of a path, because it would lead to another path`, column);
    }
  }
  return path;
}

export interface HeaderTemplate {
  /** In lower case. */
  readonly name: string;
  readonly value: Template;
}

/** Sorted by name. A message never repeats a value, because it may be a credential. */
export function parseHeaders(headers: readonly string[]): HeaderTemplate[] {
  const seen = new Set<string>();
  return headers
    .map((header) => {
      const [, name, text] = /^\s*([^:\s]+)\s*:(.*)$/s.exec(header) ?? [];
      if (name === undefined || text === undefined)
        throw new FileError(sentence`${option('--header')} must have the form 'Name: value'`);
      const where = `the header ${quoted(name)}`;
      const [secret] = text.match(secretPattern) ?? [];
      if (secret !== undefined) {
        const put = wording('With --to, give the secret a header without cells. With a service, put', 'Put');
        throw new FileError(
          sentence`${where} has the secret ${secret}, but this header would be stored with each call. ${put} it into the upstream's headers`,
        );
      }
      const value = parseTemplate(text.trim(), where);
      const issue = headerIssue(name, withSamples(value), null, seen);
      if (issue !== null) throw new FileError(`${where} ${issue[1]}`);
      return { name: name.toLowerCase(), value };
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** The headers for a file of items or batch lines, which has no cells for placeholders. The values are JSON texts. */
export function constantHeaders(headers: readonly string[] = []): Members {
  return new Map(
    parseHeaders(headers).map(({ name, value }) => {
      if (placeholdersOf(value).length === 0) return [name, JSON.stringify(value.join(''))];
      throw new FileError(
        `the header ${quoted(name)} has a placeholder, but the file has no rows. For a brace, write {{ or }}`,
      );
    }),
  );
}

export function fillHeader({ name, value }: HeaderTemplate, values: Values): string {
  const text = value
    .map((part) => {
      if (typeof part === 'string') return part;
      const cell = values.text(part);
      const issue = headerIssue(name, cell, null, new Set());
      if (issue !== null) throw new RowProblem(`the header ${quoted(name)} ${issue[1]}`, part.column);
      return cell;
    })
    .join('');
  if (text.length <= maxFieldLength) return text;
  throw new RowProblem(
    `makes the header ${quoted(name)} longer than ${maxFieldLength} characters`,
    placeholdersOf(value)[0]?.column,
  );
}

/**
 * A body, split at its JSON strings. `{"name":"{name}"}` becomes `{`, the template `name`, `:`, the template `{name}`
 * and `}`. The literal text in these templates keeps its JSON escapes.
 */
export type BodyTemplate = ReadonlyArray<string | Template>;

/** @param where the option that has the text, for errors */
export function parseBody(body: string, where: Sentence = option('--body')): BodyTemplate {
  const problem = jsonProblem(body);
  if (problem !== null) {
    throw new FileError(
      sentence`${where} ${problem}. A placeholder needs quotes, also with a type: {"amount": "{amount:number}"}`,
    );
  }
  // The odd pieces are the contents of strings.
  const pieces = new JsonReader(body).written().text.split(/"((?:[^"\\]+|\\.)*)"/);
  return pieces.map((piece, at) => {
    if (at % 2 === 0) return piece;
    const template = parseTemplate(piece, where).map((part) =>
      typeof part === 'string' ? part : { ...part, column: unescaped(part.column) },
    );
    const [first] = placeholdersOf(template);
    if (first !== undefined && pieces[at + 1]!.startsWith(':')) {
      throw new FileError(sentence`${where} has {${first.column}} in the name of a member. A cell can only be a value`);
    }
    // The whole body is one string, such as `"a={a}&b=1"`. As a form it would be sent as it is, so a cell with `&`
    // could add a field.
    if (first !== undefined && pieces[0] === '' && template.length > 1) {
      throw new FileError(sentence`${where} is a single text with placeholders. Write an object, also for a form`);
    }
    return template;
  });
}

export function templatesIn(body: BodyTemplate = []): Template[] {
  return body.filter((piece) => typeof piece !== 'string');
}

function unescaped(content: string): string {
  return jsonProblem(`"${content}"`) === null ? (JSON.parse(`"${content}"`) as string) : content;
}

/** A body, and whether a member is empty. */
interface FilledBody {
  readonly body: string;
  readonly hasEmpty: boolean;
}

/**
 * Applies `--empty` to a body that has the whole row as a JSON object: an empty member stays, becomes null or is
 * omitted.
 */
export function fillWholeBody(body: string, empty: EmptyMode): FilledBody {
  const isEmpty = ([, json]: readonly [string, string]) => json === '""' || json === 'null';
  const hasEmpty = /":(?:""|null)[,}]/.test(body);
  if (!hasEmpty || empty === 'keep') return { body, hasEmpty };
  const members = [...membersOf(body)!].filter((member) => empty === 'null' || !isEmpty(member));
  return { body: objectText(members.map((member) => (isEmpty(member) ? [member[0], 'null'] : member))), hasEmpty };
}

export function fillBody(template: BodyTemplate, values: Values, empty: EmptyMode): FilledBody {
  const texts: string[] = [];
  let hasEmpty = false;
  for (const piece of template) {
    // If the first member is omitted, the comma after it goes too.
    if (typeof piece === 'string')
      texts.push(texts.at(-1)?.endsWith('{') ? texts.pop() + piece.replace(/^,/, '') : piece);
    else if (piece.length === 1 && typeof piece[0] === 'object') {
      // The string is exactly one placeholder, so the cell gets its type. `--empty` applies if it is a member's value.
      const isEmpty = texts.at(-1) === ':' && values.text(piece[0]) === '';
      hasEmpty ||= isEmpty;
      if (isEmpty && empty === 'omit') {
        const [before, _name, _colon] = texts.splice(-3);
        texts.push(before!.replace(/,$/, ''));
      } else texts.push(isEmpty && empty === 'null' ? 'null' : values.json(piece[0]));
    } else {
      // Any other string stays a string, and its cells are escaped.
      const parts = piece.map((part) =>
        typeof part === 'string' ? part : JSON.stringify(values.text(part)).slice(1, -1),
      );
      texts.push(`"${parts.join('')}"`);
    }
  }
  return { body: texts.join(''), hasEmpty };
}
