/**
 * What the call of a table's row has sent. Pure.
 *
 * A run with the key column `ref` sends `{"ref":"S-2","amount":"20"}` under the key `row-<hash of S-2>#<hash of the request>`.
 * The job does not name its key column, but the hash shows that it is the member `ref`. The run has refused a table in which two
 * rows have the same key, so this value can name the call's record.
 */
import type { JobSummary } from '../../library/generated/api-types.ts';
import { looksSecret } from '../../spreadsheet/calls/row-label.ts';
import { keyCellHash, rowKeyOf } from '../../spreadsheet/submission/item-keys.ts';

/** The values of a request, under names like `body.customer.id` and `query.email`. */
export type Cells = ReadonlyMap<string, string>;

export interface HeldJob extends JobSummary {
  /** Absent: the job is no row of a table, or its body has not been read. */
  readonly cells?: Cells;
}

export function isRow(job: JobSummary): boolean {
  return rowKeyOf(job.idempotency_key) !== undefined;
}

/** Leaves out empty values, and those that look like a secret. */
export function listCells(body: unknown, path?: string | null): Cells {
  const query = Object.fromEntries(new URLSearchParams(/\?.*/.exec(path ?? '')?.[0]));
  return new Map(flatten({ body, query }, []).filter(([name, text]) => text !== '' && !looksSecret(name, text)));
}

export function shortName(field: string): string {
  return field.replace(/^body\./, '');
}

function flatten(value: unknown, path: readonly string[]): Array<[name: string, text: string]> {
  if (value == null || losesDigits(value)) return [];
  if (typeof value !== 'object') return [[path.join('.'), String(value).trim()]];
  return Object.entries(value).flatMap(([name, member]) => flatten(member, [...path, name]));
}

/** The browser has rounded such a number, so it could fit the record of another call. */
export function losesDigits(value: unknown): boolean {
  return Number.isInteger(value) && !Number.isSafeInteger(value);
}

/** The cell of the key column, under each name that the body has for it. Only the label has a cell of the URL or of a longer text. */
export function listKeyCells({ idempotency_key, label, cells }: HeldJob): Array<[field: string, text: string]> {
  const hash = rowKeyOf(idempotency_key)?.keyCell;
  if (!hash) return [];
  const members = [...(cells ?? [])].filter(([, text]) => keyCellHash(text) === hash);
  if (members.length > 0) return members;
  const inLabel = label?.replace(/^.*?: /, '') ?? '';
  return keyCellHash(inLabel) === hash ? [['key column', inLabel]] : [];
}
