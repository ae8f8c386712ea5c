/** The tables and examples in docs/ agree with the code: states, environment variables, definitions and routes. */
import { readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import t from 'tap';
import type { z } from 'zod';
import { type Config, loadConfig } from '../../../src/config.ts';
import { checkConfigFile } from '../../../src/engine/decisions/definitions/check-config-file.ts';
import { queueSchema, rateLimitSchema, upstreamSchema } from '../../../src/engine/model/definitions/definitions.ts';
import { retryPolicySchema } from '../../../src/engine/model/definitions/retry-policy.ts';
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

/** The default of each variable, as the table writes it. */
const defaults: Readonly<Record<string, (config: Config) => string>> = {
  DATABASE_URL: ({ databaseUrl }) => String(databaseUrl ?? 'embedded'),
  SLUICE_DIRECT_URL: ({ directUrl }) => String(directUrl ?? 'none'),
  SLUICE_DATA_DIR: ({ dataDir }) => (dataDir === resolve('.sluice') ? './.sluice' : dataDir),
  HOST: ({ host }) => host,
  PORT: ({ port }) => String(port),
  SLUICE_CONFIG: ({ configFile }) => configFile ?? './sluice.json if present',
  SLUICE_SECRETS: ({ secrets }) => (secrets.size === 0 ? 'none' : [...secrets].join()),
  SLUICE_ENCRYPTION_KEYS: ({ encryptionKeys }) => (encryptionKeys.length === 0 ? 'none' : 'set'),
  SLUICE_ROLES: ({ roles }) => [...roles].join(),
  SLUICE_ADMIN_KEY: ({ adminKey }) => adminKey ?? 'none',
  SLUICE_CONCURRENCY: ({ concurrency }) => String(concurrency),
  SLUICE_LIVE_CALLS: ({ liveCalls }) => String(liveCalls),
  SLUICE_LIVE_BODY_MIB: ({ liveBodyBytes }) => String(liveBodyBytes / 1_048_576),
  SLUICE_LEASE_SECONDS: ({ leaseSeconds }) => String(leaseSeconds),
  SLUICE_SHUTDOWN_SECONDS: ({ shutdownSeconds }) => String(shutdownSeconds),
  SLUICE_POOL_MAX: ({ poolMax }) => String(poolMax),
  SLUICE_RETENTION_DAYS: ({ retentionDays }) => String(retentionDays),
  SLUICE_KEY_RETENTION_DAYS: ({ keyRetentionDays }) => String(keyRetentionDays),
  SLUICE_ERASE_AFTER_DAYS: ({ eraseAfterDays }) => String(eraseAfterDays ?? 'none'),
  SLUICE_CALLBACK_SECRET: ({ signsCallbacks }) => (signsCallbacks ? 'set' : 'none'),
  SLUICE_INTAKE_PER_MINUTE: ({ intakePerMinute }) => String(intakePerMinute ?? 'none'),
  SLUICE_SHED_DELAY_MS: ({ shedDelayMs }) => String(shedDelayMs ?? 'never'),
  SLUICE_RESTORED: ({ restored }) => (restored ? '1' : '0'),
  SLUICE_CELL: ({ cell }) => String(cell),
  LOG_LEVEL: ({ logLevel }) => logLevel,
  OTEL_EXPORTER_OTLP_ENDPOINT: ({ tracing }) => (tracing ? 'set' : 'none'),
};

t.test('the table of variables has every variable, with its default', (t) => {
  const config = loadConfig({});
  const documented = tableRows(section(configuration, '## Environment variables')).map(([name, value]) => [
    name,
    value,
  ]);
  t.same(
    documented,
    Object.entries(defaults).map(([name, read]) => [name, read(config)]),
  );
  const source = readFileSync(new URL('../../../src/config/variables.ts', import.meta.url), 'utf8');
  const known = [...source.matchAll(/^ {2}([A-Z][A-Z_]+): /gm)].map(([, name = '']) => name);
  t.ok(known.includes('SLUICE_POOL_MAX'), 'variables are found in the source');
  const words = new Set(section(configuration, '## Environment variables').split(/\W+/));
  t.same(
    known.filter((name) => !words.has(name)),
    [],
    'the section names every variable, including those for tests',
  );
  t.end();
});

/** Their schema has a default, but a change that makes them matter must state them. */
const askedFields = {
  idempotency_header: 'required',
  key_ttl_s: 'required with an idempotency_header',
  rewrite_urls: 'required with gateway',
  per: 'required unless limit is null',
};

/** Fields with their defaults, as the table writes them. */
function fieldsOf(schema: z.ZodObject, prefix = ''): (string | undefined)[][] {
  return Object.entries(schema.shape).flatMap(([name, field]) => {
    if (name === 'retry') return fieldsOf(retryPolicySchema, 'retry.');
    if (name in askedFields) return [[name, askedFields[name]]];
    const { success, data } = (field as z.ZodType).safeParse(undefined);
    return [[`${prefix}${name}`, success ? JSON.stringify(data) : 'required']];
  });
}

for (const [heading, schema] of [
  ['### Upstream', upstreamSchema.omit({ reconcile: true })],
  ['### Rate limit', rateLimitSchema],
  ['### Queue', queueSchema],
] as const) {
  t.test(`the table below "${heading}" has every field with its default`, (t) => {
    const documented = tableRows(section(configuration, heading)).map((cells) => cells.slice(0, 2));
    const fields = fieldsOf(schema);
    // Fields of one algorithm only are absent in the others.
    t.same(
      documented,
      fields.map(([name, value], row) => [name, value ?? documented[row]?.[1]]),
    );
    t.end();
  });
}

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
