/**
 * Three nights of `sluice sync` at Django REST framework, which has no idempotency keys. Sluice is not told nginx's limit. In the
 * second night, the server and Sluice are each killed while a stored product waits for its response. The server's table is the judge.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { freePort } from '../../support/free-port.ts';
import { strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';
import { startDjangoCatalog } from './django-catalog.ts';

const rows = bySize({ small: 200, full: 2000 });
const adminKey = 'admin-key-of-the-catalog';
const lookup = { method: 'POST', path: '/products/', key: '/sku', get: '/products/?sku={key}', list: '' };
const command =
  'sync products.csv --upstream catalog --path /products/ --key-column sku --state products.sync --delete';

const product = (number) => ({
  sku: `A&B #${String(number).padStart(4, '0')}`,
  name: `Crème pot, ${number}" wide`,
  stock: number,
});
const products = (from, count) => Array.from({ length: count }, (_, nth) => product(from + nth));
const bySku = (list) => list.toSorted((one, other) => (one.sku < other.sku ? -1 : 1));
const noCounts = { created: 0, updated: 0, deleted: 0, unchanged: 0, absent: 0, unconfirmed: 0 };

async function setup(t) {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-sync-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const env = { SLUICE_ADMIN_KEY: adminKey, PORT: String(await freePort()) };
  const stage = new Stage(t, await createTestDatabase(t), env);
  const [api, { url }] = await Promise.all([startDjangoCatalog(t, folder, 50), stage.add()]);
  await stage.client.putUpstream('catalog', api.url, {
    idempotency_header: null,
    timeout_ms: hangMs,
    retry: { for_s: 86_400, base_ms: 100 },
    outage: { probe_path: '/products/?sku=' },
    // The one worker answers a search only after each earlier create.
    lookups: [{ ...lookup, absent_after_s: 1 }],
  });
  const { admin } = new SluiceClient({ baseUrl: url, apiKey: adminKey });
  const { key } = await admin.apiKeys.create({ name: 'nightly', scopes: ['submit', 'read'] });

  async function sync(file, ...flags) {
    const lines = file.map(({ sku, name, stock }) => `${sku},"${name.replaceAll('"', '""')}",${stock}\r\n`);
    await writeFile(join(folder, 'products.csv'), `sku,name,stock\r\n${lines.join('')}`);
    const args = [...command.split(' '), '--url', url, '--json', ...flags];
    const { code, stdout, stderr } = await startProgram(t, args, { cwd: folder, env: { SLUICE_API_KEY: key } }).ended;
    return { code, stderr, ...JSON.parse(stdout) };
  }
  return { stage, api, sync };
}

/** Returns the SKUs of the two products that were stored, but whose responses the kills have lost. */
async function restartServerAndSluice(api, stage) {
  const first = await api.stalled();
  await api.stop();
  await eventually('a search meets the outage', async () => (await api.calls()).includes('GET 502'));
  await api.stall();
  await api.start();

  const second = await api.stalled();
  await stage.kill(stage.replicas[0]);
  await api.resume();
  // A short lease could also end on a slow machine.
  await stage.query('update sluice.workers set lease_expires_at = now()');
  await stage.add();
  return [first, second];
}

t.test('after each of three nights, with restarts in the second, the table of Django equals the file', async (t) => {
  const { stage, api, sync } = await setup(t);
  const foreign = { sku: 'entered by hand', name: 'Kettle', stock: 1 };
  const headers = { 'content-type': 'application/json' };
  await fetch(`${api.url}/products/`, { method: 'POST', headers, body: JSON.stringify(foreign) });
  const stored = async () => (await api.table()).map(({ id, ...cells }) => cells);
  const [twentieth, tenth] = [rows / 20, rows / 10];

  const firstFile = products(0, rows);
  const first = await sync(firstFile, '--new');
  t.strictSame([first.code, first.counts], [0, { ...noCounts, created: rows }], 'night 1 creates all', first);
  t.strictSame(await stored(), bySku([...firstFile, foreign]), 'the table has each row once');
  const firstIds = new Map((await api.table()).map(({ sku, id }) => [sku, id]));

  const [left, changed] = [products(0, twentieth), products(twentieth, tenth).map((row) => ({ ...row, stock: 0 }))];
  const [same, added] = [firstFile.slice(twentieth + tenth), products(rows, 2 * tenth)];
  const invalid = { ...product(9999), name: '' };
  await api.stall();
  const [second, [lost, alsoLost]] = await Promise.all([
    sync([...changed, ...same, ...added, invalid]),
    restartServerAndSluice(api, stage),
  ]);
  // If a kill loses the response to a delete, its repeat gets a 404, which only the next night confirms.
  const isRepeatedDelete = ({ key, trouble }) => trouble === 'missing' && left.some(({ sku }) => sku === key);
  const repeated = second.troubles.filter(isRepeatedDelete).length;
  t.strictSame(
    [second.code, second.counts],
    [
      1,
      {
        ...noCounts,
        created: added.length,
        updated: changed.length,
        deleted: left.length - repeated,
        unchanged: same.length,
        unconfirmed: 1 + repeated,
      },
    ],
    'night 2 outlasts both restarts',
    second,
  );
  t.match(
    second.troubles.filter((each) => !isRepeatedDelete(each)),
    strictly([{ key: invalid.sku, trouble: 'refused', status: 400, message: /may not be blank/ }]),
    "it reports Django's refusal of one row",
  );
  t.strictSame(await stored(), bySku([...changed, ...same, ...added, foreign]), 'the table has each other row once');

  // The products with lost responses get an update and a delete, at the ids that the lookup has found.
  const kept = added
    .filter(({ sku }) => sku !== alsoLost)
    .map((row) => (row.sku === lost ? { ...row, name: 'Teapot\nwith a lid' } : row));
  const thirdFile = [{ ...invalid, name: 'Lid' }, left[0], ...kept, ...same, ...changed];
  const third = await sync(thirdFile);
  t.strictSame([third.code, third.troubles], [0, []], 'night 3 confirms everything', third);
  t.strictSame(await stored(), bySku([...thirdFile, foreign]), 'the table equals the file, beside the foreign record');
  t.strictSame(
    (await api.table()).filter(({ sku, id }) => firstIds.has(sku) && firstIds.get(sku) !== id).map(({ sku }) => sku),
    [left[0].sku],
    'only the product that has left and returned has a new id',
  );

  const calls = await api.calls();
  const again = await sync(thirdFile);
  t.strictSame([again.code, again.counts], [0, { ...noCounts, unchanged: thirdFile.length }], 'a further run', again);
  t.equal((await api.calls()).length, calls.length, 'makes no call');
  t.comment([...new Set(calls)].map((kind) => `${kind}: ${calls.filter((each) => each === kind).length}`).join(', '));
});
