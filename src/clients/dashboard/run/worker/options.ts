/** Turns the form into the options of the command line. Each function throws a FileError for a field that is wrong. */

import { quoted } from '../../../../system/errors.ts';
import { FileError } from '../../../../system/text-file/file-error.ts';
import { type FormOption, option, sentence } from '../../../../system/text-file/sentence.ts';
import type { LineDefaults } from '../../../library/index.ts';
import type { PlanOptions } from '../../../spreadsheet/calls/plan-calls.ts';
import { type AddedColumn, addedColumn } from '../../../spreadsheet/result/added-cells.ts';
import type { TableOptions } from '../../../spreadsheet/table/table.ts';
import type { Settings, TableSettings } from '../tasks.ts';

export function tableOptions({ sheet, delimiter, encoding, headerRow }: TableSettings): TableOptions {
  return {
    sheet: sheet || undefined,
    delimiter: delimiter || undefined,
    encoding: encoding || undefined,
    headerRow: wholeNumber(headerRow, '--header-row'),
  };
}

export function planOptions(settings: Settings): PlanOptions {
  const { upstream, account, method, path, body, headers, keyColumn, mergeEqual, decimal } = settings;
  return {
    ...tableOptions(settings),
    scope: upstream.trim(),
    partitionKey: account || undefined,
    method,
    updates: settings.updates,
    path: path.trim(),
    body: body.trim() || undefined,
    headers: linesOf(headers),
    keyColumn: keyColumn.length > 0 ? keyColumn : undefined,
    mergeEqual,
    orderingKey: settings.orderingKey.trim() || undefined,
    empty: settings.empty || undefined,
    emptyQuery: settings.emptyQuery || undefined,
    sameUrl: settings.sameUrl || undefined,
    decimal: decimal || undefined,
    rows: settings.rows || undefined,
    nulls: settings.nulls || undefined,
    mergedCells: settings.mergedCells || undefined,
    add: addedColumns(linesOf(settings.add)),
  };
}

export function compareOptions({ method, undone, columns, spelling, updates, replace, first }: Settings) {
  return {
    undone: undone || undefined,
    columns: columns || undefined,
    spelling: spelling || undefined,
    updates: updates && method === 'POST',
    replace,
    first: wholeNumber(first, '--first'),
  };
}

function wholeNumber(text: string, name: FormOption): number | undefined {
  if (/^([1-9]\d{0,8})?$/.test(text.trim())) return Number(text) || undefined;
  throw new FileError(sentence`${option(name)} must be a whole number from 1`);
}

export function lineDefaults({ upstream, account }: Settings): LineDefaults {
  return { upstream: upstream.trim(), ...(account !== '' && { partition_key: account }) };
}

export function addedColumns(lines: readonly string[]): AddedColumn[] {
  const added: AddedColumn[] = [];
  for (const line of lines) {
    try {
      added.push(addedColumn(line, added));
    } catch (cause) {
      throw new FileError(sentence`${option('--add')} has ${quoted(line)}. ${(cause as SyntaxError).message}`, {
        cause,
      });
    }
  }
  return added;
}

export function linesOf(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
}
