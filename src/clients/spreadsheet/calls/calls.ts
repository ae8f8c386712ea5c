/**
 * The types for a file that `sluice run`, `submit` or `sync` has read. `CallOptions` says how a row becomes a request,
 * such as `--method PUT --path '/customers/{id}'`. `Calls` is the checked file, which can be streamed as the items of a
 * batch.
 *
 * There is exactly one item for each row or line, in the order of the file. So if the service rejects item 0 of a CSV
 * file with one header row, `numberOf(0)` tells the user that this is row 2.
 */

import type { Sentence } from '../../../system/text-file/sentence.ts';
import type { Objection } from '../objections/objection.ts';
import type { ResultInput } from '../result/own-columns.ts';
import type { CallTable } from './call-table.ts';
import type { Reading } from './cell-readings.ts';
import type { Template, Values } from './template.ts';

export const emptyModes = ['omit', 'null', 'keep'] as const;
export type EmptyMode = (typeof emptyModes)[number];

/** Mostly the options of the command line. Some settle an objection. */
export interface CallOptions extends Reading {
  /**
   * The upstream's name, or the origin of its URL. It is part of each idempotency key that Sluice makes for the file.
   */
  readonly scope: string;
  /** Also part of these keys, because an account can have a host and data of its own. */
  readonly partitionKey?: string | undefined;
  readonly method?: string | undefined;
  /** Whether the POSTs update records. */
  readonly updates?: boolean | undefined;
  /** For rows, a template. For lines in the batch format of OpenAI or a similar provider, it replaces their `url`. */
  readonly path?: string | undefined;
  /** Like `path`, but it never replaces a `url`. */
  readonly defaultPath?: string | undefined;
  /** Each is `Name: value`. For rows, the value is a template. */
  readonly headers?: readonly string[] | undefined;
  /** A JSON template. */
  readonly body?: string | undefined;
  /**
   * Further templates, such as the body of a sync's updates. Their columns are checked too, but the caller fills them.
   */
  readonly otherTemplates?: readonly Template[] | undefined;
  /** Without `body`, the body also has the columns that the URL uses. */
  readonly hasAllColumns?: boolean | undefined;
  /** What an empty cell becomes where it is the whole value of a member. Default: `keep`. */
  readonly empty?: EmptyMode | undefined;
  /** `send`: a write such as `DELETE /members?email=`, whose query has an empty cell, raises no objection. */
  readonly emptyQuery?: 'send' | undefined;
  /** `send`: the calls add values, such as notes. A row's id is then its whole request with its key cells. */
  readonly sameUrl?: 'send' | undefined;
  /** `send`: a row that is shaped like a footer, a sum or a second header raises no objection. */
  readonly strayRows?: 'send' | undefined;
  /**
   * Only if the input is a result. A result has `'=A1` for `=A1`, so that a spreadsheet sees no formula. Default: the
   * apostrophe is sent, and raises an objection.
   */
  readonly apostrophes?: 'remove' | 'keep' | undefined;
  /**
   * The columns of the file, once it is open. In a template, `{a:path}` usually is the column `a` with the type `path`.
   * If a column is named `a:path`, it means that column.
   */
  readonly columnNames?: readonly string[];
  /** The columns whose cells are a row's id. */
  readonly keyColumn?: string | readonly string[] | undefined;
  /** A template for the record that a row writes to, or `none`. Default: see record-order.ts. */
  readonly orderingKey?: string | undefined;
  /**
   * The cells of the key column that a sync has already sent. An odd spelling such as `101.0` raises no objection in
   * them, because a correction would make them new records.
   */
  readonly knownKeys?: ReadonlyMap<string, unknown> | undefined;
  /** Returns a function that sees each row while the file is checked. @param table undefined: the rows are JSON */
  readonly watch?: ((unit: Calls['unit'], table?: CallTable) => (number: number, item: RowItem) => void) | undefined;
  /** true: the id of a POST is its whole request. false: the command cannot merge them, so no message offers it. */
  readonly mergeEqual?: boolean | undefined;
  /** Whether the hidden rows of a workbook make calls. Default: all rows do, and hidden rows raise an objection. */
  readonly rows?: 'visible' | 'all' | undefined;
  /** The columns of `--add`. If the table is a result that has them, they are not sent. */
  readonly add?: ReadonlyArray<{ readonly name: string }> | undefined;
  /** The decimal mark of all `:number` cells. Default: each column shows its own. */
  readonly decimal?: '.' | ',' | undefined;
  /** `openai`: every line must be a batch line. Otherwise the content decides. */
  readonly format?: 'openai' | 'sluice' | undefined;
}

/** The upstream and the account, as one text that goes into the idempotency keys. */
export function destinationOf({ scope, partitionKey }: CallOptions): string {
  return partitionKey ? JSON.stringify([scope, partitionKey]) : scope;
}

