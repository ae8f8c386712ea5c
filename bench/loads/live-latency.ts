/** The time that the gateway adds to a call, beside the time from the POST of a job to its call. Both have a free fleet window. */
import { type Contender, latencyOf } from '../contender.ts';
import { pairRatios, percentile, spread, spreadInWords } from '../figures.ts';
import { liveSluice, windowSluice } from '../sluice-contender.ts';
import type { Options, Scene } from './scene.ts';

const calls = 100;
const maxRatio = 1.3;

export async function liveLatency(scene: Scene, { runs = 3 }: Options): Promise<void> {
  const p50 = async (contender: Contender) => percentile(await latencyOf(scene.stage, contender, calls), 50);
  const ofJobs: number[] = [];
  const added: number[] = [];
  for (let run = 0; run < runs; run += 1) {
    ofJobs.push(await p50(windowSluice));
    added.push(await p50(liveSluice));
  }
  scene.note(`p50 in ms: a job ${spreadInWords(spread(ofJobs))}, added to a live call ${spreadInWords(spread(added))}`);
  const ratios = pairRatios(added, ofJobs);
  scene.check(
    ratios.median <= maxRatio,
    `the gateway adds at most ${maxRatio} times a job's time to call`,
    spreadInWords(ratios),
  );
}
