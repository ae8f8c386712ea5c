/** A worker that was held up between the claim and the call must not send: its lease or its permit may have ended. */
import t from 'tap';
import { fullestInterval } from '../../src/simulator/fullest-interval.ts';
import type { FaultPoints } from '../../src/system/fault-points.ts';
import { useClaims } from '../support/claims.ts';
import { eventually } from '../support/eventually.ts';
import { useUpstream } from '../support/upstream.ts';
import { behind, Gate, notingStarts, startWorker } from '../support/worker.ts';

t.test('what was claimed before a break of the lease is not sent after it, with no rate limit either', async (t) => {
  const upstream = await useUpstream(t);
  const store = await useClaims(t);
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  await store.addJobs({ count: 1 });
  const gate = new Gate();
  const slowAnswers: FaultPoints = { pass: (point) => (point === 'claim.after' ? gate.pass() : undefined) };
  const first = await startWorker(t, {
    connectionString: store.connectionString,
    leaseSeconds: 3,
    faultPoints: slowAnswers,
  });
  await eventually('the first worker has a job, and does not know it yet', () => gate.waiting === 1);

  await startWorker(t, { connectionString: store.connectionString, awake: true });
  await eventually('its job is taken back and done by the other', async () => {
    await store.database.query(
      `update sluice.workers set lease_expires_at = clock_timestamp() - interval '1 second' where id = $1`,
      [first.workerId],
    );
    return (await store.database.query('select 1 from sluice.done_jobs')).length === 1;
  });
  const leaseEnds = async () => {
    const [row] = await store.database.query<{ ends: string; live: boolean }>(
      `select lease_expires_at::text as ends, lease_expires_at > clock_timestamp() as live from sluice.workers where id = $1`,
      [first.workerId],
    );
    return row!.live && row!.ends;
  };
  const renewed = await eventually('its lease holds again', leaseEnds);
  await eventually('and it knows', async () => ![false, renewed].includes(await leaseEnds()));
  gate.open();
  await first.drain(10_000);

  t.equal(upstream.log.requests.length, 1, 'the other one sent it, and nobody else');
  t.same(await store.database.query('select state, calls, attempts_used from sluice.done_jobs'), [
    { state: 'succeeded', calls: 2, attempts_used: 2 },
  ]);
});

t.test(
  'a worker stopped between claim and send lets its permits go: the bound holds, nothing is spent, the jobs run later',
  async (t) => {
    const upstream = await useUpstream(t);
    const store = await useClaims(t);
    await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
    const done = () =>
      store.database.query<{ state: string; attempts_used: number; calls: number }>('select * from sluice.done_jobs');
    await store.putLimit('all', { limit: 5, per: 1, upstreams: ['api'] });
    await store.addJobs({ count: 15 });
    const gate = new Gate();
    const startsMs: number[] = [];
    const noting = notingStarts(startsMs);
    await startWorker(t, {
      connectionString: store.connectionString,
      concurrency: 5,
      around: (sender) => behind(gate)(noting(sender)),
    });
    await eventually('the first five are claimed and stopped', () => gate.waiting === 5);
    // Another worker uses the windows that follow, while the first still holds what it was admitted three windows ago.
    await startWorker(t, { connectionString: store.connectionString, around: noting });
    await eventually('the other worker has done the other ten', async () => (await done()).length === 10);
    gate.open();
    await eventually('all are done', async () => (await done()).length === 15);
    t.same([startsMs.length, upstream.log.requests.length], [15, 15]);
    const most = fullestInterval(startsMs, 1_000).count;
    t.ok(most <= 5, `at most ${most} in any second`);
    t.ok((await done()).every((job) => job.state === 'succeeded' && job.attempts_used === 1 && job.calls === 1));
    t.equal(upstream.log.doubles().length, 0);
  },
);
