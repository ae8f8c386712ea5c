/** The service looks at a limited number of rows for each page of a list, so a narrow filter gives short or empty pages. */
import { call, type Request } from './api.ts';

export interface Page<T> {
  readonly items: T[];
  readonly next_cursor: string | null;
}

/** Joins short pages until they have `query.limit` items. After `maxRequests`, the result is short too, and has a cursor. */
export async function readPage<T>(
  path: string,
  { query = {}, ...request }: Request,
  maxRequests = 25,
): Promise<Page<T>> {
  const items: T[] = [];
  const limit = Number(query.limit);
  let { cursor } = query;
  for (let requests = 1; ; requests += 1) {
    const page = await call<Page<T>>('GET', path, {
      ...request,
      query: { ...query, cursor, limit: limit - items.length },
    });
    items.push(...page.items);
    if (page.next_cursor === null || items.length >= limit || requests === maxRequests) return { ...page, items };
    cursor = page.next_cursor;
  }
}

export async function* readAll<T>(path: string, query?: Request['query']): AsyncGenerator<T> {
  let cursor: string | undefined;
  do {
    const page = await call<Page<T>>('GET', path, { query: { ...query, cursor, limit: 1000 } });
    yield* page.items;
    cursor = page.next_cursor ?? undefined;
  } while (cursor !== undefined);
}

export async function namesIn(collection: string): Promise<string[]> {
  return Array.fromAsync(readAll<{ name: string }>(collection), ({ name }) => name);
}
