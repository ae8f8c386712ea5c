/** When an outage needs a person. */
import t from 'tap';
import { exampleNow, examples } from '../../../support/obstacles.ts';
import { problemOf } from '../../../support/overview-problems.ts';

t.test('an outage needs action after five minutes, while jobs keep probing it', async (t) => {
  const ago = (seconds: number) => new Date(exampleNow.getTime() - seconds * 1000).toISOString();
  const needsAction = (began: number, probed: number) =>
    problemOf({ ...examples.outage, since: ago(began), closed_until: ago(probed) }, exampleNow)?.needs_action;
  t.same([needsAction(299, -60), needsAction(300, -60)], [false, true]);
  t.same([needsAction(3600, 599), needsAction(3600, 600)], [true, false], 'no job waits any more');
  t.equal(needsAction(400, 340), false, 'its jobs were cancelled after a minute');
});
