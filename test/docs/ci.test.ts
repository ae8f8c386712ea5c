/** `.ci/run` runs every test file, so no promise in the documents rests on a test that has stopped working. */
import t from 'tap';
import { filesOfNpmTest, longFiles, testFiles } from '../all/run-part.ts';
import { readDocument } from '../support/documents.ts';

const scripts: Record<string, string> = JSON.parse(readDocument('package.json')).scripts;

/** The test files that a shell script runs: by `npm test`, by a pattern, or by a pattern in an npm script. */
function filesRunBy(script: string): string[] {
  const commands = script.replaceAll(/^ *#.*/gm, '').replaceAll(/npm run ([\w:]+)/g, (_, name) => scripts[name] ?? '');
  const folders = [...commands.matchAll(/(test\/[\w/-]+\/)\*\.test\.ts/g)].map(([, folder]) => folder);
  const byPattern = testFiles.filter((path) => folders.includes(path.replace(/[^/]+$/, '')));
  if (commands.includes('test/all/long-*.ts')) byPattern.push(...longFiles);
  return /\bnpm test\b/.test(commands) ? [...filesOfNpmTest, ...byPattern] : byPattern;
}

const ci = readDocument('.ci/run');
const cited = readDocument('docs/internals/faults.md').match(/test\/[\w/-]+\.test\.ts/g) ?? [];
const notRunBy = (script: string, files: readonly string[]) => {
  const run = filesRunBy(script);
  return files.filter((path) => !run.includes(path));
};

t.test('CI runs every test that docs/internals/faults.md cites', async (t) => {
  t.same(notRunBy(ci, cited), []);
  t.not(notRunBy(ci.replace('npm run test:long', ''), cited).length, 0, 'a CI without the long tests would not');
});

t.test('CI runs every other test file too', async (t) => {
  t.same(notRunBy(ci, testFiles), []);
});
