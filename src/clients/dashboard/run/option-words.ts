/** The reader's messages name options of the command line. The page has a control for each, and names that instead. */
import { type FormOption, type Part, partsOf, type Sentence } from '../../../system/text-file/sentence.ts';
import type { Settings } from './tasks.ts';

export const labels = {
  upstream: 'Upstream',
  method: 'Method',
  path: 'Path',
  body: 'Body',
  empty: 'Empty cells',
  add: 'Columns from the answer',
  headers: 'Headers',
  account: 'Account',
  delimiter: 'Separator',
  sheet: 'Sheet',
  encoding: 'Encoding',
  headerRow: 'Header row',
  decimal: 'Decimal mark',
  keyColumn: 'Key columns',
  mergeEqual: 'Merge equal rows',
  updates: 'POSTs update records',
  replace: 'Replace earlier calls',
  orderingKey: 'Ordering key',
  undone: 'Rows that a later call has undone',
  first: 'Only the first calls',
  rows: 'Hidden rows',
  columns: 'Rows with other columns or ids',
  spelling: 'Keys with another spelling',
  emptyQuery: 'Rows with an empty query',
  sameUrl: 'Rows with the same URL',
  nulls: 'Cells with \\N or NULL',
  mergedCells: 'Merged cells',
} satisfies Record<keyof Settings, string>;

/** The values of the options that settle an objection. */
export const choices = {
  undone: [
    ['send', 'Send them again'],
    ['keep', 'Do not send them'],
  ],
  rows: [
    ['visible', 'Send only the visible rows'],
    ['all', 'Send all rows'],
  ],
  columns: [
    ['same', 'They are the same rows'],
    ['new', 'They are new rows'],
  ],
  spelling: [['new', 'They are new rows']],
  empty: [
    ['omit', 'Leave them out'],
    ['null', 'Send null'],
    ['keep', 'Send them empty'],
  ],
  emptyQuery: [['send', 'Send them with an empty query']],
  sameUrl: [['send', 'They add values, so send them all']],
  nulls: [
    ['empty', 'They are empty cells'],
    ['text', 'They are text'],
  ],
  mergedCells: [
    ['repeat', 'Repeat the value in each cell'],
    ['empty', 'Only the first cell has the value'],
  ],
} as const;

const controls: Readonly<Record<FormOption, keyof Settings>> = {
  '--path': 'path',
  '--body': 'body',
  '--empty': 'empty',
  '--add': 'add',
  '--header': 'headers',
  '--delimiter': 'delimiter',
  '--sheet': 'sheet',
  '--encoding': 'encoding',
  '--header-row': 'headerRow',
  '--decimal': 'decimal',
  '--key-column': 'keyColumn',
  '--merge-equal': 'mergeEqual',
  '--updates': 'updates',
  '--replace': 'replace',
  '--ordering-key': 'orderingKey',
  '--first': 'first',
  '--rows': 'rows',
  '--columns': 'columns',
  '--upstream': 'upstream',
  '--partition-key': 'account',
  '--same-url': 'sameUrl',
  '--nulls': 'nulls',
  '--merged-cells': 'mergedCells',
};

export interface Worded {
  readonly lines: readonly string[];
  /** The controls that the lines name. */
  readonly controls: ReadonlyArray<keyof Settings>;
}

export function inPageWords(sentences: readonly Sentence[]): Worded {
  const named = new Set<keyof Settings>();
  const wordsOf = (part: Part): string => {
    if (typeof part === 'string') return part;
    if ('page' in part) return part.page;
    named.add(controls[part.option]);
    return `“${labels[controls[part.option]]}”`;
  };
  const lines = sentences
    .flatMap((each) => partsOf(each).map(wordsOf).join('').split('\n'))
    .map((line) => line.charAt(0).toUpperCase() + line.slice(1));
  return { lines, controls: [...named] };
}
