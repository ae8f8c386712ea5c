/** A reader of the feed of results that keeps its cursor. */
import type { Result, ResultPage } from '../../src/clients/library/index.ts';
import type { Intake } from './intake.ts';

/** The returned function reads up to the first empty page. After a 410 it returns `gone`, and drops its cursor. */
export function createFeedReader({ get }: Pick<Intake, 'get'>, query: string): () => Promise<Result[] | 'gone'> {
  let cursor = '';
  return async () => {
    const results: Result[] = [];
    for (;;) {
      const { status, body } = await get<ResultPage>(`/v1/results?${query}${cursor}`);
      if (status === 410) {
        cursor = '';
        return 'gone';
      }
      if (status !== 200) throw new Error(`answered ${status}: ${JSON.stringify(body)}`);
      cursor = `&cursor=${body.next_cursor}`;
      if (body.items.length === 0) return results;
      results.push(...body.items);
    }
  };
}
