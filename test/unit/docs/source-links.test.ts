/** Messages, manifests, alerts and the OpenAPI document name pages of the manual. links.test.ts checks the links between the documents. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { problemKinds } from '../../../src/features/advice/schemas.ts';
import { anchors, readDocument } from '../../support/documents.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** These problems need no person, or have an alert of their own, so they are never the label `kind` of an alert. */
const notices = ['failing', 'failover', 'slowed', 'config_differs'];
const alertKinds = Object.keys(problemKinds).filter((kind) => !notices.includes(kind));

function isBroken(link: string): boolean {
  const [path = '', anchor] = link.split('#');
  if (!existsSync(join(root, path))) return true;
  return anchor !== undefined && !anchors(readDocument(path)).has(anchor);
}

/** A runbook that ends in an alert's label stands for one link for each kind. A path inside a URL is another project's. */
function linksIn(text: string): string[] {
  const links = text.match(/(?<![\w/]\/)\bdocs\/[\w/-]+\.md(?:#(?:\{\{ \$labels\.kind \}\}|[\w-]*))?/g) ?? [];
  return links.flatMap((link) =>
    link.endsWith('}}') ? alertKinds.map((kind) => link.replace(/\{\{.*/, kind)) : [link],
  );
}

function listFiles(place: string): string[] {
  if (statSync(join(root, place)).isFile()) return [place];
  return readdirSync(join(root, place)).flatMap((name) => listFiles(`${place}/${name}`));
}

t.test('a link to a missing page or heading counts as broken', async (t) => {
  t.ok(isBroken('docs/reference/missing.md'));
  t.ok(isBroken('docs/reference/troubleshooting.md#missing'));
  t.notOk(isBroken('docs/reference/troubleshooting.md#held'));
});

t.test("a runbook is checked for each kind of problem, and another project's page is not checked", async (t) => {
  const links = linksIn('runbook: docs/reference/troubleshooting.md#{{ $labels.kind }}');
  t.equal(links.length, alertKinds.length);
  t.ok(links.includes('docs/reference/troubleshooting.md#held'));
  t.strictSame(linksIn('https://example.com/docs/guide.md, ../docs/README.md'), ['docs/README.md']);
});

const places = [
  ...['src', 'sql', 'deploy', 'openapi', 'examples'],
  ...['docker-compose.yml', 'sluice.schema.json', 'scripts/pack-client.js', 'scripts/release.js'],
];

for (const place of places) {
  t.test(`every page and heading that ${place} names exists`, async (t) => {
    const links = listFiles(place).flatMap((path) => linksIn(readDocument(path)));
    t.ok(links.length > 0, `${links.length} links found`);
    t.strictSame(links.filter(isBroken), []);
  });
}
