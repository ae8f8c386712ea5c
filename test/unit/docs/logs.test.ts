/** The manual explains every warning and error of the service, and no line that the service does not write. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { readDocument } from '../../support/documents.ts';

const folder = fileURLToPath(new URL('../../../src/', import.meta.url));
const source = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts'))
  .map((path) => readFileSync(join(folder, path), 'utf8'))
  .join('\n');

/** The first fixed part of each line in the tables of log lines. `…` stands for a part that varies. */
const pages = ['troubleshooting', 'warnings'].map((name) => readDocument(`docs/reference/${name}.md`)).join('\n');
const explained = [...pages.matchAll(/^\| log line .*\n((?:\|.*\n)+)/gm)]
  .flatMap(([, rows = '']) => rows.split('\n').map((row) => row.split('|')[1] ?? ''))
  .flatMap((cell) => [...cell.matchAll(/`([^`]+)`/g)].map(([, line = '']) => line.split('…').find(Boolean) as string));

/** The texts that can be logged at the level warn or above, up to their first variable part. */
function warningsIn(code: string): string[] {
  const call = /logger(?:\.(?:warn|error|fatal)|\[\w+\])\(\s*(?:[^;]*?,\s*)??(?:'([^']+)'|`([^`]+)`),?\s*\)/g;
  const levelAndText = /\['(?:warn|error|fatal)', '([^']* [^']*)'\]/g;
  return [...code.matchAll(call), ...code.matchAll(levelAndText)].map(
    ([, plain, template]) => (plain ?? template ?? '').split('${')[0] as string,
  );
}

/** `request` chooses between info and debug. A short beginning such as `SLUICE_` explains no other line. */
const isExplained = (line: string) =>
  line === 'request' || explained.some((entry) => entry === line || (entry.includes(' ') && line.startsWith(entry)));

t.test('a new warning or error counts as unexplained, and a new line of another level does not', async (t) => {
  const code = `logger.info(ids, text); logger.warn({ err }, 'one more'); logger.info('fine'); x = ['error', 'two more'];`;
  t.same(
    warningsIn(code).filter((line) => !isExplained(line)),
    ['one more', 'two more'],
  );
});

t.test('every warning and error is explained', async (t) => {
  const written = warningsIn(source);
  t.ok(written.length > 30, `${written.length} lines found in the source`);
  t.same(
    written.filter((line) => !isExplained(line)),
    [],
  );
});

t.test('every line that is explained is written', async (t) => {
  t.ok(explained.length > 30, `${explained.length} lines found on the page`);
  t.same(
    explained.filter((line) => !source.includes(line)),
    [],
  );
});
