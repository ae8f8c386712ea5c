/** The commands of docs/guides/nightly-sync.md, with the real program and the practice catalog. */
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { adminKey, useComposedService } from '../../support/composed-service.ts';
import { fences, readDocument } from '../../support/documents.ts';
import { listen } from '../../support/listen.ts';
import { startNode, startProgram } from '../../support/program.ts';

const guide = readDocument('docs/guides/nightly-sync.md');
const [declaration, dryRun, plan, firstNight, firstResult, secondNight, secondResult, keyRequest, cronLine] = fences(
  guide,
).map(({ text }) => text.replaceAll('\\\n', ''));
const jsonIn = (command) => /'(\{.*\})'/s.exec(command)[1];

t.test('the commands print what the guide shows, with the API key that it creates', async (t) => {
  const { stdout } = startNode(t, [declaration.split(' ')[1], '0']).child;
  const [catalogUrl] = /http\S+/.exec(String(await once(stdout, 'data')));
  const gateway = await startGateway(t, catalogUrl);
  const { url, client } = await useComposedService(t);
  const upstream = JSON.parse(jsonIn(declaration));
  await client.admin.upstreams.put('catalog', { ...upstream, base_url: gateway.url });
  t.equal((await fetch(catalogUrl + upstream.outage.probe_path)).status, 200);
  const created = await fetch(url + /:3000(\S+)/.exec(keyRequest)[1], {
    method: 'POST',
    headers: { authorization: `Bearer ${adminKey}`, 'content-type': 'application/json' },
    body: jsonIn(keyRequest),
  });
  const env = { SLUICE_URL: url, SLUICE_API_KEY: (await created.json()).key };

  const cwd = t.testdir();
  const run = async (commands) => {
    const [, rows] = /printf '(.*)'/.exec(commands) ?? [];
    if (rows !== undefined) writeFileSync(join(cwd, 'products.csv'), rows.replaceAll('\\n', '\n'));
    const args = /sluice (sync .*)/.exec(commands)[1].trim().split(/ +/);
    const { code, stdout, stderr } = await startProgram(t, args, { cwd, env }).ended;
    return { code, output: stderr + stdout };
  };
  const prints = async (commands, shown, name) => {
    const { code, output } = await run(commands);
    t.equal(code, 0, `${name} succeeds`, { output });
    t.ok(output.includes(shown.trim()), `the output of ${name}`, { output });
  };
  const readCatalog = async () => {
    const pages = await Promise.all([1, 2, 3].map((page) => fetch(`${catalogUrl}/products?page=${page}`)));
    const products = await Promise.all(pages.map((page) => page.json()));
    return products.flat().map(({ sku, price }) => `${sku} ${price}`);
  };

  const withoutPaging = await run(dryRun.replace('--next link', ''));
  t.equal(withoutPaging.code, 2);
  t.match(withoutPaging.output, /Link: <.*>; rel="next"/, 'a dry run without --next shows the paging');
  await prints(dryRun, plan, 'the dry run');
  t.strictSame(await readCatalog(), ['mug 8', 'pot 25', 'vase 40']);
  await prints(firstNight, firstResult, 'the first night');
  t.strictSame(await readCatalog(), ['mug 8', 'pot 30', 'vase 40', 'cup 5']);

  await fetch(catalogUrl + /:4002(\S+)/.exec(secondNight)[1], { method: 'PUT', body: jsonIn(secondNight) });
  await prints(secondNight, secondResult, 'the second night');
  const nothingToDo = '0 created, 0 updated, 0 deleted, 2 unchanged';
  await prints(cronLine, nothingToDo, 'the line for cron');

  rmSync(join(cwd, 'products.sync'));
  t.equal((await run(cronLine)).code, 2, 'a lost state stops the line for cron');
  await prints(firstNight, nothingToDo, 'a run with --new after that loss');
  t.strictSame(await readCatalog(), ['mug 8', 'vase 40', 'cup 5']);

  writeFileSync(join(cwd, 'products.csv'), 'sku,price\nmug,8\ncup,5\njug,12\npan,20\n');
  gateway.nextCreates.push('stored', 'dropped');
  await prints(cronLine, '2 created, 0 updated', 'a night on which two creates get a 502');
  t.strictSame(gateway.nextCreates, []);
  t.strictSame((await readCatalog()).sort(), ['cup 5', 'jug 12', 'mug 8', 'pan 20', 'vase 40']);
});

t.test('the guide stays short', async (t) => {
  t.ok(guide.split(/\s+/).length <= 1200);
});

/** Passes calls on to the catalog. Each entry of `nextCreates` gives one POST a 502, and says what becomes of it. */
async function startGateway(t: Test, catalogUrl: string) {
  const nextCreates: ('stored' | 'dropped')[] = [];
  const server = createServer(async (request, response) => {
    const { method = 'GET', url } = request;
    const body = await buffer(request);
    const fate = method === 'POST' ? nextCreates.shift() : undefined;
    if (fate === 'dropped') return response.writeHead(502).end();
    const answer = await fetch(catalogUrl + url, { method, body: body.length > 0 ? body : null });
    const text = await answer.text();
    if (fate === 'stored') return response.writeHead(502).end();
    const link = answer.headers.get('link');
    return response.writeHead(answer.status, { 'content-type': 'application/json', ...(link && { link }) }).end(text);
  });
  return { url: `http://127.0.0.1:${await listen(t, server)}`, nextCreates };
}
