/** The number of series stays small, however many upstreams have a problem. */
import t from 'tap';
import { problem } from '../../../../src/features/advice/problem.ts';
import { levelsOf } from '../../../../src/features/overview/levels.ts';

t.test('of 10,000 upstreams with a problem, 1,000 are named, and the others count without a name', async (t) => {
  const problems = Array.from({ length: 10_000 }, (_, n) =>
    problem('long_outage', { title: '', upstream: `api-${n}` }, ''),
  );
  const seriesOf = (all: typeof problems) =>
    new Map(
      levelsOf(undefined, all, { slots: 0, slotsUsed: 0, unwritten: 0 }).sluice_upstream_problems!.map(
        ({ labels, value }) => [labels!.upstream, value],
      ),
    );
  const series = seriesOf(problems);
  t.strictSame([series.size, series.get('')], [1_001, 9_000]);
  t.strictSame(new Set(seriesOf(problems.toReversed()).keys()), new Set(series.keys()), 'in any order of urgency');
});
