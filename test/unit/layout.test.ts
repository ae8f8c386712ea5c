/** The path of a source file leads to its tests: the folders of these tests are folders of `src`. */
import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import t from 'tap';
import { isWithin, listTestFiles } from '../tiers.js';

const kinds = ['unit', 'integration', 'e2e'];

/** Their tests belong to no single folder of `src`. */
const acrossTheSource = ['crashes', 'docs', 'engine/twins', 'package', 'presets', 'releases', 'support'];

const isIn = (file: string, folder: string) => kinds.some((kind) => isWithin(file, posix.join(kind, folder)));

function isMisplaced(file: string): boolean {
  const sourceFolder = posix.dirname(file).replace(/^test\/[^/]+/, 'src');
  return !existsSync(sourceFolder) && !acrossTheSource.some((folder) => isIn(file, folder));
}

const files = listTestFiles().filter((file) => isIn(file, '.'));

t.test('each unit, integration and end-to-end test is in a folder of src', async (t) => {
  t.strictSame(files.filter(isMisplaced), [], 'move each to the folder of the source that it mainly tests');
  t.ok(isMisplaced('test/unit/engine/elsewhere/new.test.ts'), 'the control');
});

t.test('each folder that cuts across has tests, and CONTRIBUTING.md names it', async (t) => {
  const guide = readFileSync('CONTRIBUTING.md', 'utf8');
  for (const folder of acrossTheSource) {
    t.ok(
      files.some((file) => isIn(file, folder)),
      `${folder} has tests`,
    );
    t.ok(guide.includes(`\`${folder}\``), `${folder} is named`);
  }
});
