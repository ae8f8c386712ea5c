/** The manual's upstreams state what Sluice asks for. */
import { readdirSync } from 'node:fs';
import t from 'tap';
import { fences, readDocument } from '../../support/documents.ts';

t.test('every example of an upstream in the manual states the header', async (t) => {
  const pages = readdirSync(new URL('../../../docs', import.meta.url), { recursive: true, encoding: 'utf8' }).filter(
    (name) => name.endsWith('.md'),
  );
  const examples = ['README.md', ...pages.map((name) => `docs/${name}`)]
    .flatMap((page) => fences(readDocument(page)).map(({ text }) => text))
    // The account of a shop and the SDK of a live call have an address, but no header.
    .filter((text) =>
      text.replaceAll(/base_url\W+(https:\/\/shop-\d|f\W+API\W+shop|\S+\/gateway\/)/g, '').includes('base_url'),
    );
  t.ok(examples.length > 0, 'examples are found');
  t.strictSame(
    examples.filter((text) => !text.includes('idempotency_header')),
    [],
  );
});
