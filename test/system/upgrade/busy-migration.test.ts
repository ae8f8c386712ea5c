/**
 * Migrations run beside two busy replicas of the older build, whose transactions lock the tables in different orders.
 * `MIGRATIONS=20` runs more of them. The output has their times.
 */

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import t, { type Test } from 'tap';
import type * as Migrate from '../../../src/db/migrate.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { systemClock } from '../../../src/system/clock.ts';
import type { BatchAnswer } from '../../support/client.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { testLogger } from '../../support/log.ts';
import { needsOlderBuild, useOlderBuild } from '../../support/releases/older-build.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';

const migrations = Number(process.env.MIGRATIONS ?? bySize({ small: 2, full: 4 }));

t.test('migrations beside busy replicas cause no deadlock, and no request fails', needsOlderBuild, async (t) => {
  // Twice the default, because a stall of the machine can delay the end of a try.
  const postgres = await useInstalledPostgres(t, { settings: { deadlock_timeout: '2s' } });
  // On a busy machine, a poll can miss its deadline even without a migration.
  const stage = new Stage(t, postgres, { TEST_LONG_DEADLINES: '1' });
  const { dist } = useOlderBuild(t);
  await Promise.all([stage.add({ dist }), stage.add({ dist })]);
  await stage.client.putUpstream('api', (await useUpstream(t)).url);
  const { migrate, addMigration } = await copyMigrator(t);
  const callers = await startCallers(t, stage);

  const times: number[] = [];
  for (let n = 0; n < migrations; n += 1) {
    await callers.areServed();
    addMigration(`LOCK TABLE sluice.jobs, sluice.targets, sluice.rate_limits; CREATE TABLE public.migrated_${n} ()`);
    const sinceMs = systemClock.monotonicMs();
    await migrate(postgres.connectionString, initialQueue, testLogger(), AbortSignal.timeout(hangMs));
    times.push(Math.round(systemClock.monotonicMs() - sinceMs));
    await stage.query(`select from public.migrated_${n}`);
  }
  await callers.areServed();
  t.comment(`milliseconds per migration: ${times.join(' ')}`);
  t.strictSame(await callers.stop(), [], 'no request failed');
  t.notMatch(readFileSync(join(postgres.data, '../log'), 'utf8'), /deadlock detected/);
});

/** This version's `migrate`, with its own folder of migrations. */
async function copyMigrator(t: Test) {
  const folder = t.testdir();
  for (const path of ['drizzle', 'sql', 'package.json']) cpSync(path, join(folder, path), { recursive: true });
  const outfile = join(folder, 'dist/db/migrate.mjs');
  buildSync({ entryPoints: ['src/db/migrate.ts'], outfile, bundle: true, packages: 'external', format: 'esm' });
  const { migrate }: typeof Migrate = await import(pathToFileURL(outfile).href);
  const addMigration = (text: string) => {
    const journal = join(folder, 'drizzle/meta/_journal.json');
    const { entries } = JSON.parse(readFileSync(journal, 'utf8'));
    const entry = { tag: `added_${entries.length}`, when: entries.at(-1).when + 1 };
    writeFileSync(join(folder, `drizzle/${entry.tag}.sql`), text);
    writeFileSync(journal, JSON.stringify({ entries: [...entries, entry] }));
  };
  return { migrate, addMigration };
}

/** Four callers submit ordered events, and six poll the newest one. None of them pauses, or repeats a request. */
async function startCallers(t: Test, stage: Stage) {
  let events = 0;
  const submit = (hasKey: boolean) => {
    events += 1;
    const key = `event-${events}`;
    const items = [
      {
        upstream: 'api',
        method: 'POST',
        path: '/charges',
        idempotency_key: key,
        ordering_key: `record-${events % 20}`,
      },
    ];
    // With this header, an intake begins with another table.
    const headers: Record<string, string> = hasKey ? { 'idempotency-key': key } : {};
    return stage.next().client.call<BatchAnswer>('POST', '/v1/batches', { body: { items }, headers });
  };
  let newest = await submit(false);
  const request = async (caller: number) => {
    if (caller < 4) newest = await submit(caller < 2);
    else if (caller < 8) await stage.next().client.batch(newest.batch_id);
    else await stage.next().client.job(newest.items[0]!.job_id!);
  };
  const failures: string[] = [];
  const served = new Set<number>();
  let isRunning = true;
  const callers = Array.from({ length: 10 }, async (_, caller) => {
    while (isRunning) {
      await request(caller).catch((error) => failures.push(String(error)));
      served.add(caller);
    }
  });
  const stop = async () => {
    isRunning = false;
    await Promise.all(callers);
    return failures;
  };
  t.teardown(stop);
  const areServed = () => {
    served.clear();
    return eventually('a response for each caller', () => served.size === callers.length);
  };
  return { areServed, stop };
}
