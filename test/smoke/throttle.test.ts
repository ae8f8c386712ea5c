/** What a 429 does to a fleet. */
import t from 'tap';
import { numberedItems } from '../support/client.ts';
import { hangMs } from '../support/eventually.ts';
import { addUpstream, assertOneEffectEach, startFleet, waitForLog } from '../support/fleet.ts';
import { strictly } from '../support/patterns.ts';
import { thisFile } from '../support/this-file.ts';
import type { ArrivedRequest } from '../support/upstream.ts';

const retryAfterMs = 2000;
const throttleOnce = {
  times: 1,
  answer: { status: 429, headers: [['Retry-After', String(retryAfterMs / 1000)]] },
} as const;
/** Long enough that calls in flight at once are seen as such. */
const answersAfterMs = 60;
const plainAnswer = { answer: { delayMs: answersAfterMs } } as const;

const { client, database } = await startFleet(thisFile, { replicas: 2 });

/** The first call is throttled, alone; resolves when that is on record and the upstream is closed. */
async function throttleFirst(upstream: string, item: object = {}): Promise<void> {
  const batch = await client.submit(upstream, [{ idempotency_key: `${upstream}-first`, ...item }]);
  const [first] = await client.items(batch.batch_id);
  await client.waitForJob(first?.job_id as string, hangMs, ({ throttles }) => throttles === 1);
}

// They wait for most of their time, so they do that together.
t.test('a 429 over two replicas', { jobs: 4 }, async (t) => {
  for (const [name, limited] of [
    ['limited', 'under a rate limit'],
    ['free', 'without a rate limit'],
  ] as const) {
    t.test(`stops all of them, ${limited}; then one probe`, async (t) => {
      const upstream = await addUpstream(t, client, name, { upstream: { rules: [throttleOnce, plainAnswer] } });
      if (name === 'limited') await client.putRateLimit(name, { limit: 1_000, per: 3_600, upstreams: [name] });
      await throttleFirst(name);
      const items = numberedItems(name, 100);
      const batch = await client.submit(name, items);
      await client.waitForBatch(batch.batch_id);
      const log = await upstream.log();
      assertOneEffectEach(t, log, [`${name}-first`, ...items.map((item) => item.idempotency_key)]);
      const [throttled, probe] = log.requests as [ArrivedRequest, ArrivedRequest];
      // A slow machine can only make these two waits longer.
      const waitedMs = probe.arrivedMs - throttled.arrivedMs;
      t.ok(waitedMs >= retryAfterMs, `the next call came ${Math.round(waitedMs)} ms after the 429`);
      const [refused, first, second] = await database.database.query<{ started_at: Date }>(
        `select a.* from sluice.attempts a join sluice.jobs j on j.id = a.job_id where j.upstream = $1 order by a.started_at`,
        [name],
      );
      // After 500 ms, a probe makes room for more calls. If its replica has stalled, it returns unsent and leaves no attempt.
      const widensAtMs = refused!.started_at.getTime() + retryAfterMs + 500;
      const aloneUntilMs = Math.min(first!.started_at.getTime() + answersAfterMs, widensAtMs);
      t.ok(second!.started_at.getTime() >= aloneUntilMs, 'no call was admitted before the probe could be answered');
    });
  }

  t.test('closes one partition of a by_partition limit, not the other', async (t) => {
    const throttled = { times: 1, answer: { status: 429, headers: [['Retry-After', '900']] } } as const;
    const upstream = await addUpstream(t, client, 'accounts', { upstream: { rules: [throttled] } });
    await client.putRateLimit('accounts', { limit: 50, per: 3_600, by_partition: true, upstreams: ['accounts'] });
    await throttleFirst('accounts', { partition_key: 'a' });
    const submit = (partition: string) =>
      client.submit(
        'accounts',
        numberedItems(partition, 5).map((item) => ({ ...item, partition_key: partition })),
      );
    const [a, b] = [await submit('a'), await submit('b')];
    await client.waitForBatch(b.batch_id);
    t.match(await client.batch(a.batch_id), strictly({ jobs: { ready: 5 } }), 'partition a waits');
    t.equal(await upstream.count(), 1 + 5);
  });

  t.test('with a shorter Retry-After does not reopen a longer cooldown', async (t) => {
    const upstream = await addUpstream(t, client, 'twice', {
      upstream: {
        rules: [
          { key: 'long', times: 1, answer: { gate: 'long', status: 429, headers: [['Retry-After', '900']] } },
          { key: 'short', times: 1, answer: { gate: 'short', status: 429, headers: [['Retry-After', '1']] } },
        ],
      },
    });
    await addUpstream(t, client, 'beside');
    const batch = await client.submit('twice', [{ idempotency_key: 'short' }, { idempotency_key: 'long' }]);
    const [short, long] = await client.items(batch.batch_id);
    const throttled = (item: typeof short) =>
      client.waitForJob(item?.job_id as string, hangMs, ({ throttles }) => throttles === 1);
    await waitForLog(upstream, (log) => log.requests.length === 2);
    await upstream.release('long');
    await throttled(long);
    await upstream.release('short');
    await throttled(short);

    const { cooldowns } = await client.call<{ cooldowns: Array<{ until: string }> }>('GET', '/admin/upstreams/twice');
    const { attempts } = await client.job(long?.job_id as string);
    const leastUntil = Date.parse(attempts[0]?.started_at as string) + 900_000;
    t.ok(Date.parse(cooldowns[0]?.until as string) >= leastUntil, 'the longer one still holds');

    const next = await client.submit('twice', [{ idempotency_key: 'next' }]);
    const elsewhere = await client.submit('beside', [{ idempotency_key: 'elsewhere' }]);
    await client.waitForBatch(elsewhere.batch_id);
    const status = await client.batch(next.batch_id);
    t.match(
      status,
      strictly({ jobs: { ready: 1 } }),
      'a job that came later waits too, while another upstream is served',
    );
  });
});
