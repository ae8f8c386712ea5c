/** What a new user meets first: a config file in YAML, the address of the dashboard, and a batch that a wrong key stops. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { readyLine } from '../../../src/cli/serve.ts';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { builtFile } from '../../support/built.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { containing, strictly } from '../../support/patterns.ts';
import { startNode, startProgram } from '../../support/program.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';

expectError(t, /their lanes? stop/);

t.test('serve finds sluice.yaml and names the dashboard, and resume continues a stopped batch', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const upstream = await useUpstream(t, { rules: [{ answer: { status: 401 } }] });
  const cwd = t.testdir({ 'sluice.yml': 'ignored' });
  await writeFile(
    join(cwd, 'sluice.yaml'),
    `upstreams:\n  api: { base_url: "${upstream.url}", idempotency_header: null, allow_private_addresses: true }`,
  );
  const asTerminal = '--import=data:text/javascript,process.stderr.isTTY=true';
  const env = { DATABASE_URL: connectionString, PORT: '0' };
  const service = startNode(t, [asTerminal, builtFile('main.js'), 'serve'], { cwd, env });
  const addressOf = () => /"address":"([^"]+)".*"msg":"ready"/.exec(service.said())?.[1];
  const url = await eventually('the ready line', addressOf);
  t.match(service.said(), containing('sluice.yml: is ignored, because sluice.yaml exists too'));

  const client = new SluiceClient({ baseUrl: url });
  const items = ['a', 'b', 'c'].map((key) => ({ idempotency_key: key, upstream: 'api', path: '/' }));
  const { batch_id } = await client.submitBatch({ items });
  await eventually('the stop', async () => {
    const { held_by, jobs } = await client.getBatch(batch_id);
    return held_by !== null && jobs.running === 0;
  });
  upstream.unscript();
  const resume = () => startProgram(t, ['resume', batch_id, '--url', url]).ended;
  t.match(await resume(), strictly({ code: 0, stdout: containing(`batch ${batch_id} resumed\n`) }));
  t.match(await client.getBatch(batch_id, { wait: 30 }), strictly({ status: 'completed', jobs: { succeeded: 3 } }));
  t.match(await resume(), strictly({ code: 0, stdout: containing('was not stopped; it is completed') }));

  service.child.kill('SIGTERM');
  t.match((await service.ended).stderr, containing(`The dashboard is at ${url}/ `));
});

t.test('resume names the cooldown of a batch, and the request that ends it', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const upstream = await useUpstream(t, { rules: [{ answer: { status: 429, headers: [['retry-after', '600']] } }] });
  const { client, url } = await startService(t, { databaseUrl: connectionString });
  await client.putUpstream('api', upstream.url);
  const sluice = new SluiceClient({ baseUrl: url });
  const { batch_id } = await sluice.submitBatch({ items: [{ idempotency_key: 'a', upstream: 'api', path: '/' }] });
  await eventually('the cooldown', async () => (await sluice.getBatch(batch_id)).condition.state === 'cooling');
  const { code, stdout } = await startProgram(t, ['resume', batch_id, '--url', url]).ended;
  t.equal(code, 0);
  t.match(stdout, /^api is cooling until .+ \(429, Retry-After 600/m);
  upstream.unscript();
  await client.send('POST', /POST (\S+)/.exec(stdout)![1]!.replace('NAME', 'api'));
  t.equal((await sluice.getBatch(batch_id, { wait: 30 })).status, 'completed');
});

t.test('the ready line names an address that a browser can open, and no dashboard of a worker', async (t) => {
  t.match(readyLine('http://0.0.0.0:80', true), containing('at http://127.0.0.1:80/'));
  t.notMatch(readyLine('http://127.0.0.1:80', false), 'dashboard');
});
