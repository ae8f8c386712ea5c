/**
 * The calls a second of one FIFO lane: this build, the previous release and other job queues take turns.
 * The row `backlog` compares a short lane with a long one instead, on the embedded and on Debian's PostgreSQL.
 * The API's log gives the time from the first call to the last, and shows that no call overtook or overlapped another.
 */
import { join, resolve } from 'node:path';
import { SluiceClient } from '../../src/clients/library/index.ts';
import type { ArrivedRequest } from '../../src/testing/practice-api/request-log.ts';
import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { useInstalledPostgres } from '../../test/support/installed-postgres.ts';
import { batches } from '../calls-to-make.ts';
import type { Contender, OpenContender } from '../contender.ts';
import { pairRatios, spread, spreadInWords } from '../figures.ts';
import { fifoPeers, missingPackages } from '../peers.ts';
import { inOrderOf } from '../plan.ts';
import { declareUpstream, postAll, setPaused } from '../service-client.ts';
import { fifoContender } from '../sluice-contender.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';
import { describe, findRow, printCells, printHeader } from './side-by-side.ts';

interface Row {
  readonly name: string;
  /** Jobs of one turn. */
  readonly jobs: number;
  readonly delayMs?: number;
  /** Only Sluice has it. */
  readonly limit?: object;
  /** The least ratios to the other build, and to the fastest peer. */
  readonly goals: { readonly previous: number; readonly peer?: number };
}

interface Series {
  readonly contender: Contender;
  readonly opened: OpenContender;
  readonly api: UpstreamProcess;
  readonly perSecond: number[];
}

const allRows: Row[] = [
  { name: 'at-once', jobs: 400, goals: { previous: 0.9, peer: 1.1 } },
  // Calls of 20 ms cannot fill this window, so the row shows what it costs to keep the count.
  { name: '20-ms', jobs: 40, delayMs: 20, limit: { limit: 3_000, per: 60 }, goals: { previous: 0.9 } },
];
/** Node compiles its hot code, and PostgreSQL plans its statements, in turns that do not count. */
const warmUps = 2;

export async function fifo(scene: Scene, options: Options): Promise<void> {
  const names = options.rows?.split(',') ?? [...allRows.map(({ name }) => name), 'backlog'];
  const rows = names.filter((name) => name !== 'backlog').map((name) => findRow(allRows, name));
  if (rows.length > 0) await compareBuilds(scene, rows, options);
  if (names.includes('backlog')) await compareBacklogs(scene, options);
}

async function compareBuilds(scene: Scene, rows: readonly Row[], options: Options): Promise<void> {
  const missing = missingPackages();
  if (missing) throw new Error(`The other job queues are not installed: ${missing}`);
  const other = resolve(options.beside ?? join(options.previous(), 'dist'));
  console.log(`The other build is ${other}.`);
  for (const row of rows) {
    const builds = [
      fifoContender('this build', scene.stage.dist, row.limit),
      fifoContender('the other build', other, row.limit),
    ];
    const all = await measureRow(scene, row, [...builds, ...fifoPeers()], options);
    printTable(row, all);
    checkGoals(scene, row, all);
  }
}

async function compareBacklogs(scene: Scene, { runs = 3 }: Options): Promise<void> {
  const { connectionString } = await useInstalledPostgres(scene, { settings: { fsync: 'on', full_page_writes: 'on' } });
  const servers = { 'the embedded PostgreSQL': undefined, "Debian's PostgreSQL": connectionString };
  for (const [name, server] of Object.entries(servers)) {
    const short: number[] = [];
    const long: number[] = [];
    for (let round = 0; round < runs; round += 1) {
      short.push(await startBacklog(scene, server, 2_000));
      long.push(await startBacklog(scene, server, 100_000));
    }
    scene.note(`${name}: ${describe(short)} calls a second with 2,000 jobs, ${describe(long)} with 100,000`);
    const ratio = pairRatios(long, short);
    scene.check(ratio.median >= 0.8, `backlog on ${name}, at least 0.8 of the short lane`, spreadInWords(ratio));
  }
}

