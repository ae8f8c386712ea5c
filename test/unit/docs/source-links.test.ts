/** Messages, manifests, alerts and the OpenAPI document name pages of the manual. links.test.ts checks the links between the documents. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { anchors, readDocument } from '../../support/documents.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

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

for (const folder of ['src', 'deploy', 'openapi']) {
  t.test(`every page and heading that ${folder}/ names exists`, async (t) => {
    const links = findLinks(folder);
    t.ok(links.length > 5, `${links.length} links found`);
    t.strictSame(links.filter(isBroken), []);
  });
}
