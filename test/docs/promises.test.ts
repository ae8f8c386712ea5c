/** Each row of the table of promises in docs/internals/faults.md names a test that exists. */
import t from 'tap';
import { readDocument, section, tableRows } from '../support/documents.ts';

const rows = tableRows(section(readDocument('docs/internals/faults.md'), '## Promises and their tests'));

/** The references of a cell: a file, and after it the titles of its tests in double quotes. */
function referencesOf(cell: string): Array<{ path: string; titles: string[] }> {
  return cell.split('<br>').map((part) => ({
    path: /^test\/[\w/.-]+/.exec(part.trim())?.[0] ?? part,
    titles: [...part.matchAll(/"(.+?)"/g)].map(([, title]) => title!),
  }));
}

/** What the cell names and the repository lacks. Only a script has no titles. A `…` stands for any part of a title. */
function missingFrom(cell: string): string[] {
  return referencesOf(cell).flatMap(({ path, titles }) => {
    let source: string;
    try {
      source = readDocument(path);
    } catch {
      return [path];
    }
    if (titles.length === 0) return path.endsWith('.test.ts') ? [`a title for ${path}`] : [];
    const known = [...source.matchAll(/\.test\(\s*(['"`])(.+?)\1,/g)].map(([, , title]) => title!.replaceAll('`', ''));
    return titles.filter((title) => !known.some(matches(title))).map((title) => `${path}: ${title}`);
  });
}

function matches(cited: string): (title: string) => boolean {
  const pattern = new RegExp(`^${cited.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll('…', '.+')}$`);
  return (title) => pattern.test(title);
}

t.test('every promise names test files and titles that exist', async (t) => {
  t.ok(rows.length > 30, `${rows.length} promises`);
  t.same(
    rows.flatMap(([, cell = '']) => missingFrom(cell)),
    [],
  );
});

t.test('a missing file, a missing title and a part of a title are noticed', async (t) => {
  const file = 'test/docs/promises.test.ts';
  t.same(missingFrom(`${file} "every promise names test files and titles that exist"`), []);
  for (const cell of ['', 'test/docs/none.test.ts "a title"', file, `${file} "every promise"`]) {
    t.equal(missingFrom(cell).length, 1, cell);
  }
});
