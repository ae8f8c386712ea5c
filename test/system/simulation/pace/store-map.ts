/** Runs the whole map of the pace, prints the cells that have moved, and rewrites `map-results.tsv`. */
import { type CellResult, describeMove, measureCell, readResults, storedSeeds, writeResults } from './map-results.ts';
import { listCells, nameCell } from './pace-map.ts';

const stored = readResults();
const results = new Map<string, CellResult>();
for (const cell of listCells()) {
  const measured = measureCell(cell, storedSeeds);
  const move = describeMove(cell, stored.get(nameCell(cell)), measured);
  if (move !== null) process.stdout.write(`${move}\n`);
  results.set(nameCell(cell), measured);
}
writeResults(results);
