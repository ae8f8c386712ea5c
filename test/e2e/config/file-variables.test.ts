/** One config file for several environments: at the start of the service, and in a check without its variables. */
import { join } from 'node:path';
import t from 'tap';
import { useComposedService } from '../../support/composed-service.ts';
import { strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { startRecordingApi } from '../../support/recording-api.ts';

const file = `upstreams:
  crm:
    base_url: \${env:CRM_URL}/v1
    headers: { authorization: "Bearer \${CRM_KEY}" }
    idempotency_header: null
    allow_private_addresses: true
`;

t.test('the service replaces a variable in its file, but not in a PUT', async (t) => {
  const SLUICE_CONFIG = join(t.testdir({ 'sluice.yaml': file }), 'sluice.yaml');
  const { url } = await startRecordingApi(t);
  await t.test('without the variable', (t) =>
    t.rejects(useComposedService(t, { CRM_KEY: 'key' }, { SLUICE_CONFIG }), {
      message: /CRM_URL is not set \(line 3\)$/,
    }),
  );
  await t.test('with the variable', async (t) => {
    const { client } = await useComposedService(t, { CRM_KEY: 'key' }, { SLUICE_CONFIG, CRM_URL: url });
    t.equal((await client.admin.upstreams.get('crm')).base_url, `${url}/v1`);
    await t.rejects(client.admin.upstreams.put('crm', { base_url: '${env:CRM_URL}', allow_private_addresses: true }), {
      code: 'invalid_definition',
    });
  });
});

t.test('check --skip-secrets needs no variable, and still finds the other errors', async (t) => {
  const cwd = t.testdir({
    'good.yaml': file,
    'bad.yaml': `${file.replace('CRM_URL', 'SLUICE_URL').replace('CRM_KEY', 'env:CRM_KEY')}    timeout_ms: -1`,
  });
  const check = (args: string, env = {}) => startProgram(t, ['check', ...args.split(' ')], { cwd, env }).ended;
  t.match(
    await check('good.yaml', { SLUICE_SECRETS: 'CRM_KEY' }),
    strictly({ code: 1, stderr: /CRM_URL is not set.*\n.*CRM_KEY is not set/ }),
  );
  t.equal((await startProgram(t, ['cells', 'good.yaml'], { cwd }).ended).stdout, 'crm\n', 'cells needs none either');
  for (const env of [{}, { SLUICE_SECRETS: 'CRM_KEY' }]) {
    t.match(
      await check('good.yaml --skip-secrets', env),
      strictly({ code: 0, stderr: /^good\.yaml: crm tries .*\ngood\.yaml: crm holds a POST .*\n$/ }),
    );
  }
  t.match(
    await check('good.yaml --skip-secrets', { SLUICE_SECRETS: 'OTHER', CRM_URL: 'none' }),
    strictly({ code: 1, stderr: /must be an http or https URL.*\n.*CRM_KEY is not in SLUICE_SECRETS/ }),
  );
  t.match(
    await check('bad.yaml --skip-secrets'),
    strictly({
      code: 1,
      stderr: /base_url secret_not_allowed.*\n.*timeout_ms invalid.*\n.*works only in a config file.*\n$/,
    }),
  );
});
