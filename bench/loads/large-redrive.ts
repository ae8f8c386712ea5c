/**
 * A redrive of many refused jobs on 1,000 records, while a worker runs and new items arrive for these records.
 * The first failure of each record is a real 403, and the others are copies of its rows.
 * The API judges the order: it must get the values of a record as 1, 2, 3, …
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { systemClock as clock } from '../../src/system/clock.ts';
import { TestClient } from '../../test/support/client.ts';
import { inWords } from '../figures.ts';
import { repeatBatch } from './repeat-batch.ts';
import { residentMb } from './resident-memory.ts';
import { inSeconds, type Options, type Scene } from './scene.ts';

const records = 1_000;
const [fewJobs, manyJobs] = [10_000, 100_000];
const maxGrowthMb = 50;
/** The first pause also lets the redrive begin. A call that came before it would rightly overtake the failures of its record. */
const [arrivalPauseMs, itemsPerArrival] = [250, 25];

export async function largeRedrive(scene: Scene, { seconds = 10 }: Options): Promise<void> {
  const fewMb = await measure(scene, fewJobs, seconds * 1000);
  const manyMb = await measure(scene, manyJobs, seconds * 1000);
  scene.check(
    manyMb - fewMb <= maxGrowthMb,
    `${inWords(manyJobs)} jobs need at most ${maxGrowthMb} MB more memory than ${inWords(fewJobs)}`,
    `the peak grew by ${inWords(manyMb)} MB against ${inWords(fewMb)} MB`,
  );
}

/** Returns how far the peak of resident memory rose in the process that served the redrive. */
async function measure(scene: Scene, jobs: number, watchMs: number): Promise<number> {
  const api = await startApi(scene);
  const target = await scene.stage.createEmptyDatabase(`redrive_${jobs}`);
  const start = (roles: string) => scene.stage.startService(target, { env: { SLUICE_ROLES: roles }, onLine() {} });
  const first = await start('api,worker');
  const firstClient = new TestClient(first.url);
  await firstClient.putUpstream('api', api.url, { timeout_ms: 60_000 });
  const { batch_id } = await firstClient.submit('api', changes(0, records));
  await firstClient.waitForBatch(batch_id, 120_000, (batch) => batch.jobs.failed === records);
  await repeatBatch(target.database, jobs / records);
  await first.stop();
  api.isRepaired = true;

  // New processes, because a process keeps the memory that it once had. The worker's memory is no cost of the redrive.
  const [service, worker] = await Promise.all([start('api'), start('worker')]);
  const client = new TestClient(service.url);
  const beforeMb = await residentMb(service.pid);
  const startMs = clock.monotonicMs();
  let tookMs: number | undefined;
  const redrive = client.admin.redriveDeadLetters({ all: true }).finally(() => {
    tookMs = clock.monotonicMs() - startMs;
  });
  let [submitted, slowestMs] = [jobs, 0];
  const keepSubmitting = async () => {
    for (await clock.sleep(arrivalPauseMs); tookMs === undefined; await clock.sleep(arrivalPauseMs)) {
      const sentMs = clock.monotonicMs();
      await client.submit('api', changes(submitted, itemsPerArrival));
      submitted += itemsPerArrival;
      slowestMs = Math.max(slowestMs, clock.monotonicMs() - sentMs);
    }
  };
  const [{ redriven, skipped }] = await Promise.all([redrive, keepSubmitting()]);
  const growthMb = (await residentMb(service.pid, 'VmHWM')) - beforeMb;
  const endMs = clock.monotonicMs() + watchMs;
  while (api.applied < submitted && clock.monotonicMs() < endMs) await clock.sleep(100);
  await Promise.all([service.stop(), worker.stop()]);

  scene.check(
    redriven === jobs && skipped === 0,
    `a redrive of ${inWords(jobs)} jobs skips none`,
    `${inWords(redriven)} retried and ${inWords(skipped)} skipped in ${inSeconds(tookMs!)}`,
  );
  scene.check(
    api.applied > 0 && api.outOfTurn === 0,
    'each record gets its values in order, without a gap',
    `${inWords(api.outOfTurn)} out of turn among the first ${inWords(api.applied)} of ${inWords(submitted)} calls`,
  );
  scene.note(
    `${inWords(submitted - jobs)} new items arrived meanwhile; the slowest batch took ${inSeconds(slowestMs)}`,
  );
  return growthMb;
}

/** The records take turns. The idempotency key names the value, so that a copy needs no other request. */
function changes(from: number, count: number) {
  return Array.from({ length: count }, (_, offset) => {
    const [record, value] = [(from + offset) % records, Math.floor((from + offset) / records) + 1];
    const path = `/records/${record}`;
    return { idempotency_key: `${record}/${value}`, ordering_key: path, method: 'PUT', path, body: { active: true } };
  });
}

async function startApi(scene: Scene) {
  const api = { url: '', isRepaired: false, applied: 0, outOfTurn: 0 };
  const values = new Map<string, number>();
  const server = createServer(({ headers }, response) => {
    const [record = '', value] = String(headers['idempotency-key']).split('/');
    if (api.isRepaired) {
      api.applied += 1;
      if (Number(value) !== (values.get(record) ?? 0) + 1) api.outOfTurn += 1;
      values.set(record, Number(value));
    }
    response.writeHead(api.isRepaired ? 200 : 403, { 'content-type': 'application/json' }).end('{}');
  });
  // A call that met a closing connection would be in doubt, and would overtake the failures before it.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scene.teardown(() => server.close());
  api.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return api;
}
