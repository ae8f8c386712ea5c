/**
 * The exports of a batch that come in one response. They have no last line, and a proxy can end a broken response as if it were
 * whole. So the client counts them, wherever the batch says how long they must be.
 * With a filter, a hidden cut goes unnoticed. `batchItems` is complete with any filter.
 */
import type { AnswerOptions } from './answers.ts';
import { SluiceConnectionError, SluiceError } from './errors.ts';
import type { BatchItem, BatchProgress, ListBatchItemsParams, Problem } from './generated/api-types.ts';
import { decodeLines, piecesOf } from './ndjson.ts';
import type { ApiRequest, CallOptions, Transport } from './transport.ts';

/** Filters for items. */
export type ItemFilter = Omit<ListBatchItemsParams, 'batchId' | 'cursor' | 'limit'>;

export interface AnswerTableOptions extends CallOptions, Pick<AnswerOptions, 'state' | 'status' | 'after'> {
  readonly fields?: readonly string[] | undefined;
  /** Adds a byte order mark, and ends rows with CRLF. */
  readonly excel?: boolean | undefined;
}

const quote = 0x22;
const lineFeed = 0x0a;

export async function* exportItems(
  transport: Transport,
  batchPath: string,
  filter: ItemFilter,
  { signal }: CallOptions,
): AsyncGenerator<BatchItem> {
  const path = `${batchPath}/items`;
  const isCounted = filter.state === undefined && String(filter.failed) !== 'true';
  const due = isCounted ? (await countsOf(transport, batchPath, signal))[filter.verdict ?? 'total'] : 0;
  const body = await open(transport, path, { query: filter, headers: { accept: 'application/x-ndjson' }, signal });
  let count = 0;
  try {
    for await (const line of decodeLines(body)) {
      if ('error' in (line as object)) throw new SluiceError(`GET ${path}`, (line as { error: Problem }).error);
      count += 1;
      yield line as BatchItem;
    }
  } catch (error) {
    signal?.throwIfAborted();
    if (error instanceof SluiceError) throw error;
    throw transport.connectionError(`GET ${path}`, error);
  }
  if (count < due) throw cutOff(path, count);
}

export async function* answerTable(
  transport: Transport,
  batchPath: string,
  { fields, signal, ...filter }: AnswerTableOptions,
): AsyncGenerator<Uint8Array> {
  const path = `${batchPath}/answers`;
  const isCounted = (filter.state ?? filter.status ?? filter.after) === undefined;
  const { accepted = 0, duplicate = 0 } = isCounted ? await countsOf(transport, batchPath, signal) : {};
  const query = { ...filter, fields: fields?.join(',') };
  const body = await open(transport, path, { query, headers: { accept: 'text/csv' }, signal });
  // The head is no row.
  let rows = -1;
  let isQuoted = false;
  let isInRow = true;
  try {
    for await (const piece of piecesOf(body)) {
      for (let at = 0; at < piece.length; at += 1) {
        if (piece[at] === quote) isQuoted = !isQuoted;
        isInRow = isQuoted || piece[at] !== lineFeed;
        if (!isInRow) rows += 1;
      }
      yield piece;
    }
  } catch (error) {
    signal?.throwIfAborted();
    throw transport.connectionError(`GET ${path}`, error);
  }
  if (isInRow || rows < accepted + duplicate) throw cutOff(path, Math.max(0, rows));
}

/** Read before the export, because a batch can only grow. */
async function countsOf(
  transport: Transport,
  batchPath: string,
  signal: AbortSignal | undefined,
): Promise<BatchProgress['counts']> {
  return (await transport.call<BatchProgress>('GET', batchPath, { signal })).counts;
}

async function open(transport: Transport, path: string, request: ApiRequest): Promise<Response['body']> {
  const check = (response: Response) => transport.checked('GET', path, response, request.signal);
  return (await transport.tries('GET', path, request, check)).body;
}

function cutOff(path: string, count: number): SluiceConnectionError {
  return new SluiceConnectionError(`GET ${path}: the export was cut off after ${count} items; request it again`);
}
