/**
 * Calls per second of the build under test and of the previous one, run alternately. POSTs to an upstream with idempotency keys
 * must keep their rate. Without keys, each call keeps its slot until its outcome is written, so that figure is only shown.
 */
import { drainOnce } from '../measure-drain.ts';
import { declareUpstream } from '../service-client.ts';
import type { Options, Scene } from './scene.ts';
import { alternate, bothBuilds, Figures } from './speed.ts';

export async function callRate(scene: Scene, { previous, runs = 3, jobs, slots = 64 }: Options): Promise<void> {
  const { stage } = scene;
  const withKeys = new Figures(scene, 'calls per second, with keys');
  const withoutKeys = new Figures(scene, 'calls per second, without keys');
  await alternate(stage, bothBuilds(stage, previous()), runs, async (build, run) => {
    const target = await stage.createEmptyDatabase(`rate_${build.name}_${run}`);
    const upstream = await stage.startUpstream();
    const service = await stage.startService(target, { env: { SLUICE_CONCURRENCY: String(slots) } });
    await declareUpstream(service.url, 'keys', upstream.url);
    await declareUpstream(service.url, 'no-keys', upstream.url, { idempotency_header: null });
    const rateOf = async (name: string, label: string, count: number) =>
      (await drainOnce({ target, service: service.url, servicePid: service.pid, upstream, name, label, count })).rate;
    // The first thousands meet code that is not compiled yet.
    await rateOf('keys', 'warm', Math.ceil(jobs / 4));
    withKeys.add(build.name, await rateOf('keys', 'with', jobs));
    withoutKeys.add(build.name, await rateOf('no-keys', 'without', Math.ceil(jobs / 2)));
    await Promise.all([service.stop(), upstream.close()]);
    await stage.dropDatabase(target);
  });
  withKeys.judgeRate();
  withoutKeys.show();
}
