/**
 * A version with one more migration starts while `pg_dump` runs. The running replica must keep its rate, and the new one must name
 * the dump and get ready after it. `pg_dump` refuses a newer server than itself, so this may need `--server`.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { items } from '../../bench/calls-to-make.ts';
import type { BenchDatabase } from '../../bench/stage.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { TestClient } from '../support/client.ts';
import type { Scene } from './scene.ts';

const callsPerSecond = 50;
const seconds = 20;
const leastShare = 0.8;

export async function migrateBehindBackup(scene: Scene, target: BenchDatabase): Promise<void> {
  const { stage } = scene;
  const running = await stage.startService(target);
  const client = new TestClient(running.url);
  const upstream = await scene.startUpstream(client, 'api');
  await client.putRateLimit('all', { limit: callsPerSecond, per: 1, upstreams: ['api'] });
  await client.submit(
    'api',
    items('backup', 5_000).map((item) => ({ ...item, path: '/charges' })),
  );

  // The dump holds its locks until its output is read.
  const dump = spawn('pg_dump', [target.connectionString], { stdio: ['ignore', 'pipe', 'inherit'] });
  stage.onClose(async () => dump.kill());
  await Promise.race([once(dump.stdout, 'readable'), once(dump, 'error')]);
  if (dump.stdout.readableLength === 0) {
    scene.note('pg_dump is not installed, or cannot dump this server');
    await running.stop();
    return;
  }

  const { dist } = stage;
  stage.dist = await withOneMoreMigration(dirname(dist), join(stage.folder, 'next'));
  const lines: string[] = [];
  const starting = stage.startService(target, { onLine: (line) => lines.push(line) });
  stage.dist = dist;
  const before = await upstream.count();
  await clock.sleep(seconds * 1000);
  const rate = ((await upstream.count()) - before) / seconds;
  const measured = `${rate.toFixed(1)} of ${callsPerSecond} calls/s`;
  scene.check(rate >= callsPerSecond * leastShare, 'the running replica keeps its rate behind a backup', measured);
  const line = lines.find((each) => each.includes('"application":"pg_dump"'));
  scene.check(line !== undefined, 'the new replica names the backup', line ?? 'no such line');
  dump.stdout.resume();
  const [code] = await once(dump, 'close');
  const next = await starting;
  scene.check(code === 0, 'the backup succeeds, and the new replica gets ready', `pg_dump exits with ${code}`);
  await Promise.all([running.stop(), next.stop()]);
}

/** Copies a checkout's build. Returns the `dist` folder of the copy. */
async function withOneMoreMigration(root: string, copy: string): Promise<string> {
  for (const name of ['dist', 'sql', 'drizzle', 'openapi', 'presets', 'package.json']) {
    await cp(join(root, name), join(copy, name), { recursive: true });
  }
  await symlink(join(root, 'node_modules'), join(copy, 'node_modules'));
  const path = join(copy, 'drizzle/meta/_journal.json');
  const journal = JSON.parse(await readFile(path, 'utf8')) as { entries: Array<{ when: number; tag: string }> };
  const last = journal.entries.at(-1)!;
  journal.entries.push({ ...last, when: last.when + 1, tag: 'next' });
  await writeFile(path, JSON.stringify(journal));
  await writeFile(join(copy, 'drizzle/next.sql'), 'ALTER TABLE sluice.jobs ADD COLUMN of_next_version int');
  return join(copy, 'dist');
}
