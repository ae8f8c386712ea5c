import t from 'tap';
import { builtFile } from '../support/built.ts';
import { tableRun } from '../support/table-run.ts';

t.test('one command turns a table into a table with answers, without a service', async (t) => {
  const run = await tableRun(t, builtFile('main.js'), undefined, { isFirstStart: true });
  const ids = [1, 2, 3];
  run.writeRows(1, 3);
  t.equal((await run.start().ended).code, 0);
  t.strictSame(run.calls.map(({ id }) => id).toSorted(), ids);
  t.strictSame(
    run.result(),
    ids.map((id) => `${id},Customer ${id},succeeded,200,,new-${id}`),
  );
});
