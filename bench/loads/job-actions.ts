/** Each action on many ordered jobs, beside the time to store them. Meanwhile, another tenant sends one call after another. */
import { systemClock as clock } from '../../src/system/clock.ts';
import type { TestClient } from '../../test/support/client.ts';
import { inWords } from '../figures.ts';
import { residentMb } from './resident-memory.ts';
import { inSeconds, type Options, type Scene, tenantClient } from './scene.ts';

const records = 1_000;
const maxRatio = 5;
const maxGrowthMb = 50;

export async function jobActions(scene: Scene, { jobs }: Options): Promise<void> {
  const fleet = await scene.startFleet();
  const { client } = fleet;
  const { pid } = fleet.replicas[0]!;
  const { url } = await scene.startUpstream(client, 'other');
  await client.putUpstream('api', url, { paused: true });
  const other = await tenantClient(fleet, 'other');
  const stored = await besideCalls(other, async () => {
    for (let from = 0; from < jobs; from += records)
      await client.submit('api', items(from, Math.min(records, jobs - from)));
    return { changed: jobs };
  });
  scene.note(`storing ${inWords(jobs)} jobs took ${inSeconds(stored.tookMs)}; ${stored.others}`);
  const beforeMb = await residentMb(pid, 'VmHWM');
  const filter = { partition_key: 'shop' };
  for (const [name, act] of Object.entries({
    'a cancel': () => client.cancelJobs(filter),
    'a retry': () => client.retryJobs({ ...filter, state: 'cancelled' }),
    'a second cancel': () => client.cancelJobs(filter),
    'a dismissal': () => client.dismissJobs(filter),
    'an erasure': () => client.eraseJobs(filter),
  })) {
    const { changed, tookMs, others } = await besideCalls(other, act);
    const ratio = tookMs / stored.tookMs;
    scene.check(
      changed === jobs && ratio <= maxRatio,
      `${name} takes at most ${maxRatio} times as long`,
      `${ratio.toFixed(1)} times for ${inWords(changed)} jobs; ${others}; the peak is ${inWords(await residentMb(pid, 'VmHWM'))} MB`,
    );
  }
  const growthMb = (await residentMb(pid, 'VmHWM')) - beforeMb;
  scene.check(
    growthMb <= maxGrowthMb,
    `the peak of memory grows by at most ${maxGrowthMb} MB`,
    `${inWords(growthMb)} MB`,
  );
  await fleet.stop();
}

async function besideCalls(other: TestClient, work: () => Promise<{ changed: number }>) {
  const startMs = clock.monotonicMs();
  let tookMs: number | undefined;
  const waitsMs: number[] = [];
  const keepCalling = async () => {
    while (tookMs === undefined) {
      const sentMs = clock.monotonicMs();
      const { batch_id } = await other.submit('other', [{ idempotency_key: `${sentMs}`, path: '/' }]);
      await other.getBatch(batch_id, { wait: 30 });
      waitsMs.push(clock.monotonicMs() - sentMs);
      await clock.sleep(250);
    }
  };
  const working = work().finally(() => {
    tookMs = clock.monotonicMs() - startMs;
  });
  const [{ changed }] = await Promise.all([working, keepCalling()]);
  const others = `the slowest of another tenant's ${waitsMs.length} jobs took ${inSeconds(Math.max(...waitsMs))}`;
  return { changed, tookMs: tookMs!, others };
}

function items(from: number, count: number) {
  return Array.from({ length: count }, (_, record) => {
    const path = `/records/${record}`;
    return { idempotency_key: `${from + record}`, partition_key: 'shop', ordering_key: path, path, body: { from } };
  });
}
