/**
 * A service with 32 slots sends POSTs to an API without idempotency keys that answers in 0 to 5 ms, and gets SIGKILL again and
 * again. In the second half, the connection of a settle falls silent 4 s before each kill. No kill may hold more jobs than the
 * service has slots, and no job may arrive twice.
 */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { batches } from '../../bench/calls-to-make.ts';
import { declareUpstream, submitAll } from '../../bench/service-client.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { eventually } from '../support/eventually.ts';
import { listen } from '../support/listen.ts';
import type { Scope } from '../support/scope.ts';
import type { Options, Scene } from './scene.ts';

/** Less than the time limit of a settle, after which the worker takes another connection. */
const silenceMs = 4_000;
/** Jobs that wait before each kill: more than a service sends until then. */
const backlog = 2_000;

export async function killsWithoutKeys(scene: Scene, { kills, slots = 32 }: Options): Promise<void> {
  const { stage } = scene;
  const scope = { teardown: (work: () => unknown) => stage.onClose(async () => work()) };
  const arrived: string[] = [];
  const api = createHttpServer((request, response) => {
    arrived.push(String(request.headers['sluice-job-id']));
    request.resume().on('end', () => void clock.sleep(Math.random() * 5).then(() => response.end('{}')));
  });
  const apiUrl = `http://127.0.0.1:${await listen(scope, api)}`;
  const target = await stage.createEmptyDatabase('kills');
  const { database } = target;
  const proxy = await startSettleProxy(scope, target.connectionString);
  const count = async (from: string) =>
    (await database.query<{ n: number }>(`select count(*)::int as n from ${from}`))[0]!.n;
  const countHeld = () => count(`sluice.parked_jobs where state = 'held'`);
  const env = { SLUICE_CONCURRENCY: String(slots) };
  const start = () => stage.startService({ ...target, connectionString: proxy.connectionString }, { env });
  let service = await start();
  await declareUpstream(service.url, 'api', apiUrl, { idempotency_header: null });

  for (const isSilent of [false, true]) {
    const held: number[] = [];
    for (let kill = 0; kill < kills; kill += 1) {
      const heldBefore = await countHeld();
      const missing = Math.max(0, backlog - (await count('sluice.ready_jobs')));
      await submitAll(service.url, batches('api', `${isSilent}-${kill}`, missing));
      const goal = arrived.length + 100 + Math.random() * 300;
      await eventually('calls', () => arrived.length > goal);
      if (isSilent) await proxy.silenceNextSettle().then(() => clock.sleep(silenceMs));
      service.kill('SIGKILL');
      await service.exited;
      // A statement that was on its way may still commit.
      await eventually('the sessions to end', () => proxy.connections() === 0);
      await database.query(`update sluice.workers set lease_expires_at = clock_timestamp() - interval '1 second'`);
      const left = `sluice.running_jobs where worker_id = '${service.workerId}'`;
      service = await start();
      await eventually('the jobs to be taken back', async () => (await count(left)) === 0);
      held.push((await countHeld()) - heldBefore);
    }
    const what = isSilent ? `${kills} kills after a settle fell silent` : `${kills} kills`;
    scene.check(Math.max(...held) <= slots, `${what}: each holds at most ${slots} jobs`, held.join(' '));
  }
  await service.stop();
  const twice = arrived.length - new Set(arrived).size;
  scene.check(twice === 0, 'no job arrives twice', `${twice} of ${arrived.length} calls`);
}

/** Passes connections on to PostgreSQL. On request, it drops the next settle and all that follows on its connection. */
async function startSettleProxy(scope: Scope, connectionString: string) {
  const url = new URL(connectionString);
  const { hostname, port } = url;
  const open = new Set<Socket>();
  let onSettle: (() => void) | undefined;
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: hostname, port: Number(port), noDelay: true });
    open.add(far);
    let isSilent = false;
    near.on('data', (piece: Buffer) => {
      if (onSettle !== undefined && piece.includes('settle')) {
        isSilent = true;
        onSettle();
        onSettle = undefined;
      }
      if (!isSilent) far.write(piece);
    });
    far.on('data', (piece: Buffer) => near.destroyed || near.write(piece));
    near.on('error', () => undefined).once('close', () => far.end());
    far.on('error', () => undefined).once('close', () => open.delete(far) && near.destroy());
  });
  scope.teardown(() => {
    for (const socket of open) socket.destroy();
    server.close();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  url.host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    connectionString: url.href,
    connections: () => open.size,
    silenceNextSettle: () =>
      new Promise<void>((resolve) => {
        onSettle = resolve;
      }),
  };
}
