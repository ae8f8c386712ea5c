/**
 * Measures this checkout and the build of `--beside` in turns, and prints a Markdown table. Each build has its own database,
 * replicas and simulated API. They stay up, and warm, while the other build has its turn.
 */
import { randomUUID } from 'node:crypto';
import type { Replica } from '../../src/cli/demo/replica.ts';
import { groupBy } from '../../src/system/group-by.ts';
import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { TestClient } from '../../test/support/client.ts';
import { startTcpProxy } from '../../test/support/tcp-proxy.ts';
import { inWords, mean, pairRatios, spread, spreadInWords } from '../figures.ts';
import type { BenchDatabase } from '../stage.ts';
import type { Options, Scene } from './scene.ts';

export interface Side {
  readonly dist: string;
  readonly target: BenchDatabase;
  /** Declared as `api`. */
  readonly upstream: UpstreamProcess;
  readonly replicas: readonly Replica[];
  readonly client: TestClient;
}

/** Figures by their label. */
export type Sample = Readonly<Record<string, number>>;

export interface Row {
  readonly name: string;
  /** Default of `--runs`. */
  readonly runs: number;
  /** Added between the replicas and PostgreSQL. */
  readonly roundTripMs?: number | undefined;
  /** Gets new databases and replicas, so that the jobs of earlier rows do not change its figures. */
  readonly isAlone?: boolean | undefined;
  /** Begins with a round that does not count. */
  readonly warmsUp?: boolean;
  /** Both builds run at the same time, so that the machine is equally fast for both. Only for a load that leaves the cores idle. */
  readonly isSimultaneous?: boolean;
  /** Must leave the replicas idle. @param id a new name for upstreams, limits and keys */
  measure(side: Side, id: string): Promise<Sample>;
}

type Setup = Options & { readonly env?: Readonly<Record<string, string>> };

export async function sideBySide(scene: Scene, setup: Setup, all: readonly Row[]): Promise<void> {
  const rows = setup.rows?.split(',').map((name) => findRow(all, name)) ?? all;
  const builds = setup.beside === undefined ? [scene.stage.dist] : [scene.stage.dist, setup.beside];
  const comparison = setup.beside === undefined ? [] : ['other build', 'ratio of means', 'median ratio of rounds'];
  const header = ['row', 'rounds', 'median (range) of', 'this build', ...comparison];
  printHeader(header);
  for (const alike of groupBy(rows, (row) => (row.isAlone ? row.name : row.roundTripMs)).values()) {
    const sides: Side[] = [];
    for (const dist of builds) sides.push(await startSide(scene, setup, dist, alike[0]!));
    for (const row of alike) await measureRow(row, sides, setup.runs);
    await Promise.all(sides.flatMap(({ replicas }) => replicas.map((replica) => replica.stop())));
  }
}

export function findRow<T extends Pick<Row, 'name'>>(all: readonly T[], name: string): T {
  const found = all.find((row) => row.name === name);
  if (found === undefined) throw new Error(`There is no row ${name}. Rows: ${all.map((row) => row.name).join()}`);
  return found;
}

async function startSide(scene: Scene, setup: Setup, dist: string, { roundTripMs }: Row): Promise<Side> {
  const { stage } = scene;
  const target = await stage.createEmptyDatabase(newName());
  const env = { ...setup.env };
  if (setup.slots !== undefined) env.SLUICE_CONCURRENCY = String(setup.slots);
  if (roundTripMs !== undefined) {
    env.DATABASE_URL = (
      await startTcpProxy(scene, target.connectionString, { delayMs: () => roundTripMs / 2 })
    ).connectionString;
  }
  const replicas = await Promise.all(
    Array.from({ length: setup.replicas ?? 3 }, () => stage.startService(target, { dist, env, warns: true })),
  );
  const client = new TestClient(replicas[0]!.url, env.SLUICE_ADMIN_KEY);
  return { dist, target, replicas, client, upstream: await scene.startUpstream(client, 'api') };
}

async function measureRow(row: Row, sides: readonly Side[], runs = row.runs): Promise<void> {
  if (row.warmsUp) for (const side of sides) await row.measure(side, newName());
  const turns = sides.map((side) => ({ side, samples: [] as Sample[] }));
  for (let round = 0; round < runs; round += 1) {
    const id = newName();
    const take = async ({ side, samples }: (typeof turns)[number]) => samples.push(await row.measure(side, id));
    if (row.isSimultaneous) await Promise.all(turns.map(take));
    else for (const turn of round % 2 === 0 ? turns : turns.toReversed()) await take(turn);
  }
  for (const label of Object.keys(turns[0]!.samples[0]!)) {
    const series = turns.map(({ samples }) => samples.map((sample) => sample[label]!));
    printCells([row.name, String(runs), label, ...series.map(describe), ...ratios(series[0]!, series[1])]);
  }
}

export function describe(values: readonly number[]): string {
  return values.length > 1 ? spreadInWords(spread(values)) : inWords(values[0]!);
}

function ratios(own: readonly number[], other: readonly number[] | undefined): string[] {
  if (other === undefined) return [];
  return [
    mean(other) === 0 ? '-' : inWords(mean(own) / mean(other)),
    other.length === 1 || other.includes(0) ? '-' : spreadInWords(pairRatios(own, other)),
  ];
}

export function printHeader(header: readonly string[]): void {
  printCells(header);
  printCells(header.map(() => '---'));
}

export function printCells(cells: readonly string[]): void {
  console.log(`| ${cells.join(' | ')} |`);
}

export function newName(): string {
  return `n${randomUUID().slice(0, 8)}`;
}
