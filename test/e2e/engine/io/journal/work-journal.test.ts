/** One run with every kind of answer: what a person reads in the log, and what Prometheus reads, tell the same story. */
import t from 'tap';
import { claimJobs } from '../../../../../src/engine/io/claim/claim-jobs.ts';
import { Metrics } from '../../../../../src/system/metrics.ts';
import { newWorker } from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';
import { useIntake } from '../../../../support/intake.ts';
import { expectError, testLogger } from '../../../../support/log.ts';
import { strictly } from '../../../../support/patterns.ts';
import { useUpstream } from '../../../../support/upstream.ts';
import { startWorker } from '../../../../support/worker.ts';

expectError(t, /their lanes? stop/);

t.test('failures, throttles and refusals are in the log and in the metrics', async (t) => {
  const upstream = await useUpstream(t, {
    rules: [
      { path: '/bad', answer: { status: 422, body: '{"error":{"message":"No such card"}}' } },
      { path: '/down/*', times: 3, answer: { status: 500 } },
      { path: '/busy/*', times: 1, answer: { status: 429, headers: [['Retry-After', '1']] } },
      { path: '/locked/*', answer: { status: 401, body: '{"error":"Invalid API key"}' } },
    ],
  });
  const metrics = new Metrics();
  const intake = await useIntake(t, { app: { metrics } });
  const retry = { max_attempts: 3, base_ms: 1, cap_ms: 5 };
  for (const name of ['api', 'down', 'busy', 'locked']) {
    const path = name === 'api' ? '' : `/${name}`;
    await intake.putUpstream(name, { base_url: upstream.url + path, allow_private_addresses: true, retry });
  }
  const item = (key: string, more: object = {}) => ({ idempotency_key: key, ...more });
  await intake.submit([item('good')]);
  // Another worker has taken it, and has died.
  const dead = await newWorker(intake.database);
  t.equal((await claimJobs(intake.database, { workerId: dead, slots: 1 })).jobs.length, 1);
  await intake.database.query(`update sluice.workers set lease_expires_at = clock_timestamp() - interval '1 minute'`);
  await intake.submit(
    [
      item('bad', { path: '/bad' }),
      item('late', { expires_at: '2020-01-01T00:00:00Z' }),
      item('down', { upstream: 'down' }),
      item('busy', { upstream: 'busy' }),
      item('locked-1', { upstream: 'locked' }),
      item('locked-2', { upstream: 'locked' }),
      item('locked-3', { upstream: 'locked' }),
    ],
    { correlation_id: 'import-7' },
  );
  const lines: Array<Record<string, unknown>> = [];
  const logger = testLogger('info', { write: (line) => void lines.push(JSON.parse(line)) });
  const worker = await startWorker(t, { connectionString: intake.connectionString, logger, metrics, awake: true });
  const told = (msg: string, upstream: string) => lines.find((line) => line.msg === msg && line.upstream === upstream);
  await eventually('the throttled upstream is well again', () => told('calls to the upstream succeed again', 'busy'));
  await eventually('the job at the upstream that is down has failed', () => told('a job failed', 'down'));
  await eventually('two jobs have succeeded, one of them of the dead worker', async () => {
    const done = await intake.database.query(`select from sluice.done_jobs where state = 'succeeded'`);
    return done.length === 2;
  });
  await eventually('the locked upstream is stopped', async () => {
    const stops = await intake.database.query(`select from sluice.stops where cardinality(refused) = 3`);
    return stops.length === 1;
  });
  await eventually('the rejected job has failed', () => told('a job failed', 'api'));
  // The worker counts an outcome only after the database shows it.
  await worker.drain(10_000);

  const about = { job_id: /^[\da-f-]{36}$/, batch_id: /^[\da-f-]{36}$/, correlation_id: 'import-7' };
  t.match(told('calls to the upstream succeed again', 'busy'), strictly(about));
  const failed = { ...about, reason: 'rejected_by_upstream', status: 422 };
  t.match(told('a job failed', 'api'), strictly({ ...failed, message: 'No such card' }));
  t.match(told('calls to the upstream fail', 'down'), strictly({ ...about, status: 500 }));
  t.match(
    told('the upstream throttles calls: it cools down', 'busy'),
    strictly({ ...about, status: 429, retry_after: '1' }),
  );
  const stop = 'the upstream refuses all calls: their lane stops';
  t.match(told(stop, 'locked'), strictly({ ...about, queue: 'default', status: 401, message: 'Invalid API key' }));
  t.equal(lines.filter(({ msg }) => msg === stop).length, 1, 'once, not for each call');

  // If the first snapshot is slow, the metrics come without it.
  const text = await eventually('metrics with a snapshot', async () => {
    const { body } = await intake.app.app.inject('/metrics');
    return body.includes('sluice_jobs{') && body;
  });
  const value = (series: string) =>
    Number(
      text
        .split('\n')
        .find((line) => line.startsWith(`${series} `))
        ?.split(' ')[1],
    );
  t.same(
    [
      'sluice_attempts_total{upstream="api",outcome="success"}',
      'sluice_attempts_total{upstream="api",outcome="rejected"}',
      'sluice_attempts_total{upstream="api",outcome="unknown"}',
      'sluice_attempts_total{upstream="api",outcome="timeout"}',
      'sluice_attempts_total{upstream="down",outcome="error"}',
      'sluice_attempts_total{upstream="busy",outcome="throttled"}',
      'sluice_jobs_terminal_total{state="succeeded",reason=""}',
      'sluice_jobs_terminal_total{state="failed",reason="rejected_by_upstream"}',
      'sluice_jobs_terminal_total{state="failed",reason="attempts_exhausted"}',
      'sluice_jobs_terminal_total{state="expired",reason="expired"}',
      'sluice_batch_items_total{verdict="accepted"}',
      'sluice_jobs{state="ready"}',
      'sluice_jobs{state="failed"}',
      'sluice_cooldown_seconds{upstream="api"}',
      'sluice_lease_expirations_total',
    ].map(value),
    [1, 1, 1, 0, 3, 1, 2, 1, 1, 1, 8, 3, 2, 0, 1],
  );
  t.ok(value('sluice_slot_wait_seconds_count') >= 8);
  t.ok(value('sluice_attempt_duration_seconds_count{upstream="down"}') === 3);
  t.ok(value('sluice_claim_seconds_count') >= 1);
});
