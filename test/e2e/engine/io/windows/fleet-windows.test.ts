/** Rate limits over several replicas, counted by the workers and at the upstream. */
import t, { type Test } from 'tap';
import { fullestInterval } from '../../../../../src/testing/practice-api/fullest-interval.ts';
import type { RequestLog } from '../../../../../src/testing/practice-api/request-log.ts';
import { type Job, keysOf, numberedItems, type TestClient } from '../../../../support/client.ts';
import { addUpstream, assertOneEffectEach, startFleet, waitForLog } from '../../../../support/fleet.ts';
import { crash, type Service, shortLease, startService } from '../../../../support/service.ts';
import { startTcpProxy } from '../../../../support/tcp-proxy.ts';
import { thisFile } from '../../../../support/this-file.ts';

/** Of a rate limit that names none. */
const defaultSlackMs = 25;

/** Every job of the batch with its attempts. */
async function jobsOf(client: TestClient, batchId: string): Promise<Job[]> {
  const jobs: Job[] = [];
  for (const { job_id } of await client.items(batchId)) jobs.push(await client.job(job_id as string));
  return jobs;
}

/** The send times that the workers themselves put on record. */
function sendTimes(jobs: readonly Job[]): number[] {
  return jobs.flatMap(({ attempts }) =>
    attempts.flatMap(({ sent_at }) => (sent_at === null ? [] : [Date.parse(sent_at)])),
  );
}

/**
 * Least and most that calls were on their way, in milliseconds. Only the difference matters to a bound at the upstream: what
 * arrives within some time left within that time and the difference.
 */
function journeys(jobs: readonly Job[], log: RequestLog): { leastMs: number; maxMs: number; spreadMs: number } {
  const arrivals = new Map(log.requests.map(({ jobId, attempt, arrivedAt }) => [`${jobId} ${attempt}`, arrivedAt]));
  const times = jobs.flatMap(({ job_id, attempts }) =>
    attempts.flatMap(({ number, sent_at }) => {
      const arrived = arrivals.get(`${job_id} ${number}`);
      return sent_at === null || arrived === undefined ? [] : [arrived - Date.parse(sent_at)];
    }),
  );
  const [leastMs, maxMs] = [Math.min(...times), Math.max(...times)];
  // A stamp of the API is cut to whole milliseconds, at either end.
  return { leastMs, maxMs, spreadMs: maxMs - leastMs + 2 };
}

/** At most 50 calls in any second, by the stamps of the workers and as the upstream saw them. */
function assertFiftyASecond(t: Test, jobs: readonly Job[], log: RequestLog, slackMs = defaultSlackMs): void {
  const byWorkers = fullestInterval(sendTimes(jobs), 1000).count;
  t.ok(byWorkers <= 50, `${byWorkers} starts in the fullest second by the stamps of the workers`);
  t.ok(byWorkers > 25, 'the calls came near the limit');
  const { leastMs, maxMs, spreadMs } = journeys(jobs, log);
  t.comment(`calls were on their way for ${Math.round(leastMs)} to ${Math.round(maxMs)} ms`);
  // A busy machine delays calls by more than the slack absorbs; the rest comes off the interval in which they are counted.
  const lengthMs = Math.max(1, 1000 - Math.max(0, spreadMs - slackMs));
  const atUpstream = log.maxStartsInAny(lengthMs);
  t.ok(atUpstream <= 50, `${atUpstream} in the fullest ${Math.round(lengthMs)} ms at the upstream`);
}

const { client, services, database } = await startFleet(thisFile, { replicas: 3, env: shortLease });

