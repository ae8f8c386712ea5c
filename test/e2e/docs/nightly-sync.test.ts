/** The commands of docs/guides/nightly-sync.md, with the real program and the practice catalog. */
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { adminKey, useComposedService } from '../../support/composed-service.ts';
import { fences, readDocument } from '../../support/documents.ts';
import { startNode, startProgram } from '../../support/program.ts';

const guide = readDocument('docs/guides/nightly-sync.md');
const [declaration, dryRun, plan, firstNight, firstResult, secondNight, secondResult, keyRequest, cronLine] = fences(
  guide,
).map(({ text }) => text.replaceAll('\\\n', ''));
const jsonIn = (command) => /'(\{.*\})'/s.exec(command)[1];

t.test('the commands print what the guide shows, with the API key that it creates', async (t) => {
  const { stdout } = startNode(t, [declaration.split(' ')[1], '0']).child;
  const [catalogUrl] = /http\S+/.exec(String(await once(stdout, 'data')));
  const { url, client } = await useComposedService(t);
  const upstream = JSON.parse(jsonIn(declaration));
  await client.admin.upstreams.put('catalog', { ...upstream, base_url: catalogUrl });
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
});

t.test('the guide stays short', async (t) => {
  t.ok(guide.split(/\s+/).length <= 1000);
});