/** Stores so many jobs in a new database, and makes the first calls. Gives the calls a second after a warm-up. */
async function startBacklog({ stage }: Scene, server: string | undefined, jobs: number): Promise<number> {
  const [warmUpCalls, allCalls] = [800, 1_800];
  const target = await stage.createEmptyDatabase('backlog', server);
  const [api, service] = await Promise.all([stage.startUpstream(), stage.startService(target)]);
  await declareUpstream(service.url, 'api', api.url, { paused: true });
  await new SluiceClient({ baseUrl: service.url }).call('PUT', '/admin/queues/default', { body: { ordering: 'fifo' } });
  await postAll(service.url, batches('api', 'job', jobs));
  await setPaused(service.url, 'api', false);
  await waitForCalls(api, allCalls, 300_000);
  await service.stop();
  const calls = (await api.log()).requests.slice(0, allCalls);
  await Promise.all([api.close(), stage.dropDatabase(target, server)]);
  const fault = findFault(calls, allCalls);
  if (fault) throw new Error(`backlog of ${jobs} jobs: ${fault}`);
  return callsPerSecond(calls.slice(warmUpCalls));
}

async function measureRow({ stage }: Scene, row: Row, contenders: Contender[], options: Options): Promise<Series[]> {
  const { runs = 5, size: jobs = row.jobs } = options;
  const start = async (contender: Contender): Promise<Series> => {
    const api = await stage.startUpstream();
    if (row.delayMs) await api.script({ answer: { delayMs: row.delayMs } });
    const series = { contender, api, opened: await contender.open(stage, api, 'tiny'), perSecond: [] };
    for (let turn = 0; turn < warmUps; turn += 1) await takeTurn(series, jobs);
    return series;
  };
  const all = await Promise.all(contenders.map(start));
  for (let round = 0; round < runs; round += 1) {
    for (const series of inOrderOf(round, all)) series.perSecond.push(await takeTurn(series, jobs));
  }
  await Promise.all(all.map(({ opened }) => opened.stop()));
  for (const { opened, api } of all) await Promise.all([opened.store.release(), api.close()]);
  return all;
}

/** Gives the calls a second. */
async function takeTurn({ contender, opened, api }: Series, jobs: number): Promise<number> {
  const before = await api.count();
  const store = await opened.prepare(`after${before}`, jobs);
  await store();
  await opened.drain(jobs);
  const calls = (await api.log()).requests.slice(before);
  const fault = findFault(calls, jobs);
  if (fault) throw new Error(`${contender.name}: ${fault}`);
  return callsPerSecond(calls);
}

function callsPerSecond(calls: readonly ArrivedRequest[]): number {
  return (1000 * (calls.length - 1)) / (calls.at(-1)!.arrivedMs - calls[0]!.arrivedMs);
}

/** Each key ends with the index of its job. */
function findFault(calls: readonly ArrivedRequest[], jobs: number): string | undefined {
  if (calls.length !== jobs) return `${calls.length} calls for ${jobs} jobs`;
  let freeSinceMs = 0;
  for (const [index, { key, arrivedMs, answeredMs }] of calls.entries()) {
    if (!key?.endsWith(`-${index}`)) return `call ${index} had the key ${key}`;
    if (arrivedMs < freeSinceMs) return `call ${index} arrived before the response to the call before it`;
    freeSinceMs = answeredMs ?? Number.POSITIVE_INFINITY;
  }
  return undefined;
}

function printTable(row: Row, all: readonly Series[]): void {
  console.log();
  printHeader([row.name, 'calls a second: median (range)', 'this build divided by it']);
  for (const { contender, perSecond } of all) {
    const ratios = pairRatios(all[0]!.perSecond, perSecond).runs;
    printCells([contender.name, describe(perSecond), perSecond === all[0]!.perSecond ? '' : describe(ratios)]);
  }
  console.log();
}

function checkGoals(scene: Scene, { name, goals }: Row, all: readonly Series[]): void {
  const [own, previous, ...peers] = all;
  const check = (least: number, other: Series) => {
    const ratio = pairRatios(own!.perSecond, other.perSecond);
    scene.check(ratio.median >= least, `${name}, at least ${least} of ${other.contender.name}`, spreadInWords(ratio));
  };
  check(goals.previous, previous!);
  const [fastest] = peers.toSorted((a, b) => spread(b.perSecond).median - spread(a.perSecond).median);
  if (goals.peer) check(goals.peer, fastest!);
}
