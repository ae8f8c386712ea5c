/**
 * Items per second that the build under test and the previous one accept, with each kind of key. Both services run at once, and
 * take turns with each batch, so that a change in the speed of the machine affects both.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { items } from '../calls-to-make.ts';
import { cpuSeconds, parentOf } from '../cpu-time.ts';
import { declareUpstream, postAll, setPaused } from '../service-client.ts';
import type { Options, Scene } from './scene.ts';
import { alternate, bothBuilds, Figures } from './speed.ts';

const batchSize = 1_000;
const accounts = 100;
/** The first thousands meet code that is not compiled yet. */
const warmUpBatches = 3;

interface Kind {
  readonly name: string;
  readonly hasAccounts: boolean;
  readonly deriveKeys: boolean | 'with_partition';
}

const kinds: readonly Kind[] = [
  { name: 'given keys', hasAccounts: false, deriveKeys: false },
  { name: 'given keys and partition keys', hasAccounts: true, deriveKeys: false },
  { name: 'derived keys and partition keys', hasAccounts: true, deriveKeys: true },
  { name: 'with_partition, beside derived keys of the old build', hasAccounts: true, deriveKeys: 'with_partition' },
];

export async function intake(scene: Scene, { previous, runs = 3, jobs }: Options): Promise<void> {
  const { stage } = scene;
  const upstream = await stage.startUpstream();
  const services: Array<{ readonly name: 'old' | 'new'; readonly url: string; cpu(): Promise<number> }> = [];
  await alternate(stage, bothBuilds(stage, previous()), 1, async ({ name }) => {
    const target = await stage.createEmptyDatabase(`intake_${name}`);
    const { url, pid } = await stage.startService(target);
    await declareUpstream(url, 'api', upstream.url);
    await setPaused(url, 'api', true);
    const [backend] = await target.database.query<{ pid: number }>('select pg_backend_pid() as pid');
    const server = await parentOf(backend!.pid);
    const cpu = async () => (await cpuSeconds(pid)) + (await cpuSeconds(server, { withChildren: true }));
    services.push({ name, url, cpu });
  });
  let turn = 0;
  const measure = async (kind: Kind, batches: number) => {
    const used = { old: { ms: 0, cpu: 0 }, new: { ms: 0, cpu: 0 } };
    for (let batch = 0; batch < batches; batch += 1) {
      turn += 1;
      for (const { name, url, cpu } of turn % 2 === 0 ? services : services.toReversed()) {
        // A previous release may not know `with_partition`.
        const body = batchOf(name === 'old' ? { ...kind, deriveKeys: kind.deriveKeys !== false } : kind, turn);
        const cpuBefore = await cpu();
        const startMs = clock.monotonicMs();
        await postAll(url, [body]);
        used[name].ms += clock.monotonicMs() - startMs;
        used[name].cpu += (await cpu()) - cpuBefore;
      }
    }
    return used;
  };
  for (const kind of kinds) {
    await measure(kind, warmUpBatches);
    const rate = new Figures(scene, `items per second, ${kind.name}`);
    const perCpu = new Figures(scene, 'the same per processor second, PostgreSQL included');
    const batches = Math.ceil(jobs / batchSize);
    for (let run = 0; run < runs; run += 1) {
      const used = await measure(kind, batches);
      for (const { name } of services) {
        rate.add(name, (batches * batchSize * 1_000) / used[name].ms);
        perCpu.add(name, (batches * batchSize) / used[name].cpu);
      }
    }
    rate.judgeRate();
    perCpu.show();
  }
}

function batchOf({ hasAccounts, deriveKeys }: Kind, turn: number): string {
  return JSON.stringify({
    derive_keys: deriveKeys,
    defaults: { upstream: 'api', path: `/charges/${turn}` },
    items: items(`turn-${turn}`, batchSize).map(({ idempotency_key, body }, nth) => ({
      ...(deriveKeys === false && { idempotency_key }),
      ...(hasAccounts && { partition_key: `account-${nth % accounts}` }),
      body,
    })),
  });
}
