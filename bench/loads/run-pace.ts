/**
 * 300 rows at 20 calls per second: `sluice run` without a service, beside a script with p-throttle. The API answers after 50 ms,
 * and its clock measures. The command runs twice: the first time creates its database, and the second time has other rows.
 */

import { join } from 'node:path';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { Ended } from '../../test/support/program.ts';
import { respondWithId, startIn, tableRun } from '../../test/support/table-run.ts';
import { inSeconds, type Scene } from './scene.ts';

const [rows, limit] = [300, 20];

const script = (origin: string) => `
  import { readFileSync } from 'node:fs';
  import pThrottle from '${import.meta.resolve('p-throttle')}';
  const rows = readFileSync('rows.csv', 'utf8').trim().split('\\n').slice(1).map((line) => line.split(','));
  const send = pThrottle({ limit: ${limit}, interval: 1000 })(async ([id, name]) => {
    const response = await fetch('${origin}/customers/' + id, { method: 'PATCH', body: JSON.stringify({ name }) });
    return response.json();
  });
  await Promise.all(rows.map(send));`;

export async function runPace(scene: Scene): Promise<void> {
  const run = await tableRun(
    scene,
    join(scene.stage.dist, 'main.js'),
    (...call) => void clock.sleep(50).then(() => respondWithId(...call)),
  );
  const measure = async (name: string, start: () => { ended: Promise<Ended> }) => {
    const before = run.calls.length;
    run.writeRows(before + 1, before + rows);
    const startMs = clock.monotonicMs();
    const { code } = await start().ended;
    const times = run.calls.slice(before).map(({ atMs }) => atMs);
    const [first, last] = [times[0]!, times.at(-1)!];
    const fullest = Math.max(...times.map((from) => times.filter((at) => at >= from && at < from + 1_000).length));
    scene.check(
      code === 0 && times.length === rows,
      `${name} makes ${rows} calls`,
      `start ${inSeconds(first - startMs)}, calls ${inSeconds(last - first)}, stop ${inSeconds(clock.monotonicMs() - last)}, at most ${fullest} in a second`,
    );
    return last - first;
  };
  const scriptMs = await measure('p-throttle', () =>
    startIn(scene, run.folder, ['--input-type=module', '-e', script(run.origin)]),
  );
  for (const name of ['the first run', 'a later run']) {
    const ratio = (await measure(name, () => run.start(['--rate', `${limit}/s`]))) / scriptMs;
    scene.check(
      ratio <= 1.25,
      `${name} takes at most 1.25 times as long from the first to the last call`,
      ratio.toFixed(2),
    );
  }
}
