/** `--rule`, `--expect` and secrets in the query of a run without a service. */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { type LocalRequest, planLocal } from '../../../../src/clients/in-process/plan/plan.ts';
import { checkOptions } from '../../../../src/clients/spreadsheet/commands/run/options.ts';
import { withQuerySecrets } from '../../../../src/engine/decisions/credentials/query-secrets.ts';
import { readAnswer } from '../../../../src/engine/decisions/outcome/meaning.ts';
import { withEvents } from '../../../../src/engine/io/attempt/with-events.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { containing, strictly } from '../../../support/patterns.ts';
import { programFile } from '../../../support/quick-program.ts';
import { startIn, tableRun } from '../../../support/table-run.ts';

const plan = (request: Partial<LocalRequest>) =>
  planLocal({ origin: 'http://127.0.0.1:1', headers: [], ...request }, { A: 'a&b c', B: 'b' });
const throttle = '{"body":{"/status":"OVER_QUERY_LIMIT"},"then":"throttle"}';

t.test('after errors inside a 200, one more command ends with all rows right, and stores no key', async (t) => {
  const keys = ['first/key+4711 &', 'second-key-0815'] as const;
  const seen: Array<Record<string, string>> = [];
  const program = programFile();
  const run = await tableRun(t, program, (_id, response, { url }) => {
    const query = Object.fromEntries(new URL(url!, run.origin).searchParams);
    // The quota ends after seven calls, and the first call of the next run is refused too.
    const isOver = seen.push(query) > 7 && seen.length <= 13;
    const found = { results: [{ place: `at ${query.q}` }], status: 'OK', url };
    response.end(JSON.stringify(isOver ? { results: [], status: 'OVER_QUERY_LIMIT' } : found));
  });
  const places = [`\${KEY}`, '$(secret1)', ...Array.from({ length: 10 }, (_, at) => `Street ${at}`)];
  writeFileSync(join(run.folder, 'rows.csv'), `id,name\n${places.map((place, at) => `${at},${place}\n`).join('')}`);
  const to = `GET ${run.origin}/json?q={name}&key=\${KEY}`;
  const command = [program, 'run', 'rows.csv', '--to', to, '--add', 'place=/results/0/place', '--out', 'result.csv'];
  const start = (key: string, ...more: string[]) => startIn(t, run.folder, [...command, ...more], { KEY: key }).ended;

  t.match((await start(keys[0], '--dry-run')).stdout, /&key=\*\*\*\n/);
  t.equal((await start(keys[0])).code, 1, 'five answers are suspect');
  const { code, stdout, stderr } = await start(
    keys[1],
    '--rule',
    throttle,
    '--expect',
    '/results',
    '--retry',
    '--secrets',
    'same',
  );
  t.equal(code, 0);
  t.match(stderr, containing('judged again: 5 calls now failed.'));
  t.match(stdout, containing('This run sent 5 calls; 7 answers came from earlier runs.'));
  t.same(
    run.result(),
    places.map((place, at) => `${at},${place},succeeded,200,,at ${place}`),
  );
  t.same(
    seen.map(({ key }) => key),
    [...Array(12).fill(keys[0]), ...Array(6).fill(keys[1])],
  );

  const stored = readdirSync(run.folder, { recursive: true, encoding: 'utf8' })
    .map((path) => join(run.folder, path))
    .filter((path) => statSync(path).isFile());
  const forms = keys.flatMap((key) => [key, encodeURIComponent(key)]);
  const hasKey = (bytes: Buffer) => forms.some((form) => bytes.includes(form));
  t.same(
    stored.filter((path) => hasKey(readFileSync(path))),
    [],
  );
});

t.test('a mistyped --expect holds POSTs and stops the run, and its correction sends nothing again', async (t) => {
  const program = programFile();
  const run = await tableRun(t, program);
  const { connectionString } = await createTestDatabase(t);
  const command = [program, 'run', 'rows.json', '--to', `${run.origin}/c/{id}`, '--key-column', 'id'];
  async function start(rows: number, pointer: string) {
    writeFileSync(join(run.folder, 'rows.json'), JSON.stringify(Array.from({ length: rows }, (_, id) => ({ id }))));
    const options = ['--out', 'out.ndjson', '--expect', pointer, '--database', connectionString];
    const ended = await startIn(t, run.folder, [...command, ...options]).ended;
    const lines = readFileSync(join(run.folder, 'out.ndjson'), 'utf8').trim().split('\n');
    return { ...ended, held: lines.filter((line) => JSON.parse(line).state === 'held').length };
  }
  await start(2, '/id');
  t.match(
    await start(14, '/di'),
    strictly({
      code: 5,
      held: 12,
      stderr: /2 calls now held/,
      stdout: /first 10 calls are all held.*\/di is empty/,
    }),
  );
  t.match(
    await start(14, '/id'),
    strictly({
      code: 0,
      held: 0,
      stderr: /12 calls now succeeded/,
      stdout: /sent 2 calls; 12 answers/,
    }),
  );
  t.equal(run.calls.length, 14);
});

