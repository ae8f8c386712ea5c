/** The commands, each from the start of its process to its end. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readSizes } from '../disk.ts';
import { measureCommand } from '../measure-command.ts';
import { product } from './bodies.ts';
import { declare, expectCount } from './jobs.ts';
import type { Build, Row, Work } from './row.ts';

const changedRows = 100;
const pageSize = 100;
/** The first night adopts all records from the list. Long pages make that quick. */
const firstPageSize = 5_000;

export const commandRows: Row[] = [
  { name: 'run', items: 'rows', size: 100, prepare: prepareRun },
  { name: 'sync', items: `records, of which ${changedRows} change`, size: 2_000, prepare: prepareSync },
  { name: 'sync-dry-run', items: 'records', size: 2_000, prepare: prepareDryRun },
  { name: 'sync-list', items: `unchanged records in pages of ${pageSize}`, size: 200, prepare: prepareList },
  { name: 'version', items: 'start', prepare: async () => (meter) => meter.measureCommand(['--version']) },
  { name: 'help', items: 'start', prepare: async () => (meter) => meter.measureCommand(['--help']) },
];

/** Without a service. Each run installs Sluice in an empty database, whose statements the meter does not count. */
async function prepareRun({ scene, api }: Build, size: number, id: string): Promise<Work> {
  const file = join(scene.stage.folder, `${id}.csv`);
  await writeTable(file, size);
  return async (meter) => {
    const target = await scene.stage.createEmptyDatabase(id);
    const out = join(scene.stage.folder, `${crypto.randomUUID()}.csv`);
    const args = ['--to', `POST ${api.url}/products`, '--key-column', 'sku', '--add', 'id=/id', '--out', out];
    api.calls = 0;
    await meter.measureCommand(['run', file, ...args, '--database', target.connectionString]);
    expectCount('calls', api.calls, size);
    await scene.stage.dropDatabase(target);
  };
}

async function prepareSync(build: Build, size: number, id: string): Promise<Work> {
  const { file, args } = await syncFirstNight(build, size, id);
  let night = 0;
  return async (meter) => {
    night += 1;
    await writeTable(file, size, (nth) => (nth < changedRows ? { stock: 1000 + night } : {}));
    build.api.calls = 0;
    await meter.measureCommand(args);
    expectCount('calls', build.api.calls, Math.min(size, changedRows));
  };
}

async function prepareDryRun(build: Build, size: number, id: string): Promise<Work> {
  const { args } = await syncFirstNight(build, size, id);
  return (meter) => meter.measureCommand([...args, '--dry-run']);
}

async function prepareList(build: Build, size: number, id: string): Promise<Work> {
  const { args } = await syncFirstNight(build, size, id);
  const readDiskKb = async () => [...(await readSizes(build.target)).values()].reduce((a, b) => a + b) / 1000;
  return async (meter) => {
    const beforeKb = await readDiskKb();
    build.api.calls = 0;
    await meter.measureCommand([...args, ...listOption(size, pageSize)]);
    const pages = Math.ceil(size / pageSize) + 1;
    expectCount('calls', build.api.calls, pages);
    meter.notes['kB of disk for a page'] = ((await readDiskKb()) - beforeKb) / pages;
  };
}

async function syncFirstNight(build: Build, size: number, id: string): Promise<{ file: string; args: string[] }> {
  const { scene, dist, client, api } = build;
  await declare(build, id);
  api.respond = ({ query }) => (query.has('page') ? JSON.stringify(listPage(query)) : '{}');
  const file = join(scene.stage.folder, `${id}.csv`);
  await writeTable(file, size);
  const target = ['--url', client.baseUrl, '--upstream', id, '--path', '/products'];
  const args = ['sync', file, ...target, '--key-column', 'sku', '--state', `${file}.sync`, '--delete'];
  await measureCommand(scene, dist, [...args, '--new', ...listOption(size, firstPageSize)]);
  return { file, args };
}

function listOption(records: number, length: number): string[] {
  return ['--list', `/products?records=${records}&length=${length}&page={page}`];
}

/** Pages count from 1. */
function listPage(query: URLSearchParams): object[] {
  const first = Math.max(0, Number(query.get('page')) - 1) * Number(query.get('length'));
  const length = Math.min(Number(query.get('length')), Number(query.get('records')) - first);
  return Array.from({ length }, (_, at) => ({ id: first + at + 1, ...product(first + at) }));
}

async function writeTable(file: string, rows: number, change = (_nth: number): object => ({})): Promise<void> {
  const lines = Array.from({ length: rows }, (_, nth) => Object.values({ ...product(nth), ...change(nth) }).join());
  await writeFile(file, `${Object.keys(product(0)).join()}\n${lines.join('\n')}\n`);
}
