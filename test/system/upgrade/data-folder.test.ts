/** `sluice run` without a service continues in the data folder of the previous release, and reads its results. */

import { join } from 'node:path';
import t from 'tap';
import { builtFile } from '../../support/built.ts';
import { startModelApi } from '../../support/player/model-api.ts';
import { pathOf } from '../../support/player/play.ts';
import { kinds } from '../../support/player/scenario.ts';
import { readSheet, writeSheet } from '../../support/player/sheet.ts';
import { needsCommit, previousVersion, releaseFile } from '../../support/releases/previous-version.ts';
import { sample } from '../../support/size.ts';
import { startIn, tableRun } from '../../support/table-run.ts';

t.test('after an upgrade, a table sends only its corrected row', needsCommit(previousVersion), async (t) => {
  const [old, current] = [releaseFile(previousVersion, 'dist/main.js'), builtFile('main.js')];
  const { folder } = await tableRun(t, current, undefined, { isFirstStart: true });
  const rows = ['gold', 'bad', 'lost', 'silver'].map((tier, at) => ({ id: `${at + 1}`, name: `Name ${at + 1}`, tier }));
  const unfinished = { code: 5, calls: 4, states: ['succeeded', 'failed', 'held', 'succeeded'] };
  const expectRun = async ({ name, kind, api, result }, main: string, args: string[], expected: object) => {
    const options = ['--to', `${kind.method} ${api.url}${pathOf(kind)}`, '--add', 'new_id=/id', '--out', result];
    if (kind.hasKey) options.push('--key-column', 'id');
    else if (kind.method === 'POST' && main === current) options.push('--merge-equal');
    const { code, stderr } = await startIn(t, folder, [main, 'run', ...args, ...options]).ended;
    const states = (await readSheet(result)).rows.map(({ state }) => state);
    t.strictSame({ code, calls: api.calls.length, states }, expected, name, { args, stderr });
  };

  const tables = [];
  // A PUT with an unknown outcome is repeated, so it leaves no held row.
  const holdingKinds = Object.entries(kinds).filter(([, { method }]) => method !== 'PUT');
  for (const [name, kind] of sample(1, holdingKinds)) {
    const [input, result] = ['contacts', 'result'].map((file) => join(folder, `${file}${tables.length}.csv`));
    const table = { name, kind, input, result, api: await startModelApi(t) };
    await writeSheet(input, { columns: ['id', 'name', 'tier'], rows });
    await expectRun(table, old, [input], unfinished);
    tables.push(table);
  }
  for (const table of tables) {
    const oldResult = await readSheet(table.result);
    await expectRun(table, current, [table.input], unfinished);
    oldResult.rows[1]!.tier = 'iron';
    await writeSheet(table.result, oldResult);
    const finished = { code: 0, calls: 5, states: rows.map(() => 'succeeded') };
    await expectRun(table, current, [table.result, '--held-done'], finished);
  }
});
