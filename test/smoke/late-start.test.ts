/** A worker that was held up between the claim and the call must not send: its lease or its permit may have ended. */
import t from 'tap';
import { systemClock } from '../../src/system/clock.ts';
import type { FaultPoints } from '../../src/system/fault-points.ts';
import { useClaims } from '../support/claims.ts';
import { eventually, hangMs } from '../support/eventually.ts';
import { useUpstream } from '../support/upstream.ts';
import { behind, Gate, startWorker } from '../support/worker.ts';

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
  await first.drain(hangMs);

  t.equal(upstream.log.requests.length, 1, 'the other one sent it, and nobody else');
  t.same(await store.database.query('select state, calls, attempts_used from sluice.done_jobs'), [
    { state: 'succeeded', calls: 2, attempts_used: 2 },
  ]);
});

t.test('calls whose permits have ended are not sent: they spend nothing, and are admitted again', async (t) => {
  const upstream = await useUpstream(t);
  const store = await useClaims(t);
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  await store.putLimit('all', { limit: 5, per: 3_600, upstreams: ['api'] });
  await store.addJobs({ count: 15 });
  const gate = new Gate();
  let suspendedMs = 0;
  const clock = { ...systemClock, wallMs: () => Date.now() + suspendedMs };
  await startWorker(t, { connectionString: store.connectionString, clock, around: behind(gate), awake: true });
  await eventually('the first five are claimed and stopped', () => gate.waiting === 5);
  const [{ now }] = await store.database.query('select clock_timestamp()::text as now');
  suspendedMs = 3_600_000;
  gate.open();

  const done = () => store.database.query('select state, attempts_used, calls from sluice.done_jobs');
  await eventually('five are done', async () => (await done()).length >= 5);
  t.strictSame(await done(), Array(5).fill({ state: 'succeeded', attempts_used: 1, calls: 1 }));
  t.equal(upstream.log.requests.length, 5);
  const late = await store.database.query('select from sluice.attempts where started_at < $1 and status = 200', [now]);
  t.equal(late.length, 0, 'no call left under its first permit');
  t.ok(gate.waiting >= 10, 'each was claimed again');
});
