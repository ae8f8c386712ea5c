/**
 * `sluice run` without a service gets SIGKILL ten times, and is started again each time. Half of the kills come at a random time
 * after the start, the first ones while the database is created. The others come after a random number of calls. FUZZ_SEED gives others.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { systemClock as clock } from '../../src/system/clock.ts';
import { eventually } from '../support/eventually.ts';
import { seed } from '../support/seed.ts';
import { type Respond, respondWithId, type TableRun, tableRun } from '../support/table-run.ts';
import { inSeconds, type Scene } from './scene.ts';

const [rows, kills, concurrency] = [600, 10, 4];

const random01 = (name: string) => createHash('sha256').update(`${seed} ${name}`).digest().readUInt32BE() / 2 ** 32;
const slowly: Respond = (...call) => void clock.sleep(20).then(() => respondWithId(...call));

/** A folder and an API for the build under test. */
export function runOnStage({ stage }: Scene, respond?: Respond): Promise<TableRun> {
  const scope = { teardown: (work: () => unknown) => stage.onClose(async () => work()) };
  return tableRun(scope, join(stage.dist, 'main.js'), respond);
}

export async function runKills(scene: Scene): Promise<void> {
  const args = ['--rate', '200/s', '--concurrency', String(concurrency)];
  const undisturbed = await runOnStage(scene, slowly);
  undisturbed.writeRows(1, rows);
  const startMs = clock.monotonicMs();
  await undisturbed.start(args).ended;
  const expected = undisturbed.result();
  const firstCallMs = undisturbed.calls[0]!.atMs - startMs;
  scene.note(`seed ${seed}; undisturbed, the first call leaves after ${inSeconds(firstCallMs)}`);

  for (const mode of ['resend', 'default']) {
    const run = await runOnStage(scene, slowly);
    run.writeRows(1, rows);
    const start = () => run.start(mode === 'resend' ? [...args, '--on-unknown', 'resend'] : args);
    const callsAtKills: number[] = [];
    for (let kill = 0; kill < kills; kill++) {
      const { child, ended } = start();
      const [draw, before] = [random01(`${mode} ${kill}`), run.calls.length];
      if (kill < kills / 2) await clock.sleep((firstCallMs * (draw + Math.min(kill, 1))) / 2);
      else await eventually('calls', () => child.exitCode !== null || run.calls.length > before + draw * 60, 120_000);
      child.kill('SIGKILL');
      const { code, stderr } = await ended;
      if (code !== null) scene.check(false, `${mode}: each run lasts until its kill`, `exit code ${code}: ${stderr}`);
      callsAtKills.push(run.calls.length);
    }
    const [lastStartMs, before] = [clock.monotonicMs(), run.calls.length];
    const { code } = await start().ended;
    scene.note(`${mode}: kills after ${callsAtKills.join(', ')} calls`);
    scene.note(`${mode}: the last run makes its first call after ${inSeconds(run.calls[before]!.atMs - lastStartMs)}`);
    const result = run.result();
    const different = result.filter((line, at) => line !== expected[at]);
    const maxHeld = mode === 'resend' ? 0 : concurrency * new Set(callsAtKills).size;
    scene.check(
      result.length === rows && different.length <= maxHeld && different.every((line) => line.includes(',held,')),
      `${mode}: the output differs in at most ${maxHeld} rows, which are held`,
      `${different.length} of ${result.length} differ`,
    );
    scene.check(code === (different.length === 0 ? 0 : 5), `${mode}: the exit code tells`, `${code}`);
    // An API that honours keys has one effect for each key, any other has one for each call.
    const effects = mode === 'resend' ? new Set(run.calls.map(({ key }) => key)).size : run.calls.length;
    const second = effects - new Set(run.calls.map(({ id }) => id)).size;
    scene.check(second === 0, `${mode}: no second effect`, `${second} in ${run.calls.length} calls`);
    const left = run.databaseProcesses().length;
    scene.check(left === 0, `${mode}: no database process is left`, `${left}`);
  }
}
