/** Runs the whole map of the pace, prints the situations that have moved, and rewrites `map-results.tsv`. */
import {
  describeMove,
  measureSituation,
  readResults,
  type SituationResult,
  storedSeeds,
  writeResults,
} from './map-results.ts';
import { listSituations, nameSituation } from './pace-map.ts';

const stored = readResults();
const results = new Map<string, SituationResult>();
for (const situation of listSituations()) {
  const measured = measureSituation(situation, storedSeeds);
  const move = describeMove(situation, stored.get(nameSituation(situation)), measured);
  if (move !== null) process.stdout.write(`${move}\n`);
  results.set(nameSituation(situation), measured);
}
writeResults(results);
