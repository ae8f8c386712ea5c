/**
 * The disk that an ended job takes, with its indexes: the growth of Sluice's tables between two sizes, after a VACUUM of each.
 * The first jobs fill what does not grow with their number. Every call succeeds at once.
 */
// cspell:ignore relname relnamespace relkind
import { randomBytes, randomUUID } from 'node:crypto';
import { numberResults } from '../../src/features/results/queries.ts';
import { eventually } from '../../test/support/eventually.ts';
import type { BenchDatabase } from '../stage.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';

const patienceMs = 900_000;
/** So many jobs wait at most, as in a service that keeps up. */
const jobsPerRound = 100;

const shapes = [
  { name: 'single events', batchSize: 1, bodyBytes: 100 },
  { name: 'batches of 100', batchSize: 100, bodyBytes: 100 },
  { name: 'batches of 100', batchSize: 100, bodyBytes: 1_000 },
];

/** `--jobs` is the number of measured jobs of each shape. */
export async function disk(scene: Scene, { jobs }: Options): Promise<void> {
  for (const { name, batchSize, bodyBytes } of shapes) {
    const { client, target, stop } = await scene.startFleet();
    const api = await scene.startUpstream(client, 'api');
    let sent = 0;
    const event = () => ({ idempotency_key: randomUUID(), body: randomBytes(bodyBytes / 2).toString('hex') });
    const sizesAfter = async (total: number) => {
      while (sent < total) {
        for (let nth = 0; nth < jobsPerRound; nth += batchSize)
          await client.submit('api', Array.from({ length: batchSize }, event));
        sent += jobsPerRound;
        await waitForCalls(api, sent, patienceMs);
      }
      const countEnded = async () => (await target.database.query('select from sluice.done_jobs')).length;
      await eventually('all jobs end', async () => (await countEnded()) === sent);
      // Without a reader of the feed, retention would do this later.
      await numberResults(target.database);
      return { jobs: sent, tables: await readSizes(target) };
    };
    const before = await sizesAfter(jobs / 4);
    const after = await sizesAfter(before.jobs + jobs);
    await stop();

    const perJob = [...after.tables]
      .map(([table, bytes]) => ({ table, bytes: (bytes - before.tables.get(table)!) / (after.jobs - before.jobs) }))
      .toSorted((a, b) => b.bytes - a.bytes);
    const total = perJob.reduce((sum, { bytes }) => sum + bytes, 0);
    const largest = perJob.slice(0, 8).map(({ table, bytes }) => `${table} ${bytes.toFixed(0)}`);
    scene.note(`${name}, bodies of ${bodyBytes} bytes: ${total.toFixed(0)} bytes for each job (${largest.join(', ')})`);
  }
}

export async function readSizes({ database }: BenchDatabase): Promise<Map<string, number>> {
  await database.query('vacuum');
  const tables = await database.query<{ name: string; bytes: number }>(
    `select relname::text as name, pg_total_relation_size(oid)::float8 as bytes from pg_class
      where relnamespace = 'sluice'::regnamespace and relkind = 'r'`,
  );
  return new Map(tables.map(({ name, bytes }) => [name, bytes]));
}
