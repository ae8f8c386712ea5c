/** A night of `sluice sync --list` in which nothing has changed. A first run adopts all records. It needs Linux. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { BenchDatabase } from '../stage.ts';
import { readSizes } from './disk.ts';
import { type Cost, measure } from './measure-command.ts';
import type { Options, Scene } from './scene.ts';

interface Catalog {
  readonly url: string;
  records: number;
  readonly seen: { gets: number; writes: number; bytes: number };
}

const pageSize = 100;

/** `--rows` has the numbers of records. */
export async function syncList(scene: Scene, { rows = '10000,100000' }: Options): Promise<void> {
  const { client, replicas, target } = await scene.startFleet();
  const catalog = await startCatalog(scene);
  await client.putUpstream('catalog', catalog.url);
  const file = join(scene.stage.folder, 'products.csv');
  const costs = new Map<number, Cost>();
  for (const records of rows.split(',').map(Number)) {
    catalog.records = records;
    const lines = Array.from({ length: records }, (_, nth) => Object.values(productOf(nth)).join(','));
    await writeFile(file, `${Object.keys(productOf(0)).join(',')}\n${lines.join('\n')}\n`);
    const args = [
      ...[file, '--upstream', 'catalog', '--path', '/products', '--key-column', 'sku', '--url', replicas[0]!.url],
      ...['--state', join(scene.stage.folder, `${records}.sync`), '--delete', '--list', '/products?page={page}'],
    ];
    scene.note(`${records} records`);
    await measure(scene, 'sync --new', args);

    Object.assign(catalog.seen, { gets: 0, bytes: 0 });
    const bytesBefore = await readDiskBytes(target);
    const cost = await measure(scene, 'sync', args);
    const { gets, writes, bytes } = catalog.seen;
    const diskBytes = (await readDiskBytes(target)) - bytesBefore;
    const perPage = (amount: number): string => (amount / gets).toFixed(1);
    scene.note(
      `  a page of ${perPage(bytes / 1000)} kB: ${perPage(cost.wallMs)} ms, ${perPage(diskBytes / 1000)} kB of disk`,
    );
    const isOneReading = gets === Math.ceil(records / pageSize) + 1 && writes === 0;
    scene.check(isOneReading, 'each page is read once, and nothing is written', `${gets} GETs, ${writes} writes`);
    scene.check(cost.peakMb <= 500, 'the sync needs at most 500 MB', `${cost.peakMb.toFixed(0)} MB`);
    costs.set(records, cost);
    const tenth = costs.get(records / 10);
    if (tenth === undefined) continue;
    const times = cost.wallMs / tenth.wallMs;
    scene.check(times <= 12, 'it takes at most 12 times as long as a tenth of the records', times.toFixed(2));
  }
}

function productOf(nth: number): object {
  const price = 10.95 + (nth % 90);
  return { sku: `SKU-${nth}`, name: `Steel kettle ${nth}`, category: `kitchen-${nth % 40}`, price, stock: nth % 500 };
}

async function startCatalog(scene: Scene): Promise<Catalog> {
  const server = createServer(({ method, url }, response) => {
    const first = (Number(new URL(url!, catalog.url).searchParams.get('page')) - 1) * pageSize;
    const length = Math.max(0, Math.min(pageSize, catalog.records - first));
    const body = JSON.stringify(Array.from({ length }, (_, at) => ({ id: first + at + 1, ...productOf(first + at) })));
    catalog.seen[method === 'GET' ? 'gets' : 'writes'] += 1;
    catalog.seen.bytes += body.length;
    response.writeHead(200, { 'content-type': 'application/json' }).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scene.teardown(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const catalog: Catalog = { url, records: 0, seen: { gets: 0, writes: 0, bytes: 0 } };
  return catalog;
}

async function readDiskBytes(target: BenchDatabase): Promise<number> {
  return [...(await readSizes(target)).values()].reduce((sum, bytes) => sum + bytes, 0);
}
