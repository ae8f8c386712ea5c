/**
 * Warns of cells that are probably wrong for the place where the request uses them. For example, the id `101.0` would
 * call `/customers/101.0`, an empty cell in the body of a PUT can erase a value, and an empty cell in
 * `DELETE /members?email={email}` can reach all members. Each check yields an objection, which the user sees before
 * anything is sent.
 */

import { findText } from '../../../system/json/find-text.ts';
import { mayBeFlattenedObject } from '../../../system/request/flattened-value.ts';
import { option, sentence } from '../../../system/text-file/sentence.ts';
import { type CallOptions, emptyModes, type RowItem } from '../calls/calls.ts';
import { hasHiddenCharacter } from '../calls/normal-forms.ts';
import type { RowItems } from '../calls/row-items.ts';
import type { Placeholder } from '../calls/template.ts';
import { comparedMethod } from '../submission/submission.ts';
import { emptyFilter } from './lost-filters.ts';
import { cellWords, RowChecks } from './row-checks.ts';

export function requestChecks(maker: RowItems, options: CallOptions, isTable: boolean): RowChecks<RowItem> {
  const { method, ids, inUrl, keyColumns, filter } = maker;
  // Makes a check that names the first of these cells to pass the test. It skips a row whose record `sluice sync`
  // already has (`knownKeys`), because the spelling of that key must stay.
  const cellIn = (all: readonly Placeholder[], test: (text: string, at: Placeholder) => boolean) => (item: RowItem) => {
    const found = all.find((each) => test(item.parts.values.text(each), each));
    return found && !options.knownKeys?.has(item.keyCell!) && cellWords(item.parts.values.text(found), found.column);
  };
  const outsideUrl = maker.placeholders.filter((each) => !inUrl.some(({ column }) => column === each.column));
  return new RowChecks([
    {
      // In JSON, an empty value is written on purpose.
      isOff: options.empty !== undefined || !isTable || (method !== 'PUT' && method !== 'PATCH'),
      find: (item) => item.hasEmpty,
      cause: 'a call has an empty cell, which can erase a value in the API',
      remedy: sentence`Say what it means, with ${option('--empty')} omit, null or keep`,
      option: { name: 'empty', values: [...emptyModes] },
    },
    {
      isOff: options.emptyQuery !== undefined,
      find: cellIn(filter?.cells ?? [], (text) => text.trim() === ''),
      cause: 'a call can reach more records than you mean, because its query has an empty cell',
      ...emptyFilter,
    },
    {
      isOff: method === 'GET',
      // An export writes `101.0` if it has read a column of ids as numbers.
      find: cellIn(ids, (text, id) => text !== text.trim() || (!id.keepsSlashes && /^\d+[.,]0$/.test(text))),
      cause: 'an id in the URL ends in .0 or has a space around it',
      remedy: 'Correct the cell. If the .0 is meant, as in a version, write its placeholder like {version:path}',
    },
    {
      find: cellIn([...keyColumns, ...inUrl], hasHiddenCharacter),
      cause: 'a key or a part of the URL has an invisible character',
      remedy: 'Type the cell anew, without that character',
    },
    {
      isOff: keyColumns.length > 0 || comparedMethod(method, options.updates) !== 'POST',
      // The regular expression is a quick first test: an invisible character, or a JSON escape that may be one.
      find: (item) => /[\p{DI}\p{Cc}]|\\[ub]/u.test(item.text) && findCell(item, maker, outsideUrl, hasHiddenCharacter),
      cause: 'a POST counts as new if any character differs, and a cell has an invisible one',
      remedy: 'Type the cell anew, unless the row was already sent with that character',
    },
    {
      find: (item) => item.text.includes('"@{') && findCell(item, maker, maker.placeholders, mayBeFlattenedObject),
      cause: 'a call uses a cell that looks like what PowerShell writes in place of nested data',
      remedy: sentence`Export it with ConvertTo-Json -Depth 100, or leave its column out with ${option('--body')}`,
    },
  ]);
}

/** Names the first text that passes the test, in the cells of these placeholders or in a body that is the whole row. */
function findCell(
  { parts: { body, values } }: RowItem,
  { sendsWholeRow }: RowItems,
  placeholders: readonly Placeholder[],
  test: (text: string) => boolean,
): string | undefined {
  for (const placeholder of placeholders) {
    const value: unknown =
      placeholder.type === 'json' ? JSON.parse(values.json(placeholder)) : values.text(placeholder);
    const found = findText(value, test);
    if (found !== null) return cellWords(found.text, placeholder.column);
  }
  const found = sendsWholeRow ? findText(JSON.parse(body), test) : null;
  return found === null ? undefined : cellWords(found.text, found.path[0]!);
}
