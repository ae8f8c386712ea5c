/**
 * Calls that share no claim and no settle, under a rate limit far above their speed. The number in a row's name is the
 * length of a call in milliseconds. A second table has Graphile Worker, which has no limit.
 */

import { systemClock as clock } from '../../src/system/clock.ts';
import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { batches, items } from '../calls-to-make.ts';
import { startPeer } from '../peer-process.ts';
import { missingPackages } from '../peers.ts';
import { submitAll } from '../service-client.ts';
import { newDatabase, postgresStore, type Store } from '../store.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';
import { describe, printCells, printHeader, type Row, type Sample, sideBySide } from './side-by-side.ts';

interface Round {
  readonly callMs: number;
  readonly calls: number;
}

const cases: Readonly<Record<string, { queue?: object; limit?: object; item?: object }>> = {
  fifo: { queue: { ordering: 'fifo' } },
  key: { item: { ordering_key: 'only' } },
  'in-flight': { limit: { max_in_flight: 1 } },
};
const callLengthsMs = [0, 100];
const defaultRuns = 5;

export async function oneAtATime(scene: Scene, options: Options): Promise<void> {
  const { seconds = 1, replicas = 1, runs = defaultRuns } = options;
  const rounds = callLengthsMs.map((callMs) => ({ callMs, calls: seconds * (callMs === 0 ? 100 : 10) }));
  const rows = Object.keys(cases).flatMap((name) => rounds.map((each) => rowOf(scene, name, each)));
  await sideBySide(scene, { ...options, replicas }, rows);

  const missing = missingPackages();
  if (missing) return scene.note(`Graphile Worker is left out: ${missing}`);
  console.log();
  printHeader(['row', 'rounds', 'median (range) of', 'peer']);
  await measureGraphile(scene, rounds, runs);
}

function rowOf({ stage }: Scene, name: string, round: Round): Row {
  const { queue = {}, limit, item } = cases[name]!;
  return {
    name: `${name}-${round.callMs}`,
    runs: defaultRuns,
    warmsUp: round.callMs === 0,
    async measure({ client, upstream, target }, id) {
      await client.call('PUT', `/admin/queues/${name}`, { body: queue });
      await client.putRateLimit('loose', { limit: 1_000_000, per: 1, upstreams: ['api'], ...limit });
      return measureRound(upstream, await postgresStore(stage, target), round, () =>
        submitAll(client.baseUrl, batches('api', id, round.calls, { defaults: { queue: name, ...item } })),
      );
    },
  };
}

async function measureGraphile({ stage }: Scene, rounds: Round[], runs: number): Promise<void> {
  const peer = 'graphile-worker';
  const store = await postgresStore(stage, await newDatabase(stage));
  const upstream = await stage.startUpstream();
  // Graphile Worker then fetches and completes each job by itself.
  const settings = { localQueueSize: -1, completeDelayMs: -1 };
  for (const round of rounds) {
    const child = await startPeer({ peer, settings, slots: 1, upstreamUrl: upstream.url, storeUrl: store.url });
    stage.onClose(() => child.close());
    const send = async (): Promise<void> => {
      await child.load(items(crypto.randomUUID(), round.calls));
      await child.insert();
      await child.drain(round.calls);
    };
    await measureRound(upstream, store, { ...round, callMs: 0 }, send);
    const samples: Sample[] = [];
    while (samples.length < runs) samples.push(await measureRound(upstream, store, round, send));
    await child.close();
    // A peer starts its workers in each round, so its cost to PostgreSQL cannot be compared.
    for (const label of Object.keys(samples[0]!).filter((each) => !each.startsWith('PostgreSQL'))) {
      printCells([`${peer}-${round.callMs}`, String(runs), label, describe(samples.map((sample) => sample[label]!))]);
    }
  }
}

/** @param send submits the jobs */
async function measureRound(
  upstream: UpstreamProcess,
  store: Store,
  { callMs, calls }: Round,
  send: () => Promise<void>,
): Promise<Sample> {
  await upstream.setFaults({ slow: callMs === 0 ? 0 : 1, slowMs: [callMs, callMs] });
  const before = { calls: await upstream.count(), cpuSeconds: await store.cpuSeconds() };
  await send();
  await waitForCalls(upstream, before.calls + calls, calls * 1000);
  // The last call must end, and its outcome must be written.
  await clock.sleep(callMs + 20);
  const cost = { 'PostgreSQL, ms per call': (((await store.cpuSeconds()) - before.cpuSeconds) * 1000) / calls };
  const arrived = (await upstream.log()).requests.slice(before.calls);
  if (arrived.length !== calls) throw new Error(`${arrived.length} calls for ${calls} jobs`);
  const periodMs = (arrived.at(-1)!.arrivedMs - arrived[0]!.arrivedMs) / (calls - 1);
  return { 'calls per second': 1000 / periodMs, 'ms added to a call': periodMs - callMs, ...cost };
}
