/** A table of 2,000 rows goes through `sluice run` to nginx and back, with three kills. Needs nginx. */
import { join } from 'node:path';
import { runKilledAgainstNginx } from '../real/killed-run.ts';
import type { Scene } from './scene.ts';

const [rows, kills, concurrency] = [2_000, 3, 8];

export async function runNginx(scene: Scene): Promise<void> {
  const { stage } = scene;
  const scope = { teardown: (work: () => unknown) => stage.onClose(async () => work()) };
  const plan = { program: join(stage.dist, 'main.js'), rows, kills, concurrency };
  const { callsAtKills, code, twice, succeeded, held } = await runKilledAgainstNginx(scope, plan);
  scene.note(`kills after ${callsAtKills.join(', ')} calls`);
  scene.check(twice.length === 0, "no row is twice in nginx's log", `${twice.length}`);
  scene.check(succeeded + held === rows, 'each row has its answer or is held', `${succeeded} and ${held} of ${rows}`);
  scene.check(held <= kills * concurrency, `at most ${kills * concurrency} rows are held`, `${held}`);
  scene.check(code === (held === 0 ? 0 : 5), 'the exit code tells', `${code}`);
}
