/**
 * Whether this process should get traffic. It tries a commit at most once a second. A response that is too late counts as a
 * failure, so a loss or a recovery shows within 5 seconds.
 */

import { checkWritable } from '../../db/check-writable.ts';
import { commitsHangSince, type Database } from '../../db/database.ts';
import { commitsHangMessage } from '../../db/silence-watch.ts';
import type { Clock } from '../../system/clock.ts';
import { deadlines } from '../../system/deadlines.ts';
import type { Issue } from '../../system/errors.ts';

/** How long a response of PostgreSQL stays valid. */
const believedMs = 1_000;

export interface ReadinessOptions {
  readonly database: Database;
  readonly clock: Clock;
  /** Reasons within this process, such as failing claims or a shutdown. Empty: none. */
  readonly ownIssues: () => readonly Issue[];
}

/** Returns a function that lists all reasons against traffic. Empty: ready. The function never rejects. */
export function createReadinessCheck({ database, clock, ownIssues }: ReadinessOptions): () => Promise<Issue[]> {
  let asked: Promise<Issue[]> | undefined;
  let believedUntil = 0;

  async function ask(): Promise<Issue[]> {
    const issues = await databaseIssues(database, clock);
    believedUntil = clock.monotonicMs() + believedMs;
    return issues;
  }

  return async () => {
    if (asked === undefined || clock.monotonicMs() >= believedUntil) {
      believedUntil = Number.POSITIVE_INFINITY;
      asked = ask();
    }
    const issues = await asked;
    const hang = { code: 'commits_hang', message: commitsHangMessage };
    return [...(commitsHangSince(database) === undefined ? issues : [hang]), ...ownIssues()];
  };
}

async function databaseIssues(database: Database, clock: Clock): Promise<Issue[]> {
  const decided = new AbortController();
  const answer = checkWritable(database).then(
    () => [],
    () => [{ code: 'database_unavailable', message: 'PostgreSQL cannot be used' }],
  );
  const silence = clock
    .sleep(deadlines.readinessMs, decided.signal)
    .then(() => [
      { code: 'database_unavailable', message: `PostgreSQL has not answered for ${deadlines.readinessMs} ms` },
    ]);
  try {
    return await Promise.race([answer, silence]);
  } finally {
    decided.abort();
  }
}
