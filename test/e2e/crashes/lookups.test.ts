/** Real processes that die or lose an answer, and an upstream that can be asked what became of it. */
import t from 'tap';
import { numberedItems } from '../../support/client.ts';
import { assertOneEffectEach, startFleet, waitForLog } from '../../support/fleet.ts';
import { strictly } from '../../support/patterns.ts';
import { crash, type Service, startService } from '../../support/service.ts';

const lookupPath = '/lookup?key=';
const lookup = { method: 'POST', path: '/charges', key: '/key', get: `${lookupPath}{key}`, absent_after_s: 0 };
const definition = { on_unknown: 'hold', lookups: [lookup] };

/** Calls that should do the work, and questions, for a key. */
function callsOf(log: Awaited<ReturnType<typeof waitForLog>>, key: string): string {
  return log.requests
    .filter((request) => request.key === key || request.path === `${lookupPath}${key}`)
    .map(({ method }) => method)
    .join(' ');
}

t.test('kill -9 with calls in flight: what had its effect is not called again, what had not is, once', async (t) => {
  const { client, services, upstream, database } = await startFleet(t, {
    definition: { ...definition, timeout_ms: 60_000 },
    upstream: {
      lookupPath,
      rules: [
        { key: 'done', times: 1, answer: { gate: 'never' } },
        { key: 'lost', times: 1, answer: { status: 500, gate: 'never' } },
      ],
    },
  });
  const batch = await client.submit(
    'api',
    ['done', 'lost'].map((key) => ({ idempotency_key: key, body: { key } })),
  );
  await waitForLog(upstream, ({ requests }) => requests.length === 2);
  await crash(services[0] as Service);
  await database.database.query('update sluice.workers set lease_expires_at = now()');

  const next = await startService(t, { databaseUrl: database.connectionString });
  await next.client.waitForBatch(batch.batch_id);
  const log = await upstream.log();
  t.equal(callsOf(log, 'done'), 'POST GET');
  t.equal(callsOf(log, 'lost'), 'POST GET POST');
  assertOneEffectEach(t, log, ['done', 'lost']);

  const [done, lost] = await Promise.all(batch.items.map((item) => next.client.job(item.job_id as string)));
  t.match(
    done,
    strictly({
      state: 'succeeded',
      evidence: 'reconciled',
      response: { status: 200 },
      attempts_used: 1,
      attempts: [{ number: 1, outcome: 'unknown' }],
      reconciliations: [{ at: /^\d{4}-.*Z$/, status: 200, verdict: 'applied' }],
    }),
  );
  t.match(
    lost,
    strictly({
      state: 'succeeded',
      evidence: 'response',
      response: { status: 200 },
      attempts_used: 2,
      attempts: [
        { number: 1, outcome: 'unknown' },
        { number: 2, outcome: 'success' },
      ],
      reconciliations: [{ status: 404, verdict: 'absent' }],
    }),
  );
  const receipt = await next.client.call<{ evidence: string; attempts: number }>('GET', '/v1/receipts?key=done');
  t.match(receipt, strictly({ state: 'succeeded', evidence: 'reconciled', attempts: 1, status: 200 }));
});

t.test(
  'an upstream that deduplicates nothing loses calls before their effect: nothing is held, each is done once',
  async (t) => {
    const { client, upstream } = await startFleet(t, {
      replicas: 2,
      definition: { ...definition, idempotency_header: null },
      upstream: {
        idempotencyHeader: null,
        rules: [
          { path: `${lookupPath}*`, answer: { status: 404 } },
          { path: '/charges', skip: 5, times: 10, answer: { reset: 'before_effect' } },
        ],
      },
    });
    const items = numberedItems('order', 40).map((item) => ({ ...item, body: { key: item.idempotency_key } }));
    const batch = await client.submit('api', items);
    await client.waitForBatch(batch.batch_id);
    const log = await upstream.log();
    t.equal(log.requests.filter(({ method }) => method === 'GET').length, 10);
    t.equal(log.summary().effects, 40);
    t.same(log.doubles(), []);
  },
);
