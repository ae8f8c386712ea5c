/** No quota idles after a worker has been idle for an hour. Its clock moves only in the steps of the test. */
import t, { type Test } from 'tap';
import { Notices } from '../../../../../src/db/notices.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { Metrics } from '../../../../../src/system/metrics.ts';
import { useClaims } from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';
import { testLogger } from '../../../../support/log.ts';
import { SteppedClock } from '../../../../support/stepped-clock.ts';
import { startTcpProxy } from '../../../../support/tcp-proxy.ts';
import { useUpstream } from '../../../../support/upstream.ts';
import { startWorker } from '../../../../support/worker.ts';

async function idleForAnHour(t: Test) {
  const upstream = await useUpstream(t);
  const store = await useClaims(t);
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  await store.putLimit('api', { limit: 10, per: 3_600, upstreams: ['api'] });
  const proxy = await startTcpProxy(t, store.connectionString);
  const notices = new Notices({ ...store, ...proxy, logger: testLogger(), clock: systemClock });
  t.teardown(() => notices.stop());
  await notices.start();
  const [clock, metrics] = [new SteppedClock(), new Metrics()];
  const claims = t.capture(metrics, 'observe', metrics.observe);
  const worker = await startWorker(t, { ...store, clock, metrics, leaseSeconds: 86_400 });
  notices.onWork(() => worker.wake());
  // The drain needs a clock that moves.
  t.teardown(() => void setInterval(() => void clock.pass(10), 10).unref());
  for (let step = 0; step <= 12; step += 1) {
    if (step > 0) await clock.pass(300_000);
    await eventually('a claim', () => claims.calls.length > step);
  }
  const isCalled = () => upstream.log.requests.length > 0;
  return { ...store, clock, proxy, notices, called: () => eventually('the call', isCalled) };
}

t.test('a notification starts a job at once', async (t) => {
  const { database, addJobs, called } = await idleForAnHour(t);
  await addJobs({ count: 1 });
  await database.query(`select pg_notify('sluice_work', 'by another process')`);
  await t.resolves(called());
});

t.test('when the connection that listens is cut, a job starts within 5 s', async (t) => {
  const { addJobs, clock, proxy, notices, called } = await idleForAnHour(t);
  proxy.refuse();
  await eventually('the loss', () => !notices.isListening);
  await addJobs({ count: 1 });
  await clock.pass(5_000);
  await t.resolves(called());
});
