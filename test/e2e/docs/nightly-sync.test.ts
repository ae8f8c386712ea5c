/** The commands of docs/guides/nightly-sync.md, with the real program and the practice catalog. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { adminKey, useComposedService } from '../../support/composed-service.ts';
import { fences, readDocument } from '../../support/documents.ts';
import { startNode, startProgram } from '../../support/program.ts';
import { startRecordingApi } from '../../support/recording-api.ts';

const guide = readDocument('docs/guides/nightly-sync.md');
const [declaration, ...blocks] = fences(guide).map(({ text }) => text);

t.test('the two nights print what the guide shows, although the response to a create is lost', async (t) => {
  const { stdout } = startNode(t, [declaration.split(' ')[1], '0']).child;
  const [catalogUrl] = /http\S+/.exec(String(await once(stdout, 'data')));
  const gateway = await startRecordingApi(t, async (response, { method, url, body }) => {
    const answer = await fetch(catalogUrl + url, { method, ...(body && { body }) });
    if (method === 'POST' && body.includes('pot')) return response.destroy();
    response.writeHead(answer.status, { 'content-type': 'application/json' }).end(await answer.text());
  });
  const { url, client } = await useComposedService(t, {}, { SLUICE_STRICT: 'true' });
  const upstream = JSON.parse(/'(\{.*\})'/s.exec(declaration)[1]);
  await client.admin.upstreams.put('catalog', { ...upstream, base_url: gateway.url });
  t.equal((await fetch(catalogUrl + upstream.outage.probe_path)).status, 200);

  const cwd = t.testdir();
  for (const night of [0, 1]) {
    const [commands, shown] = blocks.slice(2 * night);
    const [, rows, args] = /<<'EOT'\n(.*)EOT\nnpx sluice (.*)/s.exec(commands);
    writeFileSync(join(cwd, 'products.csv'), rows);
    const env = { SLUICE_URL: url, SLUICE_API_KEY: adminKey };
    const { code, stdout, stderr } = await startProgram(t, args.trim().split(' '), { cwd, env }).ended;
    t.equal(code, night, `the exit code of night ${night + 1}`, { stderr });
    t.ok((stderr + stdout).trimEnd().endsWith(shown.trimEnd()), 'its last lines', { stderr, stdout });
  }
  const products = await (await fetch(`${catalogUrl}/products`)).json();
  t.strictSame(
    products.map(({ sku, price }) => [sku, price]),
    [['mug', '9']],
  );
});

t.test('a product that a person has deleted is created again by the second run', async (t) => {
  const { stdout } = startNode(t, [declaration.split(' ')[1], '0']).child;
  const [catalogUrl] = /http\S+/.exec(String(await once(stdout, 'data')));
  const { url, client } = await useComposedService(t, {}, { SLUICE_STRICT: 'true' });
  const upstream = JSON.parse(/'(\{.*\})'/s.exec(declaration)[1]);
  await client.admin.upstreams.put('catalog', { ...upstream, base_url: catalogUrl });
  const cwd = t.testdir();
  const args = /npx sluice (.*)/.exec(blocks[2])[1].split(' ');
  const sync = async (mugPrice, ...options) => {
    writeFileSync(join(cwd, 'products.csv'), `sku,price\nmug,${mugPrice}\npot,30\n`);
    const env = { SLUICE_URL: url, SLUICE_API_KEY: adminKey };
    return (await startProgram(t, [...args, ...options], { cwd, env }).ended).code;
  };
  const findMugs = async () => (await fetch(`${catalogUrl}/products?sku=mug`)).json();

  t.equal(await sync(8, '--new'), 0);
  await fetch(`${catalogUrl}/products/${(await findMugs())[0].id}`, { method: 'DELETE' });
  t.strictSame([await sync(9), await sync(9)], [1, 0]);
  t.strictSame(await findMugs(), [{ sku: 'mug', price: '9', id: 3 }]);
});

t.test('the guide stays short', async (t) => {
  t.ok(guide.split(/\s+/).length <= 900);
});
