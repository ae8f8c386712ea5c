/** The time that the gateway adds to a call, beside the time from the POST of a job to its call. Both have a free fleet window. */
import { items } from '../calls-to-make.ts';
import { slots } from '../contender.ts';
import { pairRatios, spread, spreadInWords } from '../figures.ts';
import { timeLiveCalls, timePosts } from '../post-to-call.ts';
import { declareUpstream } from '../service-client.ts';
import { declareFreeWindow } from '../sluice-contender.ts';
import { newDatabase } from '../store.ts';
import type { Options, Scene } from './scene.ts';

const warmUps = 30;
const calls = 100;
const maxRatio = 1.3;

export async function liveLatency(scene: Scene, { runs = 3 }: Options): Promise<void> {
  const ofJobs: number[] = [];
  const added: number[] = [];
  for (let run = 0; run < runs; run += 1) {
    ofJobs.push(await medianMs(scene, timePosts, {}));
    added.push(await medianMs(scene, timeLiveCalls, { gateway: true, rewrite_urls: false }));
  }
  scene.note(`p50 in ms: a job ${spreadInWords(spread(ofJobs))}, added to a live call ${spreadInWords(spread(added))}`);
  const ratios = pairRatios(added, ofJobs);
  scene.check(
    ratios.median <= maxRatio,
    `the gateway adds at most ${maxRatio} times a job's time to call`,
    spreadInWords(ratios),
  );
}

/** With a new process and database. @param fields of the upstream */
async function medianMs({ stage }: Scene, time: typeof timePosts, fields: object): Promise<number> {
  const upstream = await stage.startUpstream();
  const target = await newDatabase(stage);
  const service = await stage.startService(target, { env: { SLUICE_CONCURRENCY: String(slots) } });
  await declareUpstream(service.url, 'api', upstream.url, fields);
  await declareFreeWindow(service.url);
  const tookMs = await time(service.url, upstream, items('call', warmUps + calls));
  await service.stop();
  await upstream.close();
  await stage.dropDatabase(target);
  return spread(tookMs.slice(warmUps)).median;
}
