/** The feed of results, without an end. After a broken connection, it continues after the last received page. */
import type { Result, ResultPage } from './generated/api-types.ts';
import { longPollSeconds, type PatienceOptions, patiently } from './patience.ts';
import { emitWarning } from './process-warning.ts';
import type { Transport } from './transport.ts';

export interface ResultOptions extends PatienceOptions {
  /** The `cursor` of the last result that was handled, or `now`. Default: it begins at the oldest result. */
  readonly cursor?: string | null | undefined;
  readonly upstream?: string | undefined;
  readonly queue?: string | undefined;
  /**
   * Gets each cursor that no result carries, after all results before it are handled. Store it like the cursor of a result: with a
   * filter that rarely matches, that one grows older than the retention. The loop awaits this function, and throws its error.
   */
  readonly onCursor?: ((cursor: string) => unknown) | undefined;
  /** Gets each warning once, for example that `upstream` does not exist. Default: a process warning. */
  readonly onWarning?: ((warning: string) => void) | undefined;
  /** Default: it never gives up. */
  readonly patienceMs?: number | undefined;
}

export const resultOptionNames: Readonly<Record<keyof ResultOptions, true>> = {
  cursor: true,
  upstream: true,
  queue: true,
  onCursor: true,
  onWarning: true,
  patienceMs: true,
  onOutage: true,
  signal: true,
};

export async function* readResults(transport: Transport, options: ResultOptions): AsyncGenerator<Result> {
  const { upstream, queue, signal, onCursor, onWarning = warn, patienceMs = Number.POSITIVE_INFINITY } = options;
  let cursor = options.cursor ?? undefined;
  // If a wait at `now` broke off, its repeat would skip the results in between. And a wait would delay a warning of the filter.
  let wait = cursor === 'now' || (upstream ?? queue) !== undefined ? 0 : longPollSeconds;
  const warned = new Set<string>();
  for (; ; wait = longPollSeconds) {
    const query = { cursor, upstream, queue, wait };
    const readPage = () => transport.call<ResultPage>('GET', '/v1/results', { query, signal });
    const page = await patiently(readPage, { ...options, patienceMs });
    for (const warning of page.warnings ?? []) {
      if (!warned.has(warning)) onWarning(warning);
      warned.add(warning);
    }
    for (const result of page.items) {
      signal?.throwIfAborted();
      yield result;
    }
    if (page.next_cursor !== (page.items.at(-1)?.cursor ?? cursor)) await onCursor?.(page.next_cursor);
    cursor = page.next_cursor;
  }
}

function warn(warning: string): void {
  emitWarning(`Sluice's results: ${warning}`, 'SLUICE_RESULTS_WARNING');
}
