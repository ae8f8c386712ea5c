/** Every relative link in the documents leads to an existing file and heading, and every file that they name exists. */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { anchors, readDocument, withoutCode } from '../../support/documents.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const documents = [
  'README.md',
  'CONTRIBUTING.md',
  'CHANGELOG.md',
  'SECURITY.md',
  'src/README.md',
  'examples/following/README.md',
  ...readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' }).map((path) => `docs/${path}`),
].filter((path) => path.endsWith('.md'));

for (const path of documents) {
  t.test(`every relative link in ${path} works`, (t) => {
    const text = withoutCode(readDocument(path));
    // [text](target) and [name]: target
    const links = [...text.matchAll(/\]\(([^)\s]+)\)|^\[[^\]]+\]: (\S+)$/gm)].map(
      ([, inline, named]) => inline ?? named ?? '',
    );
    const broken = links.filter((link) => {
      if (/^https?:/.test(link)) return false;
      const [file = '', anchor] = link.split('#');
      const target = file === '' ? path : normalize(join(dirname(path), file));
      if (!existsSync(join(root, target))) return true;
      return anchor !== undefined && !anchors(readDocument(target)).has(anchor);
    });
    t.same(broken, []);
    t.end();
  });

  t.test(`every file that ${path} names in code exists`, (t) => {
    const named = [
      ...readDocument(path).matchAll(/`((?:src|sql|test|bench|docs|drizzle|scripts|openapi)\/[\w./-]*)`/g),
    ];
    const missing = named.map(([, name = '']) => name).filter((name) => !existsSync(join(root, name)));
    t.same(missing, []);
    t.end();
  });
}

t.test('the index of the manual lists every page', async (t) => {
  const index = readDocument('docs/README.md');
  const pages = documents.filter((path) => /^docs\/.+\//.test(path));
  t.same(
    pages.filter((path) => !index.includes(`(${path.slice('docs/'.length)})`)),
    [],
  );
});

t.test('the map of the source names every entry of src and of its features', async (t) => {
  const map = readDocument('src/README.md');
  const entries = ['src', 'src/features']
    .flatMap((folder) => readdirSync(join(root, folder), { withFileTypes: true }))
    .map((entry) => (entry.isDirectory() ? `${entry.name}/` : entry.name))
    .filter((name) => /(\/|\.ts)$/.test(name));
  t.same(
    entries.filter((name) => !map.includes(`\`${name}\``)),
    [],
  );
});
