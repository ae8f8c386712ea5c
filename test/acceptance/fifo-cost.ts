/** PostgreSQL's time for a job of a FIFO lane, with a short and with a long backlog, in alternating rounds. */
import { items } from '../../bench/calls-to-make.ts';
import { cpuSeconds, parentOf } from '../../bench/cpu-time.ts';
import { percentile } from '../../bench/figures.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';

const backlogs = [2_000, 100_000];
const callsOfRound = 300;
const largestRatio = 1.3;

export async function fifoCost(scene: Scene, { runs }: Options): Promise<void> {
  const lanes = [];
  for (const backlog of backlogs) lanes.push(await fillLane(scene, backlog));
  const ratios: number[] = [];
  for (let round = 0; round < runs; round += 1) {
    const costs = [];
    for (const measure of lanes) costs.push(await measure());
    scene.note(`${costs.map((ms) => ms.toFixed(2)).join(' and ')} ms for each job`);
    ratios.push(costs[1]! / costs[0]!);
  }
  const ratio = percentile(ratios, 50);
  scene.check(ratio <= largestRatio, `with ${backlogs.join(' and ')} waiting, a job costs the same`, ratio.toFixed(2));
}

/** Returns a function that lets some jobs run, and gives PostgreSQL's milliseconds for each. */
async function fillLane(scene: Scene, backlog: number): Promise<() => Promise<number>> {
  const { client, target } = await scene.startFleet();
  const upstream = await scene.startUpstream(client, 'api', { paused: true });
  await client.admin.queues.put('default', { ordering: 'fifo' });
  for (let from = 0; from < backlog; from += 2_000) await client.submit('api', items(`k${from}`, 2_000));
  await target.database.query('vacuum (analyze)');
  const [backend] = await target.database.query<{ pid: number }>('select pg_backend_pid() as pid');
  const server = await parentOf(backend!.pid);
  const read = async () => ({
    calls: await upstream.count(),
    seconds: await cpuSeconds(server, { withChildren: true }),
  });
  return async () => {
    const before = await read();
    await client.admin.upstreams.resume('api');
    await waitForCalls(upstream, before.calls + callsOfRound, 60_000);
    await client.admin.upstreams.pause('api');
    const after = await read();
    return (1000 * (after.seconds - before.seconds)) / (after.calls - before.calls);
  };
}
