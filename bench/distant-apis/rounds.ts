/** Runs cases side by side, each on its own database and processes. */
import { systemClock as clock } from '../../src/system/clock.ts';
import { TestClient } from '../../test/support/client.ts';
import { OwnScope, type Scope } from '../../test/support/scope.ts';
import type { Stage } from '../stage.ts';

/** @param prepare starts the processes of a case, and gives the function that measures */
export async function runInRounds<T>(
  stage: Stage,
  cases: readonly T[],
  { together, staggerMs }: { readonly together: number; readonly staggerMs: number },
  prepare: (scope: Scope, each: T) => Promise<() => Promise<void>>,
): Promise<void> {
  // Each server waits for this process's exit.
  process.setMaxListeners(0);
  for (let first = 0; first < cases.length; first += together) {
    const scope = new OwnScope();
    const close = () => scope.close((error) => console.error('while taking down:', error));
    stage.onClose(close);
    // All processes of a round are ready before its first call.
    const runs = await Promise.all(cases.slice(first, first + together).map((each) => prepare(scope, each)));
    await Promise.all(runs.map((run, i) => clock.sleep(i * staggerMs).then(run)));
    await close();
  }
}

export async function startReplicas(
  stage: Stage,
  scope: Scope,
  databaseName: string,
  length: number,
): Promise<{ client: TestClient; urls: string[] }> {
  const database = await stage.createEmptyDatabase(databaseName);
  scope.teardown(() => stage.dropDatabase(database));
  const services = await Promise.all(Array.from({ length }, () => stage.startService(database, { warns: true })));
  scope.teardown(() => Promise.all(services.map((service) => service.stop())));
  return { client: new TestClient(services[0]!.url), urls: services.map(({ url }) => url) };
}
