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

t.test('the end of a feed is known only while the next tick is awaited', async (t) => {
  const clock = new SteppedClock();
  let statementMs = 0;
  const query = async () => {
    if (statementMs > 0) await clock.sleep(statementMs);
    return [];
  };
  const polls = new Polls({ database: { query } as unknown as Database, clock });
  const point = { position: 0, mark: 0 };
  const isEndAfter = async (ms: number) => {
    await clock.pass(ms, 50);
    return polls.wasEnd('a', point);
  };
  void polls.wait({ tenant: 'a' }, point, 300, new AbortController().signal);
  t.equal(await isEndAfter(250), true);
  t.equal(await isEndAfter(100), false, 'no tick follows the last poll');

  void polls.wait({ tenant: 'a' }, point, 1_000, new AbortController().signal);
  t.equal(await isEndAfter(250), true);
  statementMs = 500;
  t.equal(await isEndAfter(250), false, 'a slow tick has not ended');
  await clock.pass(1_000, 50);
});
