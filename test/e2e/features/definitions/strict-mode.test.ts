/** Each way to turn strict mode on, and what a service without an API key says at its start. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { builtFile } from '../../../support/built.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { startProgram } from '../../../support/program.ts';
import { startService } from '../../../support/service.ts';

const definitions = { upstreams: { api: { base_url: 'https://api.example.test' } } };
const refusal = /\/upstreams\/api\/idempotency_header assumed_idempotency: .*strict mode/;

t.test('the option and the variable stop a start with a faulty config file, and name its line', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const file = join(t.testdir({ 'sluice.json': JSON.stringify(definitions, null, 1) }), 'sluice.json');
  const env = { DATABASE_URL: connectionString, PORT: '0', SLUICE_CONFIG: file };
  for (const [args, more] of [
    [['serve', '--strict'], {}],
    [['serve'], { SLUICE_STRICT: 'true' }],
    [['check', '--strict', file], {}],
  ] as const) {
    const { code, stderr } = await startProgram(t, args, { env: { ...env, ...more } }).ended;
    t.equal(code, 1, args.join(' '));
    t.match(stderr, new RegExp(`${refusal.source}.*\\(line 3\\)`));
  }
});

t.test('startSluice takes strict', async (t) => {
  const { startSluice } = await import(pathToFileURL(builtFile('testing/index.js')).href);
  await t.rejects(startSluice({ definitions, strict: true }), refusal);
  const { client, stop } = await startSluice({ strict: true });
  t.teardown(stop);
  await t.rejects(client.admin.upstreams.put('api', definitions.upstreams.api), /strict mode/);
});

t.test('a service warns at its start if it has no API key, and if strict mode is off', async (t) => {
  const { connectionString: databaseUrl } = await createTestDatabase(t);
  for (const env of [{}, { SLUICE_ADMIN_KEY: 'a-key-of-this-test', SLUICE_STRICT: 'true' }]) {
    const { lines } = await startService(t, { databaseUrl, env });
    t.equal(
      lines.some(({ level, msg }) => level === 40 && /all scopes/.test(String(msg))),
      !('SLUICE_ADMIN_KEY' in env),
    );
    const warnings = lines.filter(({ level, msg }) => level === 40 && /--strict/.test(String(msg)));
    t.equal(warnings.length, 'SLUICE_STRICT' in env ? 0 : 1);
  }
});
