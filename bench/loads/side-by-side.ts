/** Measures this checkout and the build of `--beside` in turns, and prints a Markdown table. */
import { resolve } from 'node:path';
import { inWords, pairRatios, spread, spreadInWords } from '../figures.ts';
import type { Options, Scene } from './scene.ts';

/** Figures by their label. */
export type Sample = Readonly<Record<string, number>>;

export interface Row {
  readonly name: string;
  /** Starts and stops its own replicas. @param dist the folder of the build */
  measure(dist: string): Promise<Sample>;
}

export async function sideBySide(
  scene: Scene,
  { rows, runs = 1, beside }: Options,
  all: readonly Row[],
): Promise<void> {
  const builds = beside === undefined ? [scene.stage.dist] : [scene.stage.dist, resolve(beside)];
  printHeader(['row', 'median (range) of', 'this build', ...(beside === undefined ? [] : ['other build', 'ratio'])]);
  for (const row of rows?.split(',').map((name) => findRow(all, name)) ?? all) {
    const turns = builds.map((dist) => ({ dist, samples: [] as Sample[] }));
    for (let round = 0; round < runs; round += 1) {
      for (const { dist, samples } of round % 2 === 0 ? turns : turns.toReversed())
        samples.push(await row.measure(dist));
    }
    for (const label of Object.keys(turns[0]!.samples[0]!)) {
      const series = turns.map(({ samples }) => samples.map((sample) => sample[label]!));
      printCells([row.name, label, ...series.map(describe), ...ratios(series[0]!, series[1])]);
    }
  }
}

export function findRow<T extends Pick<Row, 'name'>>(all: readonly T[], name: string): T {
  const found = all.find((row) => row.name === name);
  if (found === undefined) throw new Error(`There is no row ${name}. Rows: ${all.map((row) => row.name).join()}`);
  return found;
}

export function describe(values: readonly number[]): string {
  return values.length > 1 ? spreadInWords(spread(values)) : inWords(values[0]!);
}

function ratios(own: readonly number[], other: readonly number[] | undefined): string[] {
  if (other === undefined) return [];
  return [other.includes(0) ? '-' : describe(pairRatios(own, other).runs)];
}

export function printHeader(header: readonly string[]): void {
  printCells(header);
  printCells(header.map(() => '---'));
}

export function printCells(cells: readonly string[]): void {
  console.log(`| ${cells.join(' | ')} |`);
}
