/**
 * Messages, manifests and alerts name pages of the manual. Operators keep their copies of these files after an upgrade,
 * so a page or heading that a release has named must stay. links.test.ts checks the links between the documents.
 */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { anchors, readDocument } from '../../support/documents.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** Named in src/, deploy/ or docker-compose.yml of a release. Links that were already gone in 1.2.0 are left out. Never remove an entry. */
const releasedPages = [
  'docs/guides/cells.md',
  'docs/guides/deployment.md',
  'docs/guides/live-calls.md',
  'docs/guides/scaling.md',
  'docs/guides/scaling.md#sizes',
  'docs/reference/batches.md',
  'docs/reference/configuration.md',
  'docs/reference/encryption.md',
  'docs/reference/guarantees.md',
  'docs/reference/limits.md',
  'docs/reference/operations.md',
  'docs/reference/packs.md',
  'docs/reference/strict-mode.md',
  'docs/reference/troubleshooting.md',
];

const releasedRunbooks = [
  'SluiceForgottenPause',
  'SluiceJobsFailing',
  'SluiceNoCallEnds',
  'SluiceNoData',
  'SluiceQuotaDisagrees',
  // The other alerts link to their label `kind`. test/system/deploy/deploy.test.ts checks the current kinds.
  'callback_failing',
  'cannot_connect',
  'commits_hang',
  'cooling',
  'database',
  'failed',
  'held',
  'live_refused',
  'no_token',
  'no_workers',
  'not_starting',
  'order_blocked',
  'paused',
  'stale',
  'stopped',
  'suspect_successes',
  'unwritten_outcomes',
].map((heading) => `docs/reference/troubleshooting.md#${heading.toLowerCase()}`);

function isBroken(link: string): boolean {
  const [path = '', anchor] = link.split('#');
  if (!existsSync(join(root, path))) return true;
  return anchor !== undefined && !anchors(readDocument(path)).has(anchor);
}

function findLinks(folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .map((name) => `${folder}/${name}`)
    .filter((path) => statSync(join(root, path)).isFile())
    .flatMap((path) => readDocument(path).match(/\bdocs\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? []);
}

t.test('a link to a missing page or heading counts as broken', async (t) => {
  t.ok(isBroken('docs/reference/missing.md'));
  t.ok(isBroken('docs/reference/troubleshooting.md#missing'));
});

t.test('every page and heading that a release names still exists', async (t) => {
  t.strictSame([...releasedPages, ...releasedRunbooks].filter(isBroken), []);
});

for (const folder of ['src', 'deploy']) {
  t.test(`every page and heading that ${folder}/ names exists`, async (t) => {
    const links = findLinks(folder);
    t.ok(links.length > 5, `${links.length} links found`);
    t.strictSame(links.filter(isBroken), []);
  });
}
