/** The build whose replicas may still run while this version is rolled out. */
import fs from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import { version } from '../../../src/system/version.ts';
import { needsCommit, releaseFile } from './previous-version.ts';

/** The commit of the latest release that can run beside this version. null: there is none, so a copy of this build stands in. */
const compatibleRelease: string | null = '5baac38b2';
const root = fileURLToPath(new URL('../../..', import.meta.url));

/** The options of a test that uses the older build. */
export const needsOlderBuild = compatibleRelease === null ? {} : needsCommit(compatibleRelease);

export function useOlderBuild(t: Test): { dist: string; version: string } {
  const checkout = compatibleRelease === null ? copyThisBuild(t) : releaseFile(compatibleRelease, '.');
  const { version } = JSON.parse(fs.readFileSync(join(checkout, 'package.json'), 'utf8'));
  return { dist: join(checkout, 'dist'), version };
}

/** Like a release, the copy has its own User-Agent and its own schema of functions. */
function copyThisBuild(t: Test): string {
  const folder = fs.mkdtempSync(join(root, '.tap/older-build-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  for (const path of ['dist', 'drizzle', 'presets', 'sql']) {
    fs.cpSync(join(root, path), join(folder, path), { recursive: true });
  }
  const manifest = JSON.parse(fs.readFileSync(join(root, 'package.json'), 'utf8'));
  fs.writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...manifest, version: `${version}-older` }));
  fs.writeFileSync(join(folder, 'sql/older.sql'), '-- This comment changes the hash in the name of the schema.\n');
  return folder;
}
