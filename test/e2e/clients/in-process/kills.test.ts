/** `sluice run` without a service gets SIGKILL, and is started again. */
import t from 'tap';
import { builtFile } from '../../../support/built.ts';
import { eventually } from '../../../support/eventually.ts';
import { respondWithId, tableRun } from '../../../support/table-run.ts';

t.test('after a kill while the database is created and one during a call, `resend` finishes every row', async (t) => {
  let isHanging = true;
  const respond = (id, ...exchange) => {
    if (id !== 3 || !isHanging) respondWithId(id, ...exchange);
  };
  const run = await tableRun(t, builtFile('main.js'), respond, { isFirstStart: true });
  run.writeRows(1, 5);
  const start = () => run.start(['--on-unknown', 'resend', '--concurrency', '1']);
  const callsOfThirdRow = () => run.calls.filter(({ id }) => id === 3);
  for (const awaited of [run.databaseProcesses, callsOfThirdRow]) {
    const { child, ended } = start();
    await eventually(awaited.name, () => awaited().length > 0 || child.exitCode !== null);
    child.kill('SIGKILL');
    const { code, stderr } = await ended;
    t.equal(code, null, 'the run lasts until its kill', { stderr });
  }

  isHanging = false;
  t.equal((await start().ended).code, 0);
  t.strictSame(
    run.result().map((line) => line.split(',').at(-1)),
    ['new-1', 'new-2', 'new-3', 'new-4', 'new-5'],
  );
  t.equal(callsOfThirdRow().length, 2);
  t.equal(new Set(run.calls.map(({ key }) => key)).size, 5, 'a repeated call has the same key');
  t.strictSame(run.databaseProcesses(), []);
});
