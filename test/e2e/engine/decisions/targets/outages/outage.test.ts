/** An upstream that is down for a while meets two workers with the default retries. `OUTAGE_SECONDS=60` makes it a long one. */
import { createServer } from 'node:http';
import t from 'tap';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { defaults, useIntake } from '../../../../../support/intake.ts';
import { listen } from '../../../../../support/listen.ts';
import { strictly } from '../../../../../support/patterns.ts';
import { startWorker } from '../../../../../support/worker.ts';

const outageMs = Number(process.env.OUTAGE_SECONDS ?? 2) * 1000;

/** Each job can meet the outage once before it is recognised. Then single calls ask whether it is over. */
const maxProbes = 10;

t.test(
  '50 jobs meet an outage: none fails, and none spends an attempt on it',
  { timeout: outageMs * 3 + 60_000 },
  async (t) => {
    let calls = 0;
    let upFromMs = Number.POSITIVE_INFINITY;
    let probeFailed = false;
    const server = createServer((request, response) => {
      calls += 1;
      upFromMs = Math.min(upFromMs, systemClock.monotonicMs() + outageMs);
      const isUp = probeFailed && systemClock.monotonicMs() >= upFromMs;
      request.resume().on('end', () => {
        if (isUp) response.end('{}');
        else if (calls % 3 === 0) request.socket.destroy();
        else response.writeHead(calls % 3 === 1 ? 500 : 503).end('<h1>down</h1>');
      });
    });
    const base_url = `http://127.0.0.1:${await listen(t, server)}`;
    const intake = await useIntake(t);
    await intake.putUpstream('api', { base_url, allow_private_addresses: true });
    const items = Array.from({ length: 50 }, (_, i) => ({ idempotency_key: `k${i}` }));
    const { body } = await intake.post({ defaults, items });
    for (let replica = 0; replica < 2; replica += 1)
      await startWorker(t, { connectionString: intake.connectionString });
    // On a busy machine, the time alone could pass before enough calls have failed to make it an outage.
    probeFailed = await eventually('a probe to fail', async () => {
      const rows = await intake.database.query(`select 1 from sluice.targets where reason = 'outage' and in_row > 1`);
      return rows.length > 0;
    });
    const batch = async () => (await intake.get<{ status: string }>(`/v1/batches/${body.batch_id}`)).body;
    await eventually('the end', async () => (await batch()).status === 'completed', outageMs * 3 + 30_000);
    t.match(await batch(), strictly({ jobs: { succeeded: 50, failed: 0, held: 0 } }));
    t.same(await intake.database.query('select distinct attempts_used from sluice.done_jobs'), [{ attempts_used: 1 }]);
    t.comment(`${calls - 50} calls met the outage of ${outageMs} ms`);
    t.ok(calls - 50 <= 50 + maxProbes, `${calls - 50} calls met the outage`);
  },
);

t.test('jobs with a short time limit of their own cannot cause an outage', async (t) => {
  const server = createServer((request) => request.resume());
  const base_url = `http://127.0.0.1:${await listen(t, server)}`;
  const intake = await useIntake(t);
  await intake.putUpstream('api', { base_url, allow_private_addresses: true });
  await intake.submit(
    Array.from({ length: 20 }, (_, i) => ({ idempotency_key: `k${i}`, timeout_ms: 1, max_attempts: 1 })),
  );
  await startWorker(t, { connectionString: intake.connectionString });
  await eventually('all calls to end', async () => (await intake.count('attempts')) >= 20);
  t.equal(await intake.count('targets'), 0);
});
