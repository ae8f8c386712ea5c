import t from 'tap';
import { describePace } from '../../../../../src/engine/model/windows/pace-in-force.ts';

t.test('a pace is described in the shortest period that has a call', async (t) => {
  t.equal(
    describePace({ per_second: 18.2, status: 429 }),
    'slowed to 18 per second, because the API refused faster calls',
  );
  t.same(
    [1234.5, 2.54, 1, 0.5, 1 / 60, 1 / 600, 1 / 36_000].map((per_second) => describePace({ per_second, status: null })),
    [
      '1,235 per second',
      '2.5 per second',
      '1 per second',
      '30 per minute',
      '1 per minute',
      '6 per hour',
      '0.1 per hour',
    ].map((rate) => `spread evenly at ${rate}`),
  );
});
