/** How often a waiting poll asks a database that has no news, by a stepped clock. */
import t from 'tap';
import type { Database } from '../../../../src/db/database.ts';
import { Polls } from '../../../../src/features/results/polls.ts';
import { SteppedClock } from '../../../support/stepped-clock.ts';

t.test('a quiet feed is checked every 0.8 s, and every 0.2 s again after new work', async (t) => {
  const clock = new SteppedClock();
  let statements = 0;
  let noteWork = () => {};
  const query = async () => {
    statements += 1;
    return [];
  };
  const onWork = (callback: () => void) => {
    noteWork = callback;
  };
  const polls = new Polls({ database: { query } as unknown as Database, clock, onWork });
  const waiting = polls.wait({ tenant: 'a' }, { position: 0, mark: 0 }, 60_000, new AbortController().signal);
  const sentIn = async (ms: number) => {
    statements = 0;
    await clock.pass(ms, 100);
    return statements;
  };
  t.equal(await sentIn(10_200), 51);
  t.equal(await sentIn(8_000), 10);
  noteWork();
  t.equal(await sentIn(2_100), 10);
  await clock.pass(60_000);
  t.hasStrict(await waiting, { hasNews: false });
});
