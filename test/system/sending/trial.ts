/** Runs one case on new processes, until its jobs are done or the judge finds a fault. */
import { systemClock as clock } from '../../../src/system/clock.ts';
import type { TestClient } from '../../support/client.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { startHttpProxy } from '../../support/http-proxy.ts';
import type { Scope } from '../../support/scope.ts';
import { Stage, type StartOptions } from '../../support/stage.ts';
import { startTcpProxy } from '../../support/tcp-proxy.ts';
import { type Case, databaseLinks, usual } from './cases.ts';
import { findEmptyConnections, findExcess, findNeglect, findStandstill, type Tolerance } from './judge.ts';
import { Lane } from './lane.ts';

export interface Outcome {
  readonly faults: readonly string[];
  readonly arrivals: readonly number[];
  readonly connections: number;
  readonly emptyConnections: number;
  readonly neighbourCalls: number;
  /** Counts jobs, also those of the neighbour. */
  readonly missedPermits: number;
}

const nearby: Case = { ...usual, route: 'plain', calls: 100 };
/** The first claims of a process are slow, and their long permits would hide a fault. */
const leadCalls = 40;
/** Reports cost processor time, which the lanes need. */
const reportsEveryMs = 3_000;

export async function runTrial(scope: Scope, each: Case, tolerance: Tolerance, start?: StartOptions): Promise<Outcome> {
  const link = await linkDatabase(scope, each);
  const proxy = await startHttpProxy(scope, { onTunnel: () => clock.sleep(each.roundTripMs).then(() => 200) });
  const stage = new Stage(scope, link, { https_proxy: proxy.url, no_proxy: '', NO_PROXY: '' });
  await Promise.all(Array.from({ length: each.replicas }, () => stage.add(start)));
  const { client } = stage;
  if (!each.isNew) {
    const earlier = await new Lane(client, 'earlier', { ...usual, calls: 10 }).prepare(scope);
    await earlier.resume();
    await client.waitForBatch(earlier.batches[0]!);
  }
  const lane = await new Lane(client, 'api', each).prepare(scope);
  const neighbour = each.hasNeighbour ? await new Lane(client, 'neighbour', nearby).prepare(scope) : undefined;
  link.slowDown();
  await neighbour?.resume();
  if (neighbour) await eventually('the neighbour is busy', () => neighbour.arrivals.length >= leadCalls);
  const missedBefore = await countMissedPermits(stage);
  await lane.resume();

  const faults: string[] = [];
  let reportsAtMs = reportsEveryMs;
  do {
    await clock.sleep(200);
    if (neighbour && neighbour.waiting.size < nearby.calls / 2) await neighbour.submit();
    if (lane.elapsedMs > reportsAtMs) {
      faults.push(...(await findReports(client, lane)));
      reportsAtMs = lane.elapsedMs + reportsEveryMs;
    }
    faults.push(...judge(lane, tolerance), ...(neighbour ? judge(neighbour, tolerance) : []));
  } while (faults.length === 0 && lane.waiting.size > 0);
  if (faults.length === 0) for (const id of lane.batches) await client.waitForBatch(id);
  return {
    faults,
    arrivals: [...lane.arrivals],
    connections: lane.connections,
    emptyConnections: lane.emptyConnections,
    missedPermits: (await countMissedPermits(stage)) - missedBefore,
    neighbourCalls: neighbour?.arrivals.length ?? 0,
  };
}

function judge(lane: Lane, tolerance: Tolerance): string[] {
  const { name, case: each, arrivals, waiting, elapsedMs } = lane;
  const counts = { calls: arrivals.length, empty: lane.emptyConnections, waiting: waiting.size };
  return [
    findStandstill(each, arrivals, tolerance, waiting.size > 0 ? elapsedMs : undefined),
    findExcess(each, arrivals, tolerance),
    findEmptyConnections(each, counts, tolerance.connections),
    findNeglect(each, lane.callers),
  ].flatMap((fault) => (fault === undefined ? [] : `${name}: ${fault}`));
}

/** Such a report is either false, or tells of a standstill. */
async function findReports(client: TestClient, lane: Lane): Promise<string[]> {
  const [poll, { problems }] = await Promise.all([client.batch(lane.batches.at(-1)!), client.admin.overview()]);
  return [poll, problems]
    .map((each) => `reported: ${JSON.stringify(each)}`)
    .filter((text) => /not_starting|permit/.test(text));
}

/** The link is fast until `slowDown`, so that the setup takes no longer. */
async function linkDatabase(scope: Scope, { database }: Case): Promise<{ connectionString: string; slowDown(): void }> {
  const direct = await createEmptyDatabase(scope);
  const link = databaseLinks[database];
  let isSlow = false;
  let freeAtMs = 0;
  const delayMs = (bytes: number) => {
    if (!link || !isSlow) return 0;
    const nowMs = clock.monotonicMs();
    freeAtMs = Math.max(freeAtMs, nowMs) + bytes / link.bytesPerMs;
    return freeAtMs - nowMs + link.roundTripMs / 2;
  };
  const { connectionString } = link ? await startTcpProxy(scope, direct.connectionString, { delayMs }) : direct;
  return {
    connectionString,
    slowDown() {
      isSlow = true;
    },
  };
}

async function countMissedPermits({ replicas }: Stage): Promise<number> {
  const texts = await Promise.all(replicas.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  const counts = texts.join('\n').matchAll(/^sluice_permits_expired_total\S* (\d+)$/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}
