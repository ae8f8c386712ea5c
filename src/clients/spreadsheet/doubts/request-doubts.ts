/** Finds cells that are probably wrong for their place in the request: its URL, its key, or a value that it overwrites. */

import { option, sentence } from '../../../system/text-file/sentence.ts';
import { type CallOptions, emptyModes, type RowItem } from '../calls/calls.ts';
import { hasHiddenCharacter } from '../calls/normal-forms.ts';
import type { RowItems } from '../calls/row-items.ts';
import type { Placeholder } from '../calls/template.ts';
import { emptyFilter } from './lost-filters.ts';
import { cellWords, RowChecks } from './row-checks.ts';

export function requestChecks(maker: RowItems, options: CallOptions, isTable: boolean): RowChecks<RowItem> {
  const { method, ids, inUrl, keyColumn, filter } = maker;
  const cellIn = (all: readonly Placeholder[], test: (text: string, at: Placeholder) => boolean) => (item: RowItem) => {
    const found = all.find((each) => test(item.parts.values.text(each), each));
    return found && !options.knownKeys?.has(item.keyCell!) && cellWords(item.parts.values.text(found), found.column);
  };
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
      find: cellIn(keyColumn ? [keyColumn, ...inUrl] : inUrl, hasHiddenCharacter),
      cause: 'a key or a part of the URL has an invisible character',
      remedy: 'Type the cell anew, without that character',
    },
  ]);
}
