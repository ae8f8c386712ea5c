import t from 'tap';
import { provePacks } from '../../../../src/cli/demo/packs.ts';
import { RequestLog } from '../../../../src/testing/practice-api/request-log.ts';

const [one, two] = [1, 2].map((value) => ({ id: `record-${value}`, value }));
const right = [one, two].map((body, index) => ({ index, state: 'succeeded', body }));

/** The checks that fail for two jobs under a limit of one call a second. A call is its arrival and its records. */
function failedChecks(answers, ...calls) {
  const log = new RequestLog(calls.map(([arrivedMs, ...applied]) => ({ arrivedMs, applied })));
  const terms = { limit: 1, periodMs: 1000, freezes: [] };
  return provePacks(2, answers, log, terms).flatMap(({ holds, what }) => (holds ? [] : [what]));
}

t.test('each kind of fault fails its own check', async (t) => {
  t.strictSame(failedChecks(right, [0, one], [1000, two]), []);
  t.strictSame(failedChecks(right, [0, one], [999, two]), ['most starts in any 1000 ms']);
  t.strictSame(failedChecks(right, [0, one]), ['records applied']);
  t.strictSame(failedChecks(right, [0, one, two], [1000, two]), ['applied twice']);
  for (const wrong of [{ body: one }, { state: 'held' }]) {
    t.strictSame(failedChecks([right[0], { ...right[1], ...wrong }], [0, one, two]), ['jobs with their own answer']);
  }
});
