/** Two replicas drain a batch, alone and beside jobs that wait in closed lanes. The waiting jobs should cost nothing. */
import { systemClock as clock } from '../../src/system/clock.ts';
import { batches } from '../calls-to-make.ts';
import { fillClosedLanes, settleDown } from '../closed-lanes.ts';
import { postAll, setPaused } from '../service-client.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';
import { type Row, type Sample, type Side, sideBySide } from './side-by-side.ts';

const drainedJobs = 8_000;
const waitingJobs = 50_000;
const longestDrainMs = 120_000;

export function besideBacklog(scene: Scene, options: Options): Promise<void> {
  const filled = new Set<Side>();
  const drainBesideBacklog = async (side: Side, id: string): Promise<Sample> => {
    if (!filled.has(side)) await fillClosedLanes(side.replicas[0]!.url, side.upstream, waitingJobs);
    filled.add(side);
    return drain(side, id);
  };
  const rows: Row[] = [
    { name: 'alone', runs: 5, isAlone: true, warmsUp: true, measure: drain },
    { name: 'beside', runs: 5, isAlone: true, warmsUp: true, measure: drainBesideBacklog },
  ];
  return sideBySide(scene, { replicas: 2, ...options }, rows);
}

async function drain({ replicas, target, upstream }: Side, id: string): Promise<Sample> {
  const { url } = replicas[0]!;
  await setPaused(url, 'api', true);
  await postAll(url, batches('api', id, drainedJobs));
  await settleDown(target);
  const goal = (await upstream.count()) + drainedJobs;
  const startMs = clock.monotonicMs();
  await setPaused(url, 'api', false);
  const arrived = await waitForCalls(upstream, goal, longestDrainMs);
  if (arrived < goal) throw new Error(`${goal - arrived} calls have not arrived`);
  return { 'calls per second': (1000 * drainedJobs) / (clock.monotonicMs() - startMs) };
}
