/** The tables and examples in docs/ agree with the code: states, generated pages, definitions and routes. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { promisify } from 'node:util';
import t from 'tap';
import { schema as variables } from '../../../src/config/variables.ts';
import { checkConfigFile } from '../../../src/engine/decisions/definitions/check-config-file.ts';
import { transitions } from '../../../src/engine/model/jobs/state-machine.ts';
import { presetNames } from '../../../src/features/definitions/presets.ts';
import { fences, readDocument, section, tableRows } from '../../support/documents.ts';

const configuration = readDocument('docs/reference/configuration.md');
const states = section(readDocument('docs/reference/jobs.md'), '## States');

const legal = new Set(transitions.map(({ from, to }) => `${from ?? 'new'} ${to}`));

t.test('the table of states has every legal transition and no other', (t) => {
  const documented = tableRows(states).flatMap(([from = '', to]) => from.split(', ').map((each) => `${each} ${to}`));
  t.same([...new Set(documented)].sort(), [...legal].sort());
  t.end();
});

t.test('the diagram has only legal transitions', (t) => {
  const diagram = fences(states).find(({ language }) => language === 'mermaid')?.text ?? '';
  const arrows = [...diagram.matchAll(/^ {2}(\S+) --> (\w+)$/gm)].map(([, from, to]) => `${from} ${to}`);
  t.ok(arrows.length > 5, 'arrows are found');
  t.same(
    arrows.map((arrow) => arrow.replace('[*]', 'new')).filter((arrow) => !legal.has(arrow)),
    [],
  );
  t.end();
});

t.test('the generated pages of fields, variables and commands are current', async (t) => {
  await t.resolves(promisify(execFile)(process.execPath, ['scripts/reference/main.ts', '--check']));
});

t.test('the table of variables has every variable, with the default that the service uses', async (t) => {
  const documented = new Map(
    tableRows(readDocument('docs/reference/variables.md')).map(([name, , value]) => [name, value]),
  );
  const { SLUICE_FAULT_POINTS: _forTests, ...known } = variables.shape;
  for (const [name, variable] of Object.entries(known)) {
    t.ok(documented.has(name), name);
    const used = String(variable.parse(undefined) ?? '');
    if (used !== '') t.equal(documented.get(name), used, `the default of ${name}`);
  }
});

t.test('the example of a definitions file is valid', (t) => {
  const example = fences(section(configuration, '## Definitions')).find(({ language }) => language === 'json');
  t.same(checkConfigFile(JSON.parse(example?.text ?? ''), { secrets: new Set(['STRIPE_KEY']) }), []);
  t.end();
});

t.test('the page of the presets names each one', async (t) => {
  const page = readDocument('docs/reference/presets.md');
  const missing = presetNames().filter((name) => !page.includes(`\`${name}\``));
  t.strictSame(missing, []);
});

t.test('every route that the documents name exists', (t) => {
  const { paths } = JSON.parse(readDocument('openapi/openapi.json')) as { paths: Record<string, object> };
  // Parameters have other names in some places.
  const shape = (route: string) => route.replaceAll(/\{\w+\}/g, '{}');
  const routes = new Set(
    Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => shape(`${method.toUpperCase()} ${path}`)),
    ),
  );
  const pages = readdirSync(new URL('../../../docs', import.meta.url), { recursive: true, encoding: 'utf8' }).filter(
    (name) => name.endsWith('.md'),
  );
  const named = ['README.md', ...pages.map((name) => `docs/${name}`)].flatMap((path) =>
    [...readDocument(path).matchAll(/`((?:GET|PUT|POST|DELETE) \/[^`\s?]*)(?:\?[^`]*)?`/g)].map(
      ([, route = '']) => route,
    ),
  );
  t.ok(named.length > 30, `${named.length} routes found`);
  t.same(
    named.filter((route) => !routes.has(shape(route)) && !route.includes('…')),
    [],
  );
  t.end();
});
