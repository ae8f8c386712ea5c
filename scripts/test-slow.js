/**
 * `npm run test:slow -- KIND…`: runs the tests of these kinds, or all that `npm test` leaves out. A kind is a name from the table
 * below, or a folder or file below `test`. Options go to tap, and need their `=`.
 */
import { isWithin, listTestFiles, tierOf } from '../test/tiers.js';
import { runTests } from './run-tests.js';

const isSlow = (file) => tierOf(file) !== 'everyday';
const kinds = {
  all: { has: isSlow },
  full: { has: isSlow, isFullSize: true },
  ci: { has: (file) => tierOf(file) === 'ci' },
  release: { has: (file) => tierOf(file) === 'release' },
  simulations: { has: (file) => /^test\/system\/(simulation|advice)\//.test(file), isFullSize: true },
  upgrades: { has: (file) => file.startsWith('test/system/upgrade/stored-data'), needsNoTools: true },
};

const options = process.argv.slice(2).filter((each) => each.startsWith('-'));
const names = process.argv.slice(2).filter((each) => !each.startsWith('-'));
const all = listTestFiles();
const chosen = (names.length > 0 ? names : ['all']).map(findKind);
const files = all.filter((file) => chosen.some(({ has }) => has(file)));

if (chosen.some(({ needsNoTools }) => !needsNoTools)) await import('../tools/install.js');
if (chosen.some(({ isFullSize }) => isFullSize)) process.env.FULL_SIZE = '1';
await runTests(files, options);

function findKind(name) {
  if (Object.hasOwn(kinds, name)) return kinds[name];
  const path = name.replace(/^(\.\/)?test\/|\/$/g, '');
  const has = (file) => isWithin(file, path);
  if (all.some(has)) return { has, needsNoTools: !/^(e2e|system)\b/.test(path) };
  const known = Object.keys(kinds).join(', ');
  process.stderr.write(
    `There are no tests of the kind "${name}". Name a folder or a file of test, or one of: ${known}\n`,
  );
  process.exit(2);
}
