/**
 * Sluice beside Bottleneck at distant APIs with TLS, small quotas and no burst. The log of nginx is the judge. Needs a build,
 * the tools, and nginx in the PATH: `node --import tsx bench/distant-apis/main.ts --help`. Exits with 1 if a case fails.
 */
import { resolve } from 'node:path';
import { Command } from 'commander';
import { wholeNumber } from '../plan.ts';
import { onStage } from '../stage.ts';
import { type Case, cases, inWords } from './cases.ts';
import { type Calls, type Outcome, prepare } from './measure.ts';
import { runInRounds } from './rounds.ts';

/** Keeps the first calls of the cases apart, for which new processes need a whole core. */
const staggerMs = 4_430;

const program = new Command('bench/distant-apis/main.ts')
  .option('--dist <folder>', "the `dist` folder of the build to measure (default: this checkout's)")
  .option('--seconds <n>', 'length of a case', wholeNumber(1), 60)
  .option('--cases <numbers>', 'separated by commas (default: all)', (text) => text.split(',').map(wholeNumber(1)))
  .option('--together <n>', 'cases that run side by side', wholeNumber(1), 3)
  .addHelpText('after', `\nCases:\n${cases.map(inWords).join('\n')}`);
const {
  dist,
  seconds,
  together,
  cases: numbers,
} = program.parse().opts<{ dist?: string; seconds: number; together: number; cases?: number[] }>();
const chosen = numbers
  ? [...new Set(numbers)].map((n) => cases[n - 1] ?? program.error(`there is no case ${n}`))
  : cases;

let passed = 0;
await onStage(Math.ceil(chosen.length * (seconds / 60 + 2)), async (stage) => {
  if (dist !== undefined) stage.dist = resolve(dist);
  console.log('Each pair of figures is Sluice/Bottleneck.');
  await runInRounds(stage, chosen, { together, staggerMs }, async (scope, each) => {
    const measure = await prepare(stage, scope, each, seconds);
    return async () => report(each, await measure());
  });
});
console.log(`${passed} of ${chosen.length} cases pass`);
process.exitCode = passed === chosen.length ? 0 : 1;

function report(each: Case, { sluice, bottleneck, neighbour, missedPermits }: Outcome): void {
  const checks = {
    accepted: sluice.accepted >= 0.95 * bottleneck.accepted - 1 && bottleneck.accepted > 0,
    refused: sluice.refused <= bottleneck.refused + 2,
    firstMs: sluice.firstMs <= bottleneck.firstMs + 1000,
  };
  if (Object.values(checks).every(Boolean)) passed += 1;
  const pair = (key: keyof Calls) => `${key} ${sluice[key]}/${bottleneck[key]}`;
  const judged = Object.entries(checks).map(([key, ok]) => `${pair(key as keyof Calls)} ${ok ? 'ok' : 'FAILS'}`);
  const beside = neighbour ? [`neighbour's calls ${neighbour.accepted}`] : [];
  console.log(
    [inWords(each), ...judged, `missed permits ${missedPermits}`, pair('connections'), ...beside].join(' | '),
  );
}
