/** Keeps the knowledge of a target's stored form in one place, and makes each reader of the phase handle a new one. */
import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { phases } from '../../../../../src/engine/decisions/targets/phase.ts';

const root = new URL('../../../../../', import.meta.url);

interface Source {
  readonly path: string;
  readonly code: string;
}

function read(folder: string, ending: string, comments: RegExp): Source[] {
  return readdirSync(new URL(folder, root), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => `${folder}/${name.replaceAll('\\', '/')}`)
    .map((path) => ({ path, code: readFileSync(new URL(path, root), 'utf8').replace(comments, '') }));
}

const sql = read('sql', '.sql', /--.*/g);
const server = ['src/engine', 'src/features'].flatMap((folder) => read(folder, '.ts', /^\s*(\/\/|\/?\*).*/gm));
const filesWith = (pattern: RegExp): string[] =>
  [...sql, ...server].filter(({ code }) => pattern.test(code)).map(({ path }) => path);

t.test("only one SQL file knows the members of a target's memory", async (t) => {
  // The `memory` of a claim (`p_claim`, `c`) is another thing.
  t.same(filesWith(/(?<!claim\.|\bc\.)\bmemory\s*(->|#>|#-|@>|\|\| json|[-?,[]\s*')/), ['sql/targets/memory.sql']);
});

t.test('only the definitions of the phase recognize an outage or a failover by its reason', async (t) => {
  t.same(filesWith(/\breason (=|<>|===|!==|when|in) \(?'(outage|failover)'/), [
    'sql/targets/phase.sql',
    'src/engine/decisions/targets/phase.ts',
  ]);
});

t.test('each SQL function that reads the phase names all phases', async (t) => {
  const readers = sql
    .flatMap(({ code }) => [...code.matchAll(/^create function (\S+?)\(.*?\$\$;/gms)])
    .filter(([statement]) => /\bfn\.phase(_of)?\b/.test(statement));
  t.ok(readers.length > 1);
  for (const [statement, name] of readers) {
    const unhandled = phases.filter((phase) => !statement.includes(`'${phase}'`));
    t.same(unhandled, [], name);
  }
});

t.test('each TypeScript function that reads the phase names all phases', async (t) => {
  const readers = server
    .flatMap(({ code }) => code.split(/^(?=export |function |const )/m))
    // The compiler checks a table that has the phase as its index.
    .filter((declaration) => /(?<!\[)\bphaseOf\(/.test(declaration));
  t.ok(readers.length > 1);
  for (const declaration of readers) {
    const unhandled = phases.filter((phase) => !declaration.includes(`'${phase}'`));
    t.same(unhandled, [], declaration.split('(')[0]);
  }
});
