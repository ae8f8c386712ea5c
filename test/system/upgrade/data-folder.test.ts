/** `sluice run` without a service continues in the data folder of the previous release, and reads its results. */
import { join } from 'node:path';
import t from 'tap';
import { builtFile } from '../../support/built.ts';
import { startModelApi } from '../../support/player/model-api.ts';
import { pathOf } from '../../support/player/play.ts';
import { kinds } from '../../support/player/scenario.ts';
import { readSheet, writeSheet } from '../../support/player/sheet.ts';
import { buildRelease, needsCommit, previousVersion } from '../../support/releases/previous-version.ts';
import { startIn, tableRun } from '../../support/table-run.ts';

t.test('after an upgrade, a table sends only its corrected row', needsCommit(previousVersion), async (t) => {
  const [old, current] = [join(buildRelease(t, previousVersion), 'dist/main.js'), builtFile('main.js')];
  // A PUT with an unknown outcome is repeated, so it leaves no held row.
  for (const [name, kind] of Object.entries(kinds).filter(([, { method }]) => method !== 'PUT')) {
    await t.test(name, async (t) => {
      const { folder } = await tableRun(t, current);
      const api = await startModelApi(t);
      const result = join(folder, 'result.csv');
      const options = ['--to', `${kind.method} ${api.origin}${pathOf(kind)}`, '--add', 'new_id=/id', '--out', result];
      if (kind.hasKey) options.push('--key-column', 'id');
      const expectRun = async (main: string, args: string[], expected: object) => {
        const { code, stderr } = await startIn(t, folder, [main, 'run', ...args, ...options]).ended;
        const states = (await readSheet(result)).rows.map(({ state }) => state);
        t.strictSame({ code, calls: api.calls.length, states }, expected, args.join(' '), { stderr });
      };
      const rows = ['gold', 'bad', 'lost', 'silver'].map((tier, at) => ({
        id: `${at + 1}`,
        name: `Name ${at + 1}`,
        tier,
      }));
      await writeSheet(join(folder, 'contacts.csv'), { columns: ['id', 'name', 'tier'], rows });

      const unfinished = { code: 5, calls: 4, states: ['succeeded', 'failed', 'held', 'succeeded'] };
      await expectRun(old, ['contacts.csv'], unfinished);
      const oldResult = await readSheet(result);
      await expectRun(current, ['contacts.csv'], unfinished);
      oldResult.rows[1]!.tier = 'iron';
      await writeSheet(result, oldResult);
      await expectRun(current, ['result.csv', '--held-done'], {
        code: 0,
        calls: 5,
        states: rows.map(() => 'succeeded'),
      });
    });
  }
});
