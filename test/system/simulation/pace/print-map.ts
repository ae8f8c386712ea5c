/** Prints the map of the pace as tab-separated values. Compare its output before and after a change. Its argument is the number of seeds. */
import { listCells, runCell } from './pace-map.ts';

const seeds = Number(process.argv[2] ?? 3);
const cells = listCells();

function printLine(values: readonly unknown[]): void {
  process.stdout.write(`${values.map(String).join('\t')}\n`);
}

printLine([...Object.keys(cells[0]!), 'used %', 'refused %', 'failed jobs']);
for (const cell of cells) {
  const runs = Array.from({ length: seeds }, (_, nth) => runCell(cell, nth + 1));
  const mean = (field: keyof (typeof runs)[number]) => runs.reduce((sum, run) => sum + run[field], 0) / seeds;
  const figures = [100 * mean('used'), 100 * mean('refused'), mean('failed')];
  printLine([...Object.values(cell), ...figures.map((figure) => figure.toFixed(1))]);
}
