import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { cachedFolder } from '../../support/cached-folder.ts';

t.test('the folder of earlier inputs stays until no process uses it', async (t) => {
  const folderOf = (input: string) => cachedFolder(`test-${process.pid}`, [input], async () => {});
  const earlier = await folderOf('earlier');
  const home = dirname(earlier);
  t.teardown(() => rmSync(home, { recursive: true }));
  const [mark] = readdirSync(home).filter((name) => name.includes(`-${process.pid}`));
  const later = await folderOf('later');
  t.ok(existsSync(earlier), 'while its process runs');

  const ended = spawnSync(process.execPath, ['--version']).pid;
  renameSync(join(home, mark), join(home, mark.replace(`-${process.pid}`, `-${ended}`)));
  await folderOf('later');
  t.strictSame([earlier, later].map(existsSync), [false, true]);
});
