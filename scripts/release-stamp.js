/**
 * Records that the release tier has passed, for the sources in the current folder. `.ci/run release` prints their hash before its
 * first test, and stores it after the last. So a file that changes during the run counts as untested.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const stampFile = '.tap/release-passed';

export function hasReleaseTierPassed() {
  return existsSync(stampFile) && readFileSync(stampFile, 'utf8').trim() === hashSources();
}

/** Of each file that git does not ignore, whether it is committed or not. */
function hashSources() {
  const listed = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    encoding: 'utf8',
  });
  const hash = createHash('sha256');
  for (const path of listed.split('\0').filter(isFile).sort()) {
    const content = readFileSync(path);
    hash.update(`${path}\0${content.length}\0`).update(content);
  }
  return hash.digest('hex');
}

/** git also lists a deleted file, a link to a folder, and another clone inside this one. */
function isFile(path) {
  return statSync(path, { throwIfNoEntry: false })?.isFile();
}

if (process.argv[1] === fileURLToPath(import.meta.url)) process.stdout.write(`${hashSources()}\n`);
