/** What the page asks of its worker, and what it gets back. Types only, so that the page does not load the table reader. */

import type { Sentence } from '../../../system/text-file/sentence.ts';
import type { BatchFile } from '../../library/generated/api-types.ts';
import type { LineDefaults } from '../../library/index.ts';
import type { EmptyMode } from '../../spreadsheet/calls/calls.ts';
import type { Objection } from '../../spreadsheet/objections/objection.ts';
import type { Dialect, Row } from '../../spreadsheet/table/table.ts';
import type { ApiRecord } from '../held/read-export.ts';

/** The form, as it was typed. Its fields stand for the options of `sluice run` with like names. An empty text leaves the choice to the reader. */
export interface Settings {
  readonly upstream: string;
  readonly method: NonNullable<LineDefaults['method']>;
  readonly path: string;
  readonly body: string;
  readonly empty: '' | EmptyMode;
  /** The columns to add from the answers, one on each line. */
  readonly add: string;
  readonly headers: string;
  readonly account: string;
  readonly delimiter: string;
  readonly sheet: string;
  readonly encoding: string;
  readonly headerRow: string;
  readonly decimal: '' | '.' | ',';
  readonly keyColumn: readonly string[];
  readonly mergeEqual: boolean;
  readonly updates: boolean;
  readonly replace: boolean;
  readonly orderingKey: string;
  readonly undone: '' | 'send' | 'keep';
  readonly first: string;
  readonly rows: '' | 'visible' | 'all';
  readonly columns: '' | 'same' | 'new';
  readonly spelling: '' | 'new';
  readonly emptyQuery: '' | 'send';
  readonly sameUrl: '' | 'send';
  readonly nulls: '' | 'empty' | 'text';
  readonly mergedCells: '' | 'repeat' | 'empty';
}

export interface Upload {
  readonly file: File;
  readonly settings: Settings;
  /** Whether the API key may read the upstream's definition. */
  readonly isAdmin: boolean;
}

/** The beginning of a table. */
export interface Glance {
  readonly columns: readonly string[];
  readonly headerRow: number;
  readonly dialect: Dialect;
  readonly rows: readonly Row[];
}

export interface Preview {
  readonly glance: Glance;
  /** The rows by kind, and the number of calls. */
  readonly plan: string;
  readonly plannedCalls: number;
  /** Without those that the service will refuse. */
  readonly calls: number;
  /** The expected number of calls, if rows share calls. */
  readonly packedCalls: number | undefined;
  /** Such as the rows that are not sent, with the reason. */
  readonly notes: readonly Sentence[];
  readonly objections: readonly Objection[];
  /** The rows whose earlier call the setting `replace` gives up, whether it is on or off. */
  readonly replaceable: Objection | undefined;
  /** The first requests that will be sent. */
  readonly requests: readonly string[];
  readonly seconds: number | undefined;
}

/** In place of a preview, for POSTs without an id. */
export interface MissingId {
  readonly glance: Glance;
  readonly uniqueColumns: readonly string[];
}

export interface Sent {
  readonly batchId: string;
  readonly newCalls: number;
  /** Whether the preview has found that rows share calls. */
  readonly isPacked?: boolean;
  /** Rows that have the call of an earlier upload, or of an equal row. */
  readonly knownRows: number;
  /** Rows whose earlier job was cancelled or has expired. They are not among `knownRows`. */
  readonly stoppedRows: number;
  /** Rows for which the plan has neither a call nor an answer. */
  readonly reportedRows: number;
  readonly refusedRows: number;
  readonly firstRefusals: readonly string[];
}

export type TableSettings = Pick<Settings, 'sheet' | 'delimiter' | 'encoding' | 'headerRow'>;

export interface Tasks {
  /** For the page of held calls. */
  records(from: { readonly file: File; readonly settings: TableSettings }): ApiRecord[];
  glance(upload: Upload): Glance;
  preview(upload: Upload): Preview | MissingId;
  /** @param upload with the number of calls that the visitor has seen */
  send(upload: Upload & Pick<Preview, 'plannedCalls'>): Sent;
  download(from: { readonly batchId: string; readonly file: BatchFile }): {
    readonly table: Blob;
    readonly name: string;
    readonly notes: readonly Sentence[];
  };
}

export interface Step {
  readonly doing: string;
  /** From 0 to 1. undefined: unknown. */
  readonly share?: number;
}

/** The page's message to its worker. */
export interface Order<Name extends keyof Tasks = keyof Tasks> {
  readonly name: Name;
  readonly input: Parameters<Tasks[Name]>[0];
  readonly baseUrl: string;
  readonly apiKey: string | undefined;
  readonly tenant: string | undefined;
}

export type Report =
  | { readonly step: Step }
  | { readonly result: unknown }
  | { readonly failure: string; readonly sentences: readonly Sentence[] | undefined; readonly status?: number };