t.test('limits hold over three replicas', { jobs: 3 }, async (t) => {
  t.test('single jobs, each posted to one of them, 50 a second: never more in any second', async (t) => {
    const upstream = await addUpstream(t, client, 'singles', { perSecond: 50, slackMs: defaultSlackMs });
    const items = numberedItems('single', 120);
    const batchIds: string[] = [];
    const postAll = async (poster: TestClient, own: typeof items) => {
      for (const item of own) batchIds.push((await poster.submit('singles', [item])).batch_id);
    };
    const postToEach = (some: typeof items) =>
      Promise.all(
        services.map(({ client }, n) =>
          postAll(
            client,
            some.filter((_, at) => at % services.length === n),
          ),
        ),
      );
    // A slow machine posts fewer than 50 jobs a second, so most of them wait until more than the limit are there.
    await client.admin.upstreams.pause('singles');
    await postToEach(items.slice(0, 90));
    await client.admin.upstreams.resume('singles');
    await postToEach(items.slice(90));
    const jobs: Job[] = [];
    for (const id of batchIds) {
      await client.waitForBatch(id);
      jobs.push(...(await jobsOf(client, id)));
    }
    const log = await upstream.log();
    assertOneEffectEach(t, log, keysOf(items));
    assertFiftyASecond(t, jobs, log);
  });

  t.test('1 a second: no two starts within a second', async (t) => {
    const slackMs = 250;
    const upstream = await addUpstream(t, client, 'slow', { perSecond: 1, slackMs });
    const items = numberedItems('slow', 4);
    const batch = await client.submit('slow', items);
    await client.waitForBatch(batch.batch_id);
    const log = await upstream.log();
    assertOneEffectEach(t, log, keysOf(items));
    const jobs = await jobsOf(client, batch.batch_id);
    t.equal(fullestInterval(sendTimes(jobs), 1000).count, 1, 'by the stamps of the workers');
    const lengthMs = 1000 - Math.max(0, journeys(jobs, log).spreadMs - slackMs);
    t.ok(lengthMs <= 0 || log.maxStartsInAny(lengthMs) === 1, `in ${Math.round(lengthMs)} ms at the upstream`);
  });

  t.test('a token bucket: at most its burst plus what flows in', async (t) => {
    const [limit, burst] = [20, 10];
    const upstream = await addUpstream(t, client, 'bucket');
    await client.putRateLimit('bucket', { limit, per: 1, algorithm: 'token_bucket', burst, upstreams: ['bucket'] });
    const batch = await client.submit('bucket', numberedItems('bucket', 70));
    await client.waitForBatch(batch.batch_id);
    const log = await upstream.log();
    const jobs = await jobsOf(client, batch.batch_id);
    const { spreadMs } = journeys(jobs, log);
    // A call may leave as late as its permit ends, and permits are as long as claims on this machine need.
    const permitMs = Math.max(
      ...jobs.flatMap(({ attempts }) =>
        attempts.map((at) => Date.parse(at.sent_at ?? at.started_at) - Date.parse(at.started_at)),
      ),
    );
    for (const lengthMs of [100, 500, 1000, 2000]) {
      const bound = Math.floor(burst + (limit * (lengthMs + permitMs + spreadMs)) / 1000);
      const most = log.maxStartsInAny(lengthMs);
      t.ok(most <= bound, `${most} starts in the fullest ${lengthMs} ms, of ${bound} allowed`);
    }
  });
});

t.test('50 a second, two of three replicas killed on the way: never more than 50 in any second', async (t) => {
  const slackMs = 250;
  const upstream = await addUpstream(t, client, 'killed', {
    perSecond: 50,
    slackMs,
    upstream: { faults: { slow: 0.2, slowMs: [50, 400] } },
  });
  // The network holds a third of the requests and responses back for most of the slack.
  let pieces = 0;
  const network = await startTcpProxy(t, upstream.url, { delayMs: () => (++pieces % 3 === 0 ? 0.8 * slackMs : 0) });
  await client.putUpstream('killed', `http://127.0.0.1:${network.port}`);
  const items = numberedItems('order', 200);
  const batch = await client.submit('killed', items);
  for (const [victim, after] of [
    [1, 50],
    [2, 120],
  ] as const) {
    await waitForLog(upstream, (log) => log.requests.length >= after);
    await crash(services[victim] as Service);
    await startService(t, { databaseUrl: database.connectionString });
  }
  await client.waitForBatch(batch.batch_id);
  const log = await upstream.log();
  assertOneEffectEach(t, log, keysOf(items));
  const jobs = await jobsOf(client, batch.batch_id);
  t.ok(sendTimes(jobs).length >= items.length, `${sendTimes(jobs).length} starts on record`);
  assertFiftyASecond(t, jobs, log, slackMs);
});
