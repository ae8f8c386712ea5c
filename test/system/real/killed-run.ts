/** `sluice run` without a service sends a table to nginx, gets SIGKILL on the way, and is started again. nginx's log is the judge. */
import { eventually } from '../../support/eventually.ts';
import type { Scope } from '../../support/scope.ts';
import { startIn, tableRun } from '../../support/table-run.ts';
import { startNginx } from './real-server.ts';

export interface KilledRun {
  /** The path of `main.js`. */
  readonly program: string;
  readonly rows: number;
  readonly kills: number;
  readonly concurrency: number;
}

export interface KilledRunResult {
  /** How many calls nginx had logged after each kill. */
  readonly callsAtKills: readonly number[];
  /** Of the last run, which is not killed. */
  readonly code: number | null;
  /** The ids of rows that nginx has logged more than once. */
  readonly twice: readonly number[];
  /** Rows of the output that nginx has logged, and that have its answer. */
  readonly succeeded: number;
  readonly held: number;
}

export async function runKilledAgainstNginx(scope: Scope, plan: KilledRun): Promise<KilledRunResult> {
  const { program, rows, kills, concurrency } = plan;
  const nginx = await startNginx(
    scope,
    (port) => `log_format ids '$id';
      server {
        listen 127.0.0.1:${port}; access_log calls.log ids; default_type application/json;
        location ~ ^/customers/(?<id>[0-9]+)$ { return 201 '{"id":"new-$id"}'; }
      }`,
  );
  const logged = async () => (await nginx.read('calls.log')).split('\n').filter(Boolean).map(Number);
  const run = await tableRun(scope, program);
  run.writeRows(1, rows);
  const to = `POST http://127.0.0.1:${nginx.port}/customers/{id}`;
  const flags = [
    '--add',
    'new_id=/id',
    '--out',
    'result.csv',
    '--rate',
    '1000/s',
    '--concurrency',
    String(concurrency),
  ];
  const start = () => startIn(scope, run.folder, [program, 'run', 'rows.csv', '--to', to, ...flags]);

  const callsAtKills: number[] = [];
  for (let kill = 1; kill <= kills; kill += 1) {
    const { child, ended } = start();
    const isDue = async () => child.exitCode !== null || (await logged()).length >= (rows * kill) / (kills + 2);
    await eventually('calls', isDue, 120_000);
    child.kill('SIGKILL');
    const { code, stderr } = await ended;
    if (code !== null) throw new Error(`the run ended with ${code} before its kill: ${stderr}`);
    callsAtKills.push((await logged()).length);
  }
  const { code } = await start().ended;
  await nginx.stop();
  const ids = await logged();
  const result = run.result();
  const isAnswered = (line: string, id: number) => line.startsWith(`${id},`) && line.split(',').includes(`new-${id}`);
  return {
    callsAtKills,
    code,
    twice: ids.filter((id, at) => ids.indexOf(id) !== at),
    succeeded: result.filter((line, at) => isAnswered(line, at + 1) && ids.includes(at + 1)).length,
    held: result.filter((line) => line.includes(',held,')).length,
  };
}
