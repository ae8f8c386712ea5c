/** PostgreSQL looks up a function only when a statement first runs, so a rare branch could call one that is gone. */
import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';

const read = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(sql|ts)$/.test(name))
    .map((name) => readFileSync(`${folder}/${name}`, 'utf8'))
    .join('\n');

function findUndefined(sql: string, source: string): string[] {
  const defined = new Set(
    [...sql.matchAll(/create (?:function|aggregate|type|domain) fn\.(\w+)/g)].map(([, name]) => name),
  );
  const used = [...`${sql}\n${source}`.matchAll(/\bfn\)?\}?\.(\w+)/g)].map(([, name]) => name!);
  // sql/basics/types.sql generates the functions that build values.
  return [...new Set(used)].filter((name) => !defined.has(name) && !defined.has(name.replace(/^new_/, '')));
}

t.test('each function or type that a statement or a comment names exists', async (t) => {
  const sql = read('sql');
  t.strictSame(findUndefined(sql, read('src').replace('`fn.name`', '')), []);
  t.strictSame(findUndefined(sql.replace('function fn.both', 'function fn.either'), ''), ['both'], 'the control');
});
