/** The package `sluice-client`, installed into an empty project without a registry. */

import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import * as source from '../../../src/clients/library/index.ts';
import { adminKey, useComposedService } from '../../support/composed-service.ts';
import { startRecordingApi } from '../../support/recording-api.ts';
import { withKeys } from '../../support/with-keys.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));

t.test('the client installs alone, has types, and follows a batch', async (t) => {
  // Outside the clone, where Node and the compiler would find the packages of the service.
  const cwd = mkdtempSync(join(tmpdir(), 'sluice-user-'));
  t.teardown(() => rmSync(cwd, { recursive: true }));
  const run = async (file: string, ...args: string[]) => (await promisify(execFile)(file, args, { cwd })).stdout.trim();
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }');
  const tarball = await run('npm', 'run', '--silent', '--prefix', root, 'pack:client', cwd);
  await run('npm', 'install', tarball, '--offline', '--no-audit', '--no-fund');
  t.strictSame(readdirSync(join(cwd, 'node_modules')).sort(), ['.package-lock.json', 'sluice-client']);
  const notices = readFileSync(join(cwd, 'node_modules/sluice-client/THIRD-PARTY-NOTICES.txt'), 'utf8');
  t.match(notices, /^eventsource-parser@/m);

  const api = await startRecordingApi(t);
  const { url, client } = await useComposedService(t);
  await client.admin.upstreams.put('api', { ...withKeys, base_url: api.url, allow_private_addresses: true });
  writeFileSync(
    join(cwd, 'user.ts'),
    `import * as all from 'sluice-client';
     const sluice = new all.SluiceClient({ baseUrl: '${url}', apiKey: '${adminKey}' });
     // @ts-expect-error
     const wrong = () => sluice.submitBatch({ items: 5 });
     const { batch_id } = await sluice.submitBatch({ items: [{ idempotency_key: 'a', upstream: 'api', path: '/' }] });
     for await (const event of sluice.events(batch_id)) if (event.type === 'job') console.log(event.data.state);
     console.log(Object.keys(all).join());`,
  );
  const options = '--strict --target es2023 --module nodenext user.ts'.split(' ');
  await run(process.execPath, join(root, 'node_modules/typescript/bin/tsc'), ...options);
  t.equal(await run(process.execPath, 'user.js'), `succeeded\n${Object.keys(source).sort().join()}`);
});
