import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { isWithin, listTestFiles, tierOf, tiers } from '../../tiers.js';

t.test('each file with tests belongs to a tier', async (t) => {
  const paths = readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.includes('node_modules'))
    .map((name) => `test/${name.replaceAll('\\', '/')}`);
  const hasTests = (path: string) =>
    /\.(test|spec)\./.test(path) ||
    (/\.[jt]sx?$/.test(path) && /^(await )?t\.test\(/m.test(readFileSync(path, 'utf8')));
  t.strictSame(listTestFiles().filter(tierOf), paths.filter(hasTests).sort());
  t.equal(tierOf('test/elsewhere/new.test.ts'), undefined, 'the control');
});

t.test('each path of a tier stands once, and decides for a file', async (t) => {
  const files = listTestFiles();
  const paths = Object.entries(tiers).flatMap(([tier, paths]) => paths.map((path) => ({ tier, path })));
  const idle = paths.filter(({ tier, path }) => !files.some((file) => isWithin(file, path) && tierOf(file) === tier));
  t.strictSame(idle, []);
  t.equal(new Set(paths.map(({ path }) => path)).size, paths.length);
});
