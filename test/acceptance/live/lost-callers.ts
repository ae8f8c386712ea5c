/** A call whose caller or process is gone is never sent, and leaves its room to the others. */
import { systemClock as clock } from '../../../src/system/clock.ts';
import { eventually } from '../../support/eventually.ts';
import { json, startRecordingApi } from '../../support/recording-api.ts';
import { type Fleet, inSeconds, type Scene } from '../scene.ts';
import { atOnce, liveCall } from './call.ts';

const [limit, perSeconds] = [20, 5];
const leaseSeconds = 3;

export async function leavingCallers(scene: Scene): Promise<void> {
  const fleet = await scene.startFleet();
  const { baseUrl } = fleet.client;
  const arrived = await startLimitedApi(scene, fleet);
  await atOnce(limit, () => liveCall(baseUrl, 'api/first'));
  const spentMs = clock.monotonicMs();
  const leaving = new AbortController();
  const left = atOnce(2 * limit, () => liveCall(baseUrl, 'api/left', leaving.signal));
  await ticketsWait(fleet, 2 * limit);
  const patient = atOnce(limit, () => liveCall(baseUrl, 'api/patient'));
  leaving.abort();
  await left;
  checkNextWindow(scene, await patient, spentMs);
  scene.check(arrived('/left') === 0, 'callers that left cause no call', `${arrived('/left')} of ${2 * limit}`);
  await fleet.stop();
}

export async function killedReplica(scene: Scene): Promise<void> {
  const env = { SLUICE_LEASE_SECONDS: String(leaseSeconds) };
  const fleet = await scene.startFleet({ replicas: 3, env });
  const [, , victim] = fleet.replicas;
  const arrived = await startLimitedApi(scene, fleet);
  const running = atOnce(limit, () => liveCall(victim!.url, 'api/running'));
  await eventually('the calls run', () => arrived('/running') === limit);
  const spentMs = clock.monotonicMs();
  const waiting = atOnce(limit, () => liveCall(victim!.url, 'api/waiting'));
  await ticketsWait(fleet, limit);
  const others = atOnce(limit, (index) => liveCall(fleet.replicas[index % 2]!.url, 'api/others'));
  victim!.kill('SIGKILL');
  await Promise.all([running, waiting]);
  checkNextWindow(scene, await others, spentMs);

  const isSwept = async () => (await fleet.target.database.query('select from sluice.running_jobs')).length === 0;
  await eventually('the calls of the killed replica are taken back', isSwept);
  // A call that had come back would be sent in the next window.
  await clock.sleep((perSeconds + 1) * 1000);
  const late = arrived('/waiting') + arrived('/running') - limit;
  scene.check(
    late === 0,
    'no call of the killed replica is sent later',
    `${late} of ${limit} waiting and ${limit} running`,
  );
  await fleet.stop();
}

/** It never responds to `/running`. The returned function counts the calls of a path. */
async function startLimitedApi(scene: Scene, { client }: Fleet): Promise<(path: string) => number> {
  const api = await startRecordingApi(scene, (response, { url }) => {
    if (url !== '/running') response.writeHead(200, json).end('{}');
  });
  await client.putUpstream('api', api.url, { gateway: true, timeout_ms: 60_000 });
  await client.putRateLimit('api', { limit, per: perSeconds, upstreams: ['api'] });
  return (path) => api.seen.filter(({ url }) => url === path).length;
}

async function ticketsWait({ target }: Fleet, count: number): Promise<void> {
  const haveTickets = async () => (await target.database.query('select from sluice.ready_jobs')).length === count;
  await eventually(`${count} calls wait`, haveTickets);
}

/** These calls came last and need a whole window. They get the next one only if no lost call has used quota. */
function checkNextWindow(scene: Scene, statuses: ReadonlyArray<number | null>, spentMs: number): void {
  const tookMs = clock.monotonicMs() - spentMs;
  const succeeded = statuses.filter((status) => status === 200).length;
  scene.check(
    succeeded === limit && tookMs < 1.5 * perSeconds * 1000,
    'the other callers get the whole next window',
    `${succeeded} of ${limit}, ${inSeconds(tookMs)} after a window of ${perSeconds} s was spent`,
  );
}
