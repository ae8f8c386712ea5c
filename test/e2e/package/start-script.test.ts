import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import t from 'tap';

const { scripts } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as {
  scripts: { start: string };
};

t.test('the start script makes the service the process that npm signals, and passes arguments on', async (t) => {
  const cwd = t.testdir({
    'package.json': '{}',
    dist: { 'main.js': 'console.log(process.pid, ...process.argv.slice(2))' },
  });
  const { pid, stdout, stderr } = spawnSync(`${scripts.start} --help`, { cwd, shell: true, encoding: 'utf8' });
  t.same({ stdout, stderr }, { stdout: `${pid} serve --help\n`, stderr: '' });
});
