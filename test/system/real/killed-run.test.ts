/** A table goes through `sluice run` to nginx, whose log is the judge. */
import t from 'tap';
import { builtFile } from '../../support/built.ts';
import { runKilledAgainstNginx } from './killed-run.ts';

t.test(
  'after a kill of `sluice run`, no row reaches nginx twice, and at most one per call in flight is held',
  async (t) => {
    const plan = { program: builtFile('main.js'), rows: 600, kills: 1, concurrency: 4 };
    const { twice, succeeded, held } = await runKilledAgainstNginx(t, plan);
    t.same(twice, []);
    t.equal(succeeded + held, plan.rows);
    t.ok(held <= plan.concurrency, `${held} held`);
  },
);
