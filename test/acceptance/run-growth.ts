/**
 * `sluice run` without a service, with `--jobs` rows and with ten times as many, each in a new folder. The API answers at once.
 * The time is that of the whole command. The memory is the peak resident size of its process, without PostgreSQL.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { runOnStage } from './run-kills.ts';
import { inSeconds, type Options, type Scene } from './scene.ts';

const tellPeak = `process.on('exit', () => console.error('peak', process.resourceUsage().maxRSS))`;

export async function runGrowth(scene: Scene, { jobs }: Options): Promise<void> {
  const small = await measure(scene, jobs);
  const large = await measure(scene, jobs * 10);
  const [time, memory] = [large.ms / small.ms, large.megabytes / small.megabytes];
  scene.check(time <= 11, 'the time grows at most 11-fold', time.toFixed(2));
  scene.check(memory <= 1.5, 'the peak memory grows at most 1.5-fold', memory.toFixed(2));
}

async function measure(scene: Scene, rows: number) {
  const run = await runOnStage(scene);
  run.writeRows(1, rows);
  const startMs = clock.monotonicMs();
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(tellPeak)}` };
  const { code, stderr } = await run.start([], env).ended;
  const ms = clock.monotonicMs() - startMs;
  const megabytes = Number([...stderr.matchAll(/^peak (\d+)$/gm)].at(-1)?.[1]) / 1024;
  const answered = code === 0 ? run.result().filter((line, at) => line.endsWith(`,new-${at + 1}`)).length : 0;
  scene.check(
    answered === rows && run.calls.length === rows,
    `${rows} rows get one call and their answer`,
    code === 0 ? `${inSeconds(ms)}, ${Math.round(megabytes)} MB` : stderr.slice(-500),
  );
  const [first, last] = [run.calls[0]!.atMs - startMs, run.calls.at(-1)!.atMs - startMs];
  scene.note(`the first call leaves after ${inSeconds(first)}, the last after ${inSeconds(last)}`);
  return { ms, megabytes };
}
