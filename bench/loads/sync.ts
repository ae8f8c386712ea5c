/**
 * A night of `sluice sync` in which 100 rows of a large file have changed, beside `submit --dry-run` of the same file.
 * The state is written directly, as if the API had confirmed each row of the night before. It needs Linux.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Command } from 'commander';
import { SluiceClient } from '../../src/clients/library/index.ts';
import { type SyncOptions, syncOptions } from '../../src/clients/sync/options.ts';
import { Requests } from '../../src/clients/sync/requests.ts';
import { openSource, readRows } from '../../src/clients/sync/source.ts';
import { newState, writeState } from '../../src/clients/sync/state-file.ts';
import { readTarget } from '../../src/clients/sync/target.ts';
import { readTemplates } from '../../src/clients/sync/templates.ts';
import { type Cost, measure } from './measure-command.ts';
import { adminKey, type Options, type Scene } from './scene.ts';

const changedRows = 100;
/** The goals are stated for this size. Other sizes are only planned. */
const usualRecords = 100_000;
/** `--rows` has the numbers of records. */
export async function sync(scene: Scene, { rows = '100000,1000000' }: Options): Promise<void> {
  const { client, replicas } = await scene.startFleet();
  const api = await scene.startUpstream(client, 'api');
  const baseUrl = replicas[0]!.url;
  const file = join(scene.stage.folder, 'products.csv');
  const shared = [file, '--upstream', 'api', '--path', '/products', '--key-column', 'sku', '--url', baseUrl];
  let usualPlan: Cost | undefined;
  for (const records of rows.split(',').map(Number)) {
    const args = [...shared, '--state', join(scene.stage.folder, `${records}.sync`), '--delete'];
    await writeFile(file, linesOf(records, 0));
    await writeConfirmedState(args, new SluiceClient({ baseUrl, apiKey: adminKey }));
    await writeFile(file, linesOf(records, changedRows));

    scene.note(`${records} records`);
    const plan = await measure(scene, 'sync --dry-run', args);
    if (records === 10 * usualRecords && usualPlan) checkTime(scene, plan, usualPlan, 12, 'a tenth of the records');
    if (records !== usualRecords) continue;
    usualPlan = plan;
    checkTime(scene, plan, await measure(scene, 'submit --dry-run', shared), 2, 'submit --dry-run');
    const run = await measure(scene, 'sync', args);
    const calls = await api.count();
    scene.check(calls === changedRows, `${changedRows} changed rows cause as many calls`, String(calls));
    const peakMb = Math.max(plan.peakMb, run.peakMb);
    scene.check(peakMb <= 300, 'the sync needs at most 300 MB', `${peakMb.toFixed(0)} MB`);
  }
}

function checkTime(scene: Scene, plan: Cost, other: Cost, most: number, name: string): void {
  const times = plan.processorMs / other.processorMs;
  scene.check(times <= most, `the plan takes at most ${most} times the processor time of ${name}`, times.toFixed(2));
}

function* linesOf(records: number, changed: number): Generator<string> {
  let text = 'sku,name,category,price,stock\n';
  const gap = Math.floor(records / changedRows);
  for (let nth = 0; nth < records; nth += 1) {
    const stock = nth % gap === 0 && nth / gap < changed ? 0 : 1 + (nth % 500);
    text += `SKU-${nth},"Kettle ${nth}, steel",kitchen-${nth % 40},${10 + (nth % 90)}.95,${stock}\n`;
    if (nth % 1000 !== 0) continue;
    yield text;
    text = '';
  }
  yield text;
}

async function writeConfirmedState(args: readonly string[], client: SluiceClient): Promise<void> {
  const command = syncOptions(new Command()).parse(args, { from: 'user' });
  const options = command.opts<SyncOptions>();
  const { signal } = new AbortController();
  const state = newState(await readTarget(client, options, signal));
  const templates = await readTemplates(options);
  const calls = await openSource(command.args[0]!, options, templates, console.error, signal);
  const { rows } = await readRows(calls, () => false, new Requests(options, templates), signal);
  for (const [key, { number, hash }] of rows) state.records.set(key, { is: 'confirmed', id: String(number), hash });
  await writeState(options.state, state, { isNew: true });
}
