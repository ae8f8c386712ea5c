/**
 * 200 jobs a second, each with a new partition key, under a limit by partition and with a retention of 0 days. Counts the rows of
 * every table every 5 s. A table has levelled off if its peak in the last third of the run is hardly above its earlier
 * peaks. Idle lanes are kept for a minute, so the run takes 6 minutes, or `--minutes` if that is more.
 */
import { items } from '../../bench/calls-to-make.ts';
import type { Database } from '../../src/db/database.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';

const keysPerSecond = 200;
/** Many small batches, so that the tables of batches get many rows too. */
const batchesPerSecond = 10;
const leastMinutes = 6;
const secondsPerCount = 5;
/** The pauses of the sweep and of retention are random, so peaks differ. A table that only grows gains the rows of 120 s. */
const slackSeconds = 40;

export async function newKeys(scene: Scene, { minutes }: Options): Promise<void> {
  const seconds = Math.max(leastMinutes, minutes) * 60;
  const { client, target } = await scene.startFleet({
    env: { SLUICE_RETENTION_DAYS: '0', SLUICE_KEY_RETENTION_DAYS: '0' },
  });
  const upstream = await scene.startUpstream(client, 'api');
  await client.putRateLimit('each', { limit: 10, per: 1, by_partition: true, upstreams: ['api'] });
  const submit = (name: string) => {
    const own = items(name, keysPerSecond / batchesPerSecond).map((item) => ({
      ...item,
      partition_key: item.idempotency_key,
    }));
    const body = JSON.stringify({ defaults: { upstream: 'api', path: '/charges' }, items: own });
    return client.send('POST', '/v1/batches', { body });
  };

  const counts: Array<Record<string, number>> = [];
  const startMs = clock.monotonicMs();
  for (let second = 1; second <= seconds; second += 1) {
    await Promise.all(Array.from({ length: batchesPerSecond }, (_, n) => submit(`${second}-${n}`)));
    if (second % secondsPerCount === 0) counts.push(await countRows(target.database));
    if (second % 60 === 0) scene.note(`after ${second} s: ${counts.at(-1)!.lanes} lanes, ${counts.at(-1)!.jobs} jobs`);
    await clock.sleep(Math.max(0, startMs + second * 1000 - clock.monotonicMs()));
  }
  const jobs = seconds * keysPerSecond;
  const rate = (jobs * 1000) / (clock.monotonicMs() - startMs);
  scene.check(rate >= keysPerSecond * 0.95, 'the keys arrive at their rate', `${rate.toFixed(0)} a second`);
  const called = await waitForCalls(upstream, jobs, 30_000);
  scene.check(called === jobs, 'each job is called once', `${called} of ${jobs}`);

  const third = Math.floor(counts.length / 3);
  for (const table of Object.keys(counts[0]!)) {
    const peaks = [0, 1, 2].map((n) => Math.max(...counts.slice(n * third, (n + 1) * third).map((all) => all[table]!)));
    if (Math.max(...peaks) === 0) continue;
    const slack = slackSeconds * (table.includes('batches') ? batchesPerSecond : keysPerSecond);
    scene.check(
      peaks[2]! <= Math.max(peaks[0]!, peaks[1]!) + slack,
      `${table} levels off`,
      `peaks of ${peaks.join(', ')} rows`,
    );
  }
}

async function countRows(database: Database): Promise<Record<string, number>> {
  const tables = await database.query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'sluice' order by 1`,
  );
  const [counts] = await database.query<Record<string, number>>(
    `select ${tables.map(({ name }) => `(select count(*) from sluice.${name}) as ${name}`).join()}`,
  );
  return counts!;
}
