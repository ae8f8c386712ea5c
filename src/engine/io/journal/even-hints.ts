/** Decides when the log proposes `"pace": "even"`. The database knows whether that can help, and whether a process has said so lately. */
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import type { LoweredPace } from '../../model/windows/pace-in-force.ts';

export class EvenHints {
  /** Thousands of accounts can lower their paces together, so each upstream costs one statement between two flushes. */
  readonly #asked = new Set<string>();

  async isDue(database: Database, { upstream, partition_key, max_in_flight }: LoweredPace): Promise<boolean> {
    if (max_in_flight || this.#asked.has(upstream)) return false;
    this.#asked.add(upstream);
    const query = `select ${fn}.take_even_hint($1, $2) as due`;
    return (await database.query<{ due: boolean }>(query, [upstream, partition_key]))[0]!.due;
  }

  flush(): void {
    this.#asked.clear();
  }
}
