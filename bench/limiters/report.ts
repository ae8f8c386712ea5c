/** The runs at one server as a row for a terminal, with the criteria that Sluice has missed. Each figure is the median of the runs. */
import { spread } from '../figures.ts';
import type { ScriptCounts } from './bottleneck.ts';
import type { Server } from './servers.ts';
import type { SluiceCounts } from './sluice.ts';

export interface Result {
  readonly server: Server;
  readonly seconds: number;
  readonly sluice: SluiceCounts;
  readonly script: ScriptCounts;
}

type Side = 'sluice' | 'script';

const losses = { cooldowns: 'cooldowns', margin: 'margin', lateStarts: 'late starts' } as const;

export const heading = inColumns([
  'server',
  'Sluice uses',
  'refused',
  ...Object.values(losses),
  'script uses',
  'refused',
  'criteria',
]);

export function row(runs: readonly Result[]): string {
  const cellsOf = (side: Side) => [`${(100 * share(runs, side)).toFixed(1)} %`, String(refused(runs, side))];
  const lost = Object.keys(losses).map((part) =>
    isEven(runs)
      ? `${(100 * median(runs, ({ sluice }) => sluice.lost![part as keyof typeof losses])).toFixed(1)} %`
      : '',
  );
  const missed = missedCriteria(runs);
  const verdict = missed.length === 0 ? 'pass' : `MISS: ${missed.join('; ')}`;
  const warning = runs.some(({ script }) => script.isStarved) ? ' (the script was starved)' : '';
  return inColumns([runs[0]!.server.name, ...cellsOf('sluice'), ...lost, ...cellsOf('script'), verdict + warning]);
}

export function missedCriteria(runs: readonly Result[]): string[] {
  const criteria = { 'no job fails': median(runs, ({ sluice }) => sluice.failedJobs) === 0, ...criteriaOfPace(runs) };
  return Object.entries(criteria).flatMap(([criterion, isMet]) => (isMet ? [] : [criterion]));
}

function criteriaOfPace(runs: readonly Result[]): Record<string, boolean> {
  // The default pace begins only after refusals.
  if (!isEven(runs)) return {};
  const { quota, hasNoBurst } = runs[0]!.server;
  if (quota.per >= 60) {
    return {
      'at least 95 % of the quota': share(runs, 'sluice') >= 0.95,
      'at most 2 refused': refused(runs, 'sluice') <= 2,
    };
  }
  const [minRatio, maxRefused] = hasNoBurst ? [0.95, 0.02] : [1, 0.01];
  const ratio = median(runs, ({ sluice, script }) => sluice.accepted / script.accepted);
  const refusedPart = median(runs, ({ sluice }) => sluice.refused / (sluice.accepted + sluice.refused));
  return {
    [`at least ${100 * minRatio} % of the script's calls`]: ratio >= minRatio,
    [`at most ${100 * maxRefused} % refused`]: refusedPart <= maxRefused,
  };
}

function isEven(runs: readonly Result[]): boolean {
  return runs[0]!.sluice.lost !== null;
}

function share(runs: readonly Result[], side: Side): number {
  return median(runs, (run) => (run[side].accepted * run.server.quota.per) / (run.seconds * run.server.quota.limit));
}

function refused(runs: readonly Result[], side: Side): number {
  return median(runs, (run) => run[side].refused);
}

function median(runs: readonly Result[], figure: (run: Result) => number): number {
  return spread(runs.map(figure)).median;
}

function inColumns(cells: readonly string[]): string {
  return cells
    .map((cell) => cell.padEnd(13))
    .join('')
    .trimEnd();
}
