import t from 'tap';
import { endOfTurn, systemClock } from '../../../src/system/clock.ts';
import { LoopShare } from '../../../src/system/loop-share.ts';

t.test('after long work, even if it fails, its owner pauses and others do not', async (t) => {
  let nowMs = 0;
  const events: string[] = [];
  const sleep = (ms: number) => endOfTurn().then(() => void events.push(`paused ${ms} ms`));
  const share = new LoopShare({ ...systemClock, monotonicMs: () => nowMs, sleep });
  await Promise.allSettled([
    share.run('a', () => {
      nowMs += 50;
      throw new Error('malformed');
    }),
    share.run('a', () => events.push('a')),
    share.run('b', () => events.push('b')),
  ]);
  t.same(events, ['b', 'paused 50 ms', 'a']);
});