/** The item of one row. `text` is its JSON, and `key` its idempotency key. */
export interface RowItem {
  readonly text: string;
  readonly key: string;
  /** The cells of the key columns, as one text. */
  readonly keyCell: string | undefined;
  /** Identifies the request without its body. */
  readonly target: string;
  /** Whether a member of the body has an empty cell. */
  readonly hasEmpty: boolean;
  /** What `text` is made of. The bodies are JSON texts, and empty if the call has none. */
  readonly parts: {
    readonly path: string;
    readonly headers: Readonly<Record<string, string>> | undefined;
    readonly body: string;
    readonly canonicalBody: string;
    readonly values: Values;
  };
}

/**
 * The idempotency key that a row would have with another `--empty`, `--nulls` or `--merged-cells`. A run uses it to
 * recognise a POST that was sent with that option.
 */
interface EmptyVariant {
  readonly index: number;
  readonly key: string;
  /**
   * The key is the one without the empty cells, and `--empty` is not given. So an earlier call with this key can also
   * mean that the table has gained those columns since.
   */
  readonly mayBeReshaped: boolean;
}

interface RowOrder {
  /** The labelled items, each with the ordering key of its record. */
  readonly items: () => AsyncIterable<string>;
  /** Why the user must name the record. undefined: there is no need. */
  readonly doubt: Sentence | undefined;
}

export interface Calls {
  /**
   * What the file has:
   * - `table`: CSV or xlsx.
   * - `rows`: JSON objects that fill the templates, as the rows of a table do.
   * - `items`: JSON objects that already are the items of a batch.
   * - `openai`: the batch lines of any provider.
   */
  readonly kind: 'table' | 'rows' | 'items' | 'openai';
  /** Only the rows that make calls. */
  readonly table?: CallTable;
  /** Only for the output of an earlier run: where its added columns `state`, `status` and `message` are. */
  readonly result?: ResultInput;
  /** For a table that looks like a result whose own columns were changed. It is also among `objections`. */
  readonly resultObjection?: Objection | undefined;
  /** For rows: the options with which its rows were turned into calls. */
  readonly options?: CallOptions;
  /** For rows: whether a header takes a cell. */
  readonly hasHeaderCells?: boolean;
  readonly objections: readonly Objection[];
  /** For POSTs: the keys that their rows have with another `--empty`, `--nulls` or `--merged-cells`. */
  readonly emptyVariants?: () => AsyncIterable<EmptyVariant>;
  /**
   * The indexes of DELETEs such as `/members?email=`, in which all cells of the URL are empty. They could delete every
   * record, so they are not sent. Absent with `--empty-query send`.
   */
  readonly lostFilters?: ReadonlySet<number>;
  /** For rows: the columns that have another value in each row. */
  readonly uniqueColumns?: () => Promise<string[]>;
  /** With key columns: their cells for each index. */
  readonly keyCells?: () => AsyncIterable<readonly string[]>;
  /** The start of those cells, for messages. It is kept in memory, because the output may overwrite the input file. */
  readonly shortKeyOf?: (index: number) => string;
  /** The `state` that a result shows for this row, if its own columns belong to this method and path. */
  readonly shownState?: (index: number) => string | undefined;
  readonly total: number;
  /** The number of different calls. Rows that make the same request count once. */
  readonly distinct: number;
  /** The options of the submission that a batch file contains. */
  readonly defaults: { readonly derive_keys?: boolean | 'with_partition'; readonly correlation_id?: string };
  /** A hash of the items, in hex. The submission's idempotency key is made from it. */
  readonly sha256: string;
  /** What `numberOf` counts. */
  readonly unit: 'row' | 'line';
  /** For the client: the items, or the bytes of a file of items. */
  readonly lines: () => AsyncIterable<string | Uint8Array>;
  /** One text for each index. In a file of items, the text can be invalid. */
  readonly items: () => AsyncIterable<string>;
  /** For rows: the same items in their parts, each with the number of its row. */
  readonly numberedItems?: () => AsyncIterable<readonly [number, RowItem]>;
  /** For rows: the same items, each with its label. */
  readonly labelledItems?: () => AsyncIterable<string>;
  /** The rows are updates in a FIFO queue, which keeps all calls in order. */
  readonly isFifo?: boolean;
  /** For rows that get ordering keys. */
  readonly order?: RowOrder | undefined;
  /** The position in the file, from 1. */
  readonly numberOf: (index: number) => number;
  /** As JSON text, so that a number stays a number. undefined: the file has no batch lines. */
  readonly customIdOf: (index: number) => string | undefined;
  /**
   * For each batch line, the key that earlier releases gave it, which lacks the upstream. null: they refused the line.
   */
  readonly formerKeys?: () => AsyncIterable<string | null>;
  /** The `sha256` under which earlier releases submitted the lines with their former keys. */
  readonly formerSha256?: string;
}
