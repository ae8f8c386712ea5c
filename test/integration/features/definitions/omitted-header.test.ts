/** An upstream without `idempotency_header` is accepted with a warning, because the default may double calls. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { checkCommand } from '../../../../src/cli/check.ts';
import { applyConfigFile } from '../../../../src/features/config-file/apply-config-file.ts';
import { putDefinition } from '../../../../src/features/definitions/manage-definitions.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { definitionDependencies } from '../../../support/definitions.ts';
import { fences, readDocument } from '../../../support/documents.ts';
import { testLogger } from '../../../support/log.ts';
import { printedBy } from '../../../support/printed.ts';

const base_url = 'https://api.example.test';
const upstreams = {
  omitted: { base_url },
  none: { base_url, idempotency_header: null },
  named: { base_url, idempotency_header: 'Idempotency-Key' },
};

t.test('the log warns once at each start with the file, and at each PUT', async (t) => {
  const { database } = await createTestDatabase(t);
  const lines: Array<{ upstream: string; msg: string }> = [];
  const logger = testLogger('warn', { write: (line) => void lines.push(JSON.parse(line)) });
  const deps = { ...definitionDependencies(database), logger };
  const warned = () => lines.splice(0).map(({ upstream, msg }) => [upstream, msg.includes('"idempotency_header"')]);
  for (const start of ['first', 'second']) {
    await applyConfigFile(deps, { upstreams });
    t.strictSame(warned(), [['omitted', true]], `${start} start`);
  }
  for (const [name, upstream] of Object.entries(upstreams)) await putDefinition(deps, 'upstreams', name, upstream);
  await t.rejects(putDefinition(deps, 'upstreams', 'refused', { base_url, timeout_ms: 0 }));
  await putDefinition(deps, 'queues', 'mail', {});
  t.strictSame(warned(), [['omitted', true]]);
  for (const idempotency_header of ['null', 'None', 'FALSE', 'off', 'Nonce', 'X-Off']) {
    await putDefinition(deps, 'upstreams', idempotency_header.toLowerCase(), { base_url, idempotency_header });
  }
  t.strictSame(
    warned(),
    ['null', 'none', 'false', 'off'].map((name) => [name, true]),
    'a word for no header',
  );
});

t.test('sluice check warns with the line, and accepts the file', async (t) => {
  const folder = t.testdir({ 'sluice.json': JSON.stringify({ upstreams }, null, 1) });
  const printed = await printedBy(t, () => checkCommand().parseAsync([join(folder, 'sluice.json')], { from: 'user' }));
  t.match(printed, /: none holds a POST .*"lookups"\n/);
  const rest = printed.replace(/^.* (tries a failing job|none holds a POST) .*\n/gm, '');
  t.match(rest, /^.*\/upstreams\/omitted\/idempotency_header warning: .*twice.*\(line 3\)\n.*no faults\n$/);
});

t.test('every example of an upstream in the manual states the header', async (t) => {
  const pages = readdirSync(new URL('../../../../docs', import.meta.url), { recursive: true, encoding: 'utf8' }).filter(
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
