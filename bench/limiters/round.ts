/**
 * Servers that one fleet calls side by side. Every server and script is ready before the first call, and no log is read before
 * the last one, so that the bench's own work delays no call.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { OwnScope } from '../../test/support/scope.ts';
import { inPercent } from '../figures.ts';
import type { Stage } from '../stage.ts';
import { prepareBottleneck } from './bottleneck.ts';
import { watchCores } from './cores.ts';
import type { Prepared } from './counts.ts';
import type { Result } from './report.ts';
import type { Server } from './servers.ts';
import { type FleetOptions, startFleet } from './sluice.ts';

/** Keeps the first calls to the servers apart, and also their later periods. */
const staggerMs = 230;

export async function runRound(
  stage: Stage,
  servers: readonly Server[],
  options: FleetOptions,
  seconds: number,
): Promise<Result[]> {
  const scope = new OwnScope();
  const close = () => scope.close((error) => console.error('while taking down:', error));
  const fleet = await startFleet(stage, scope, options, servers.length);
  stage.onClose(close);
  const [own, scripts] = await Promise.all([
    Promise.all(servers.map((server) => fleet.prepare(server, seconds))),
    Promise.all(servers.map((server) => prepareBottleneck(scope, server, seconds))),
  ]);

  const busyPart = watchCores();
  await Promise.all([own, scripts].map(runStaggered));
  console.log(`the cores were ${inPercent(busyPart())} busy`);

  const results = servers.map(async (server, i) => ({
    server,
    seconds,
    sluice: await own[i]!.collect(),
    script: await scripts[i]!.collect(),
  }));
  return Promise.all(results).finally(close);
}

function runStaggered(sides: readonly Prepared<unknown>[]): Promise<unknown> {
  return Promise.all(sides.map((side, i) => clock.sleep(i * staggerMs).then(side.run)));
}
