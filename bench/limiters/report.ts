/** The results as rows for a terminal, as a Markdown table, and as a plot of the rate over time. */
import { percentile } from '../figures.ts';
import { svgPlot } from '../plot.ts';
import type { Check, Rival, Run } from './cases.ts';
import { sum } from './trace.ts';

export interface Result extends Run {
  readonly server: string;
  readonly case: string;
  readonly batch: number;
  readonly replicas: number;
  /** For each second; null: the case has neither a quota nor a limit. */
  readonly quota: readonly number[] | null;
  readonly rival: Rival | null;
  readonly checks: readonly Check[];
}

/** The runs of one case, with the middle one of each figure. */
export interface Median {
  readonly runs: readonly Result[];
  readonly checks: readonly Check[];
}

const headings = ['server', 'case', 'replicas', 'refused', 'share', 'accepted calls, compared', 'criteria'];
const widths = [12, 16, 8, 11, 8, 46];

export const heading = inColumns(headings);

export function row(result: Result): string {
  return inColumns(cellsOf(result));
}

export function traceRows({ trace, rival }: Result): string {
  const line = (name: string, counts: readonly number[]) =>
    `  ${name.padEnd(9)}${counts.map((count) => String(count).padStart(3)).join(' ')}`;
  const ofRival = rival === null ? [] : [line('compared', rival.trace.accepted)];
  return [line('accepted', trace.accepted), line('refused', trace.refused), ...ofRival].join('\n');
}

export function medians(results: readonly Result[]): Median[] {
  const keyOf = (result: Result) => namesOf(result).join();
  return [...new Set(results.map(keyOf))].map((key) => {
    const runs = results.filter((result) => keyOf(result) === key);
    const nth = (i: number) => runs.map(({ checks }) => checks[i]!);
    return { runs, checks: runs[0]!.checks.map((_, i) => middle(nth(i), ({ value }) => value)) };
  });
}

export function medianRow({ runs, checks }: Median): string {
  return inColumns([
    ...namesOf(runs[0]!),
    refusedCell(middle(runs, ({ trace }) => sum(trace.refused))),
    shareCell(middle(runs, ({ trace }) => sum(trace.accepted))),
    rivalCell(middle(runs, ratioOf)),
    checks.map(verdict).join('; '),
  ]);
}

function middle<Item>(items: readonly Item[], figure: (item: Item) => number): Item {
  const median = percentile(
    items.map(figure).sort((a, b) => a - b),
    50,
  );
  return items.find((item) => Object.is(figure(item), median))!;
}

function verdict({ ok, measured, criterion }: Check): string {
  return ok ? `pass ${measured}` : `MISS ${measured} (${criterion})`;
}

export function markdown(results: readonly Result[]): string {
  const rows = [headings, headings.map(() => '---'), ...results.map(cellsOf)];
  return rows.map((cells) => `| ${cells.join(' | ')} |\n`).join('');
}

export function plot(results: readonly Result[]): string {
  const line = (name: string, counts: readonly number[]) => ({
    name,
    points: counts.map((y, x) => [x + 1, y] as const),
  });
  return svgPlot(
    'Calls per second that each server accepted and refused, and its quota',
    results.map(({ server, case: name, batch, replicas, trace, quota }) => ({
      title: `${server}, ${name}${batch > 1 ? `, batch ${batch}` : ''}, ${replicas} ${replicas === 1 ? 'replica' : 'replicas'}: calls per second`,
      lines: [
        line('accepted', trace.accepted),
        line('refused', trace.refused),
        ...(quota ? [line('quota', quota)] : []),
      ],
    })),
  );
}

function cellsOf(result: Result): string[] {
  const criteria = result.checks.map(verdict).join('; ');
  return [...namesOf(result), refusedCell(result), shareCell(result), rivalCell(result), criteria];
}

function namesOf({ server, case: name, batch, replicas }: Result): string[] {
  return [server, batch > 1 ? `${name}, batch ${batch}` : name, String(replicas)];
}

function refusedCell({ trace }: Result): string {
  return `${sum(trace.refused)} of ${sum(trace.refused) + sum(trace.accepted)}`;
}

function shareCell({ trace: { accepted }, quota }: Result): string {
  return quota
    ? `${((100 * sum(accepted)) / sum(quota)).toFixed(1)} %`
    : `${Math.round(sum(accepted) / accepted.length)}/s`;
}

function rivalCell(result: Result): string {
  if (result.rival === null) return '';
  const { name, trace } = result.rival;
  return `${ratioOf(result).toFixed(3)} of ${name}: ${sum(trace.accepted)}, ${sum(trace.refused)} refused`;
}

function ratioOf({ trace, rival }: Result): number {
  return rival === null ? 0 : sum(trace.accepted) / sum(rival.trace.accepted);
}

function inColumns(cells: readonly string[]): string {
  return cells.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join('  ');
}
