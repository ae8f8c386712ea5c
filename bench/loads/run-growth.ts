/**
 * `sluice run` without a service, with `--jobs` rows and with ten times as many, each in a new folder. The API answers at once.
 * A dry run then plans the unchanged table. The time is that of the whole command. The memory is the peak resident size of its
 * process, without PostgreSQL.
 */

import { join } from 'node:path';
import { systemClock as clock } from '../../src/system/clock.ts';
import { type TableRun, tableRun } from '../../test/support/table-run.ts';
import { inSeconds, type Options, type Scene } from './scene.ts';

const tellPeak = `process.on('exit', () => console.error('peak', process.resourceUsage().maxRSS))`;
const maxTimes = { first: 11, plan: 12 };
const titles = { first: 'the first run', plan: 'the plan' };

export async function runGrowth(scene: Scene, { jobs }: Options): Promise<void> {
  const small = await measure(scene, jobs);
  const large = await measure(scene, jobs * 10);
  for (const part of ['first', 'plan'] as const) {
    const [time, memory] = [large[part].ms / small[part].ms, large[part].megabytes / small[part].megabytes];
    const most = maxTimes[part];
    scene.check(time <= most, `${titles[part]}: the time grows at most ${most}-fold`, time.toFixed(2));
    scene.check(memory <= 1.5, `${titles[part]}: the peak memory grows at most 1.5-fold`, memory.toFixed(2));
  }
}

async function measure(scene: Scene, rows: number) {
  const run = await tableRun(scene, join(scene.stage.dist, 'main.js'));
  run.writeRows(1, rows);
  const first = await timed(run, []);
  const answered = first.code === 0 ? run.result().filter((line, at) => line.endsWith(`,new-${at + 1}`)).length : 0;
  scene.check(
    answered === rows && run.calls.length === rows,
    `${rows} rows get one call and their answer`,
    first.words,
  );
  const [firstMs, lastMs] = [run.calls[0]!.atMs - first.startMs, run.calls.at(-1)!.atMs - first.startMs];
  scene.note(`the first call leaves after ${inSeconds(firstMs)}, the last after ${inSeconds(lastMs)}`);
  const plan = await timed(run, ['--dry-run']);
  const isUnchanged = plan.stderr.includes(`${rows} rows: ${rows} unchanged, 0 changed, 0 new; 0 calls`);
  scene.check(isUnchanged && run.calls.length === rows, `the plan finds ${rows} rows unchanged`, plan.words);
  return { first, plan };
}

async function timed(run: TableRun, args: readonly string[]) {
  const startMs = clock.monotonicMs();
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(tellPeak)}` };
  const { code, stderr } = await run.start(args, env).ended;
  const ms = clock.monotonicMs() - startMs;
  const megabytes = Number([...stderr.matchAll(/^peak (\d+)$/gm)].at(-1)?.[1]) / 1024;
  const words = code === 0 ? `${inSeconds(ms)}, ${Math.round(megabytes)} MB` : stderr.slice(-500);
  return { code, stderr, startMs, ms, megabytes, words };
}
