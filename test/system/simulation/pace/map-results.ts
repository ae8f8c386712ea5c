/**
 * Measures the situations of the pace's map, and compares them with the results in `map-results.tsv`.
 * The model repeats itself exactly for a seed. But a harmless change can shift the random refusals, so a situation stores several seeds.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { seedsUpTo } from '../../../support/size.ts';
import { nameSituation, runSituation, type Situation } from './pace-map.ts';

export const storedSeeds = 3;

const path = new URL('map-results.tsv', import.meta.url);

/** A figure has moved if its mean is further than its tolerance from the range of the stored seeds. */
const figures = [
  { field: 'used', title: 'used %', tolerance: 1 },
  { field: 'refused', title: 'refused %', tolerance: 0.5 },
  { field: 'failed', title: 'failed jobs', tolerance: 0 },
] as const;

/** The value of each figure, for each seed. */
export type SituationResult = Record<(typeof figures)[number]['field'], readonly number[]>;

export function measureSituation(situation: Situation, seeds: number): SituationResult {
  const runs = seedsUpTo(seeds).map((seed) => runSituation(situation, seed));
  const toPercent = (share: number) => Math.round(1000 * share) / 10;
  return {
    used: runs.map(({ used }) => toPercent(used)),
    refused: runs.map(({ refused }) => toPercent(refused)),
    failed: runs.map(({ failed }) => failed),
  };
}

export function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value) / values.length;
}

/** A line that names the situation and its moved figures. null: the situation is within its tolerances. */
export function describeMove(
  situation: Situation,
  stored: SituationResult | undefined,
  measured: SituationResult,
): string | null {
  if (stored === undefined) return `${nameSituation(situation)}: no result is stored`;
  const moves: string[] = [];
  for (const { field, title, tolerance } of figures) {
    const [least, most] = [Math.min(...stored[field]), Math.max(...stored[field])];
    const mean = meanOf(measured[field]);
    if (mean >= least - tolerance && mean <= most + tolerance) continue;
    moves.push(`${title} is ${mean.toFixed(1)}, stored ${least} to ${most}`);
  }
  return moves.length === 0 ? null : `${nameSituation(situation)}: ${moves.join('; ')}`;
}

/** By the name of the situation. */
export function readResults(): Map<string, SituationResult> {
  const [, ...lines] = readFileSync(path, 'utf8').trimEnd().split('\n');
  const results = new Map<string, SituationResult>();
  for (const line of lines) {
    const [name, ...columns] = line.split('\t');
    const values = figures.map(({ field }, nth) => [field, columns[nth]!.split(' ').map(Number)]);
    results.set(name!, Object.fromEntries(values));
  }
  return results;
}

export function writeResults(results: ReadonlyMap<string, SituationResult>): void {
  const rows = [['situation', ...figures.map(({ title }) => title)]];
  for (const [name, result] of results) rows.push([name, ...figures.map(({ field }) => result[field].join(' '))]);
  writeFileSync(path, rows.map((row) => `${row.join('\t')}\n`).join(''));
}
