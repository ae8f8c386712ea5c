import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';

t.test('the packed package installs, and runs on each supported version of Node', async (t) => {
  const { stdout } = await promisify(execFile)(process.execPath, [fileURLToPath(new URL('check.js', import.meta.url))]);
  t.match(stdout, /^The package has \d+ kB$/m);
});
