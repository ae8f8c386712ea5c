/**
 * `npm run release -- major|minor|patch`: raises the version in the files of the current folder, and moves the unreleased changes
 * of the changelog under it. npm then renews the generated files. Nothing is committed, tagged or published.
 * It needs a run of the release tier, because `.ci/run` alone leaves tests out.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { hasReleaseTierPassed } from './release-stamp.js';

// Without `--` before it, npm takes this option for itself, and still runs the script.
if (process.env.npm_config_dry_run === 'true') fail('This script has no dry run. Run it, and read `git diff`.');

const current = JSON.parse(readFileSync('package.json', 'utf8')).version;
if (!/^\d+\.\d+\.\d+$/.test(current)) {
  fail(`package.json has the version ${current}. Set it to the last release, such as 1.2.3.`);
}
const [major, minor, patch] = current.split('.').map(Number);
const nextVersions = new Map([
  ['major', `${major + 1}.0.0`],
  ['minor', `${major}.${minor + 1}.0`],
  ['patch', `${major}.${minor}.${patch + 1}`],
]);
const version =
  nextVersions.get(process.argv.slice(2).join(' ')) ?? fail('Usage: npm run release -- major|minor|patch');
if (!hasReleaseTierPassed()) {
  fail('The release tier has not passed on the present sources, so no file was changed. Run `.ci/run release` first.');
}
const today = new Date().toISOString().slice(0, 10);
const ownVersion = /(?<="name": "sluice",\s+"version": ")[^"]+/g;
const headingWithChanges = /^## \[Unreleased\]$(?!\s*^## )/m;

// All files are checked before the first is written.
const files = [
  edit('package.json', ownVersion, version, 'the version after the name'),
  edit('package-lock.json', ownVersion, version, 'the version after the name'),
  edit('deploy/kubernetes/kustomization.yaml', /(?<=newTag: )\S+/, version, 'newTag'),
  edit('CHANGELOG.md', headingWithChanges, `$&\n\n## [${version}] - ${today}`, 'changes under "## [Unreleased]"'),
];
for (const { path, text } of files) writeFileSync(path, text);
process.stdout.write(`The version is now ${version}. docs/internals/releases.md has the next steps.\n`);

function edit(path, pattern, replacement, expected) {
  const text = readFileSync(path, 'utf8');
  if (text.search(pattern) === -1) fail(`${path} lacks ${expected}, so no file was changed.`);
  return { path, text: text.replace(pattern, replacement) };
}

function fail(message) {
  process.stderr.write(`${message}\n`);
  process.exit(1);
}
