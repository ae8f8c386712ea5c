/** What a test can hold of the way the code is laid out; docs/internals/architecture.md describes it. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';

const root = fileURLToPath(new URL('../..', import.meta.url));

interface Source {
  /** From the root of the project, with slashes. */
  readonly path: string;
  readonly text: string;
  /** Without comments; strings stay as they are. Enough to look for calls. */
  readonly code: string;
  /** Files of the project that it imports, from the root; type-only imports too. */
  readonly imports: readonly string[];
}

/** All TypeScript files under a folder, those with markup included. */
function sourcesUnder(folder: string): Source[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.includes('node_modules'))
    .filter((name) => /\.tsx?$/.test(name) && statSync(join(root, folder, name)).isFile())
    .map((name) => {
      const path = `${folder}/${name.replaceAll('\\', '/')}`;
      const text = readFileSync(join(root, path), 'utf8');
      const code = text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/(^|[^:'"`])\/\/.*$/gm, '$1');
      return { path, text, code, imports: importsOf(path, code) };
    });
}

function importsOf(path: string, code: string): string[] {
  const specifiers = [...code.matchAll(/\b(?:from|import)\s*\(?\s*['"](\.{1,2}\/[^'"]+)['"]/g)].map(
    (match) => match[1]!,
  );
  return specifiers.map((specifier) => relative(root, join(root, dirname(path), specifier)).replaceAll('\\', '/'));
}

const src = sourcesUnder('src');
const bySource = new Map(src.map((source) => [source.path, source]));

const lowerClients = ['clients/spreadsheet', 'clients/commands', 'clients/library'];

/** What each part may import besides itself and `system`. Each imports only later ones, so they form no circle. */
const allowed: Readonly<Record<string, readonly string[]>> = {
  main: ['program', 'compose', 'config', 'db'],
  program: ['cli', 'clients/sync', 'clients/spreadsheet/commands', 'clients/commands', 'compose', 'config', 'db'],
  cli: ['testing/practice-api', 'clients/library', 'compose', 'config', 'features', 'engine', 'db'],
  testing: ['clients/library', 'compose', 'config', 'features', 'engine', 'db'],
  'testing/practice-api': [],
  // Runs in a browser, and is a client like any other.
  'clients/dashboard': ['clients/spreadsheet', 'clients/library'],
  'clients/sync': ['clients/spreadsheet/commands', 'clients/in-process', ...lowerClients, 'engine'],
  'clients/spreadsheet/commands': ['clients/in-process', ...lowerClients, 'config', 'features'],
  'clients/in-process': [...lowerClients, 'compose', 'config', 'features', 'engine', 'db'],
  'clients/spreadsheet': ['clients/library'],
  'clients/commands': ['clients/library', 'config', 'engine'],
  // What a user's program imports: of the service it knows the OpenAPI document, and no code.
  'clients/library': [],
  compose: ['app', 'config', 'features', 'http', 'engine', 'db'],
  app: ['features', 'http', 'engine', 'db'],
  features: ['http', 'engine', 'db'],
  http: ['engine', 'db'],
  config: ['engine', 'db'],
  engine: ['db'],
  db: [],
  system: [],
};

function partOf(path: string): string {
  return /^src\/(clients\/spreadsheet\/commands|clients\/[^/]+|testing\/practice-api|[^/.]+)/.exec(path)![1]!;
}

t.test('no file that `npm test` loads imports the tools, which `npm ci` does not install', async (t) => {
  const tests = new Map(sourcesUnder('test').map((source) => [source.path, source]));
  const loaded = new Set([...tests.keys()].filter((path) => /^test\/(unit|integration|smoke)\//.test(path)));
  for (const path of loaded) for (const imported of tests.get(path)?.imports ?? []) loaded.add(imported);
  t.strictSame(
    [...loaded].filter((path) => path.startsWith('tools/')),
    [],
  );
});

t.test('imports go down only', async (t) => {
  const parts = Object.keys(allowed);
  t.same(
    parts.filter((part, at) => allowed[part]!.some((lower) => parts.indexOf(lower) <= at)),
    [],
    'the parts are in order',
  );
  for (const { path, imports } of src) {
    const part = partOf(path);
    const may = allowed[part];
    if (may === undefined) {
      t.fail(`${path} is in no known part of the code`);
      continue;
    }
    const wrong = imports.filter((each) => ![part, 'system', ...may].includes(partOf(each)));
    t.same(wrong, [], path);
  }
});

t.test('the file tools import only these modules of the service', async (t) => {
  const imported = src
    .filter(({ path }) => /^src\/clients\/(spreadsheet|sync)\//.test(path))
    .flatMap(({ imports }) => imports.filter((each) => !/^src\/(clients|system)\//.test(each)));
  t.strictSame([...new Set(imported)].sort(), [
    'src/config.ts',
    'src/engine/decisions/credentials/redact-secrets.ts',
    'src/engine/decisions/outcome/duration.ts',
    'src/engine/decisions/outcome/lookups/further-page.ts',
    'src/engine/decisions/outcome/redirect.ts',
    'src/engine/decisions/outcome/suspects/suspect-page.ts',
    'src/engine/decisions/outcome/suspects/suspect-signs.ts',
    'src/features/failures/judge-jobs.ts',
    'src/features/failures/max-groups.ts',
  ]);
});

/** The folders of the engine, from the bottom. */
const engineOrder = Object.entries({
  model: 'windows definitions jobs',
  decisions: 'credentials outcome requests packs operations items targets definitions reports',
  io: 'definitions windows credentials accounts jobs claim settle reports outbound tokens journal attempt live duties',
})
  .flatMap(([floor, folders]) => folders.split(' ').map((folder) => `${floor}/${folder}`))
  .concat('worker');

/** The features, from the bottom. */
const featureOrder =
  `judgement advice jobs actions batches answer-text submit answers results failures interventions erasure
  definitions accounts config-file rate-windows overview health gateway
  access batch-files calls cells history pages receipts retention runs`.split(/\s+/);

/** The topics of a folder, from the bottom. Each can use the files on top of that folder. */
const topicOrders = {
  'src/engine/decisions/outcome': 'answers errors suspects doubts lookups quotas outages accounts',
  'src/engine/decisions/targets': 'quota pace overload outages',
  'src/features/batches': 'estimates items lists events',
};

// It gathers the duties of all features.
const chores = 'src/features/chores.ts';

type Order = [folder: string, order: string[], isOrdered: (path: string) => boolean];

const orders: Order[] = [
  ['src/engine', engineOrder, (path) => partOf(path) === 'engine'],
  ['src/features', featureOrder, (path) => partOf(path) === 'features' && path !== chores],
  ...Object.entries(topicOrders).map(
    ([folder, order]): Order => [folder, order.split(' '), (path) => dirname(path).startsWith(`${folder}/`)],
  ),
];

for (const [folder, order, isOrdered] of orders) {
  t.test(`between the folders of ${folder}, imports go down only`, async (t) => {
    const heightOf = (path: string) => order.findIndex((name) => path.startsWith(`${folder}/${name}/`));
    for (const { path, imports } of src.filter((source) => isOrdered(source.path))) {
      if (heightOf(path) < 0) t.fail(`the folder of ${path} is not in the order of ${folder}`);
      t.same(
        imports.filter((each) => each === chores || heightOf(each) > heightOf(path)),
        [],
        path,
      );
    }
  });
}

t.test('the dashboard, and the code for spreadsheets that it shares, import nothing of the service', async (t) => {
  const isForBrowsers = (path: string) =>
    /^src\/(system|clients\/(dashboard|library|spreadsheet(?!\/commands)))\//.test(path);
  for (const { path, imports } of src.filter((source) => isForBrowsers(source.path))) {
    t.same(
      imports.filter((each) => !isForBrowsers(each)),
      [],
      path,
    );
  }
});

const sqlFiles = readdirSync(join(root, 'sql'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.sql'))
  .map((name) => ({ path: `sql/${name.replaceAll('\\', '/')}`, code: readFileSync(join(root, 'sql', name), 'utf8') }));

/** The folders of `sql/`, from the top. A step of the claim calls only later steps. */
const sqlOrder = `duties live erasure reports settle
  claim claim/1-due claim/2-slots claim/3-contest claim/4-visit claim/5-gates claim/6-room claim/7-take claim/8-lease
  actions targets windows order jobs lanes definitions basics`.split(/\s+/);

t.test('between the folders of sql, calls go down only', async (t) => {
  const files = sqlFiles.map(({ path, code }) => ({
    path,
    code: code.replace(/--.*/g, ''),
    depth: sqlOrder.indexOf(dirname(path).slice('sql/'.length)),
  }));
  const upwards = [];
  for (const owner of files) {
    if (owner.depth < 0) t.fail(`the folder of ${owner.path} is not in sqlOrder`);
    const callers = files.filter(({ depth }) => depth > owner.depth);
    for (const [, kind, name] of owner.code.matchAll(/^create (function|type) fn\.(\w+)/gm)) {
      const use = new RegExp(kind === 'type' ? `fn\\.${name}\\b(?!\\()` : `fn\\.${name}\\s*\\(`);
      upwards.push(...callers.filter(({ code }) => use.test(code)).map(({ path }) => `${path} calls ${name}`));
    }
  }
  // A response can arrive after its job was erased. The settle that stores it must erase it before its commit.
  t.strictSame(upwards.sort(), [
    'sql/settle/settle.sql calls erase_late_outcomes',
    'sql/settle/settle.sql calls erase_outdated_evidence',
  ]);
});

t.test('a job enters each table of states through one function', async (t) => {
  const writers = (pattern: string) =>
    [...sqlFiles, ...src].flatMap(({ path, code }) =>
      [...code.matchAll(new RegExp(pattern, 'gi'))].map(
        ({ index }) => [...code.slice(0, index).matchAll(/^create function fn\.(\w+)/gm)].at(-1)?.[1] ?? path,
      ),
    );
  const functions = { ready: 'make_ready', parked: 'park', running: 'lease', done: 'end_jobs' };
  for (const [table, name] of Object.entries(functions)) {
    t.strictSame(writers(String.raw`\b(insert|merge)(\s+into\s+|\(\s*)\S*${table}_?jobs\b`), [name], table);
  }
  t.strictSame(
    writers(String.raw`\bupdate[\s(]+\S*(parked|done)_?jobs\b((?!\bwhere\b)[^;])*[\s,]state\s*[=:]`),
    ['end_jobs_again'],
    'changes of the state within a table',
  );
});

t.test('every database function that is called exists, and each is called', async (t) => {
  const sql = sqlFiles.map(({ code }) => code);
  const namesIn = (texts: readonly string[], pattern: RegExp) =>
    new Set(texts.flatMap((text) => [...text.matchAll(pattern)].map((match) => match[1]!)));
  const created = namesIn(sql, /^create (?:function|aggregate|type) fn\.(\w+)/gm);
  // The end of types.sql makes a function for each type that it lists.
  const listed = [...namesIn(sql, /foreach v_type in array array\[([^\]]+)/g)];
  for (const type of namesIn(listed, /'fn\.(\w+)'/g)) created.add(`new_${type}`);
  const called = namesIn(
    [...sql.map((text) => text.replace(/^create \w+ fn\.\w+/gm, '')), ...src.map(({ code }) => code)],
    /(?:\bfn|\$\{fn\})\.(\w+)/g,
  );
  called.delete('name');
  const texts = src.map(({ code }) => code).join('\n');
  t.same(
    [...called].filter((name) => !created.has(name)),
    [],
    'missing',
  );
  t.same(
    // Retention calls its functions by name.
    [...created].filter((name) => !called.has(name) && !new RegExp(`'${name}\\b`).test(texts)),
    [],
    'unused',
  );
});

t.test('the client brings nothing of the service along but the clock and the values of jobs', async (t) => {
  const shared = ['src/system/clock.ts', 'src/system/job-values.ts'];
  t.same(bySource.get('src/system/job-values.ts')?.imports, []);
  for (const { path, imports } of src.filter((source) => partOf(source.path) === 'clients/library')) {
    t.same(
      imports.filter((each) => partOf(each) !== 'clients/library' && !shared.includes(each)),
      [],
      path,
    );
  }
});

const query = /\.query[<(]|\borm\(|drizzle-orm/;

t.test('routes and schemas contain no SQL', async (t) => {
  for (const { path, code } of src.filter((source) =>
    /^src\/features\/.*(plugin|routes?|schemas)\.ts$/.test(source.path),
  )) {
    t.notMatch(code, query, path);
  }
});

t.test("no feature imports another feature's queries", async (t) => {
  const featureOf = (path: string) => /^src\/features\/([^/]+)\//.exec(path)?.[1];
  for (const { path, imports } of src.filter((source) => featureOf(source.path) !== undefined)) {
    const foreign = imports.filter((each) => ![undefined, featureOf(path)].includes(featureOf(each)));
    t.same(
      foreign.filter((each) => query.test(bySource.get(each)!.code)),
      [],
      path,
    );
  }
});

t.test('statements of a transaction go one after the other', async (t) => {
  // One of many that fails leaves the others running, behind the ROLLBACK (kysely-org/kysely#1604). The transaction itself and
  // the intake have statements leave together: those run in the order in which they were sent, before the ROLLBACK, and what an
  // answer would still send after it is refused (transaction.test.ts).
  const together = [
    'src/db/transaction.ts',
    'src/features/submit/store/insert-batch.ts',
    'src/features/submit/store/store-items.ts',
  ];
  for (const { path, code } of src) {
    if (together.includes(path)) continue;
    if (/\bTransactionClient\b|\bwithClient\b/.test(code)) t.notMatch(code, /\bPromise\.(all|race|any)/, path);
  }
});

t.test('there are no cycles', async (t) => {
  const done = new Set<string>();
  const cycles: string[][] = [];
  const walk = (path: string, trail: string[]) => {
    if (trail.includes(path)) {
      cycles.push([...trail.slice(trail.indexOf(path)), path]);
      return;
    }
    if (done.has(path)) return;
    for (const next of bySource.get(path)?.imports ?? []) walk(next, [...trail, path]);
    done.add(path);
  };
  for (const { path } of src) walk(path, []);
  t.same(cycles, []);
});

t.test('every file of the code is used by the program', async (t) => {
  const entries = [
    'src/main.ts',
    // What a user's program imports.
    'src/clients/library/index.ts',
    // What a user's tests import, and the process that it starts.
    'src/testing/index.ts',
    'src/testing/service-process.ts',
    // Bundled for the browser.
    'src/clients/dashboard/main.tsx',
    'src/clients/dashboard/run/worker/main.ts',
    // A process of its own in the demo.
    'src/testing/practice-api/main.ts',
    // The table that tests hold the stores and the rules against; the moves themselves are SQL.
    'src/engine/model/jobs/state-machine.ts',
  ];
  const reached = new Set<string>();
  const walk = (path: string) => {
    if (reached.has(path)) return;
    reached.add(path);
    for (const next of bySource.get(path)?.imports ?? []) walk(next);
  };
  entries.forEach(walk);
  t.same(
    src.map(({ path }) => path).filter((path) => !reached.has(path)),
    [],
  );
});

/** A pattern that only some files may have, each with its reason. */
function only(name: string, pattern: RegExp, exceptions: Readonly<Record<string, string>>): void {
  t.test(name, async (t) => {
    const having = src.filter(({ code }) => pattern.test(code)).map(({ path }) => path);
    t.same(
      having.filter((path) => !(path in exceptions)),
      [],
    );
    t.same(
      Object.keys(exceptions).filter((path) => !having.includes(path)),
      [],
      'exceptions that are not needed any more',
    );
  });
}

only('the environment is read in one place', /\bprocess\.env\b/, {
  'src/config.ts': 'checks it as a whole',
  'src/db/embedded/embedded-account.ts': 'finds the folder of Windows, which is no setting',
  'src/testing/index.ts': 'keeps the variables of a test from its service',
});

only(
  'all output goes through the module that makes control characters visible',
  /\bprocess(\.std(out|err)\b|\[)|\bconsole\.|'(node:(process|console|tty)|cli-progress)'|\/dev\/(tty|std(out|err))|\bwriteSync\(|standard-streams\.ts'/,
  { 'src/system/terminal.ts': 'is that module', 'src/system/standard-streams.ts': 'opens the outputs for it' },
);

only(
  'clocks and timers are in one place',
  /\b(Date\.now|performance\.now|new Date\(\)|setTimeout|setInterval|setImmediate|process\.hrtime)\b/,
  {
    'src/system/clock.ts': 'is that place',
    'src/db/pool.ts': 'the idle timer of a socket, which reads no clock and keeps no process alive',
  },
);

t.test('the model and the decisions wait for nothing, draw nothing, and know no machine', async (t) => {
  const exceptions = {
    'src/engine/decisions/credentials/vault.ts': 'draws the nonce of a cipher, which no caller may choose',
    'src/engine/decisions/requests/question.ts': 'draws a key that must never repeat',
    'src/engine/decisions/items/count-calls.ts': 'counts items that are too many for an array',
  };
  for (const { path, code, imports } of src.filter((source) =>
    /^src\/(engine\/(model|decisions)|system\/json)\//.test(source.path),
  )) {
    const isImpure = /\b(await|async|Math\.random|randomBytes|randomUUID|process\.\w|fetch\()/.test(code);
    t.equal(isImpure, path in exceptions, path);
    t.notOk(
      imports.some((each) => partOf(each) === 'db'),
      path,
    );
    const modules = [...code.matchAll(/from '(node:[\w/]+|pg|undici|fastify|pino)'/g)].map((match) => match[1]);
    const pure = ['node:crypto', 'node:net', 'node:util', 'node:url', 'node:querystring'];
    t.same(
      modules.filter((name) => !pure.includes(name!)),
      [],
      path,
    );
  }
});

t.test('each file opens with what it is for', async (t) => {
  for (const { path, text } of src) t.match(text, /^(#!.*\n)?\/\*\*/, path);
});

t.test('no file is a drawer for everything', async (t) => {
  t.same(
    src.map(({ path }) => path).filter((path) => /\/(utils?|helpers?|common|misc|shared)\b/.test(path)),
    [],
  );
});

t.test('no test is switched off', async (t) => {
  const switchedOff = sourcesUnder('test')
    .filter(({ code }) => /\bt\.(only|skip|todo)\b|\{ (skip|todo|only):(?! *\d)/.test(code))
    .map(({ path }) => path);
  t.same(
    switchedOff.filter((path) => path !== 'test/unit/architecture.test.ts').sort(),
    ['test/unit/docs/compose.test.ts'],
    'except for one case on Windows',
  );
});