t.test("a run proposes no rule that repeats its POSTs after a firewall's page, although it sends keys", async (t) => {
  const program = programFile();
  const run = await tableRun(t, program, (id, response) => {
    if (Number(id) % 2 === 0) response.end('{}');
    else response.writeHead(403, { 'content-type': 'text/html' }).end('<title>403 Forbidden</title>');
  });
  writeFileSync(join(run.folder, 'rows.csv'), `id\n${Array.from({ length: 12 }, (_, at) => `${at}\n`).join('')}`);
  const command = [program, 'run', 'rows.csv', '--to', `POST ${run.origin}/orders/{id}`, '--out', 'result.csv'];
  const { stdout, stderr } = await startIn(t, run.folder, [...command, '--key-column', 'id'], {}).ended;
  t.equal(run.result().filter((row) => row.includes('failed,403')).length, 6);
  t.notMatch(stdout + stderr, /throttle/);
});

t.test('--expect applies only to a 2xx that no rule of the user decides', async (t) => {
  const { definition, runSettings } = plan({
    rule: [throttle, '{"status":204,"then":"success"}'],
    expect: ['/a', '/b/*/c'],
  });
  async function read(status: number, text: string, type = 'application/json') {
    const body = Buffer.from(text);
    const whole = {
      status,
      headers: { 'content-type': type },
      body,
      complete: true,
      excerpt: '',
      truncated: false,
      sha256: '',
    };
    const answer = await withEvents(whole, { rules: definition.rules, pointers: [] });
    const { meaning, rule, unmet } = readAnswer(answer, { ...definition, ...runSettings }, 0);
    return unmet ?? `${meaning} ${rule}`;
  }
  const good = '{"a":0,"b":[{"c":false}]}';
  t.equal(await read(200, good), 'success null');
  t.equal(await read(200, good + ' '.repeat(4_200_000)), 'success null');
  t.equal(await read(200, `data: {}\n\ndata: ${good}\n\n`, 'text/event-stream'), 'success null');
  t.equal(await read(200, 'data: {}\n\n', 'text/event-stream'), '/a is empty in every event');
  t.equal(await read(201, '{"a":1,"b":[{"c":1},{}]}'), '/b/*/c is empty');
  t.equal(await read(200, '<html>'), '/a is expected, but the answer is not JSON');
  t.equal(await read(200, '{"status":"OVER_QUERY_LIMIT"}'), 'throttle 0');
  t.equal(await read(204, ''), 'success 1');
  t.equal(await read(503, ''), 'retry null');
});

t.test('rules come from texts and files, and each error is one line', async (t) => {
  const folder = t.testdir({ list: `\ufeff[${throttle},{"then":"hold"}]`, bad: '[{"then":"fail"},{"then":"x"}]' });
  const { rules } = plan({ rule: ['{"then":"stop"}', `@${folder}/list`] }).definition;
  t.same(
    rules.map(({ then }) => then),
    ['stop', 'throttle', 'hold'],
  );
  const cases: Array<[Partial<LocalRequest>, RegExp]> = [
    [{ rule: ['{then:fail}'] }, /^--rule .*Write a rule like.*$/],
    [{ rule: ['{"states":200,"then":"fail"}'] }, /^--rule: there is no field "states".*status.*$/],
    [{ rule: [`@${folder}/bad`] }, /bad, rule 2: then.*$/],
    [{ rule: [`@${folder}/none`] }, /cannot be read \(ENOENT\)$/],
    [{ rule: Array(51).fill(throttle) }, /^--rule: too many rules.*$/],
    [{ expect: ['id'] }, /^--expect needs a JSON pointer.*$/],
    [{ path: `/\${A}?a` }, /cannot be part of the path/],
    [{ path: `/?k=\${A-B}` }, /does not begin a/],
    [{ path: `/?{name}=\${A}` }, /placeholder in its name/],
    [{ path: `/?k=\${C}` }, /has no value/],
  ];
  for (const [request, message] of cases) t.throws(() => plan(request), message);
  t.throws(
    () => checkOptions({ out: 'a', rule: [throttle], expect: ['/a'] }),
    /--rule needs --to.*\n--expect needs --to/,
  );
});

t.test('each secret of a query is filled into its own parameter only', async (t) => {
  const { path, runSettings } = plan({ path: `/p?a=\${A}&user={x&y}:\${B}&a=\${B}` });
  const filled = (text: string) => withQuerySecrets(text, runSettings.querySecrets!);
  t.equal(filled(path!.replace('{x&y}', 'u')), '/p?a=a%26b%20c&user=u:b&a=b');
  t.equal(filled('/$(secret1)?note=$(secret1)'), '/$(secret1)?note=$(secret1)');
});
