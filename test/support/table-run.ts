/** `sluice run` without a service, in a folder of its own, against an API in this process. */
import type { ChildProcess } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { findAccount } from '../../src/db/embedded/embedded-account.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { databaseProcessesIn } from './database-processes.ts';
import { copyMigratedFolder } from './migrated-folder.ts';
import { type Ended, startNode } from './program.ts';
import { type SeenRequest, startRecordingApi } from './recording-api.ts';
import type { Scope } from './scope.ts';
import { makeServerHome } from './server-home.ts';

export interface Call {
  /** The id of the row, from the path. */
  readonly id: number;
  readonly key: unknown;
  readonly atMs: number;
}

export type Respond = (id: number, response: ServerResponse, request: SeenRequest) => void;

export const respondWithId: Respond = (id, response) => response.end(`{"id":"new-${id}"}`);

export interface TableRun {
  readonly folder: string;
  readonly origin: string;
  readonly calls: readonly Call[];
  /** Writes `rows.csv`, with the ids from `first` to `last`. */
  writeRows(first: number, last: number): void;
  /** Starts the command that sends a PATCH for each row. */
  start(
    args?: readonly string[],
    env?: Readonly<Record<string, string>>,
  ): { child: ChildProcess; ended: Promise<Ended> };
  /** The arguments of that command after `run`, with full paths. */
  readonly args: readonly string[];
  /** The lines of the output, without its header. */
  result(): string[];
  /** The pids of PostgreSQL servers and of initdb that work in the folder. */
  databaseProcesses(): number[];
}

/**
 * The folder already has a migrated database, unless the test wants a first start.
 * @param program the path of `main.js`
 */
export async function tableRun(
  t: Scope,
  program: string,
  respond = respondWithId,
  { isFirstStart = false } = {},
): Promise<TableRun> {
  const folder = await makeServerHome(await findAccount('/nowhere'));
  if (!isFirstStart) await copyMigratedFolder(join(folder, '.sluice', 'run', 'postgres'));
  const calls: Call[] = [];
  const { url: origin } = await startRecordingApi(t, (response, request) => {
    const id = Number(request.url.split('/').at(-1));
    calls.push({ id, key: request.headers['idempotency-key'], atMs: clock.monotonicMs() });
    respond(id, response.setHeader('content-type', 'application/json'), request);
  });
  const databaseProcesses = () => databaseProcessesIn(join(folder, '.sluice'));
  t.teardown(() => {
    for (const pid of databaseProcesses()) process.kill(pid, 'SIGQUIT');
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  });
  const target = ['--to', `PATCH ${origin}/customers/{id}`, '--add', 'new_id=/id'];
  return {
    args: [join(folder, 'rows.csv'), ...target, '--out', join(folder, 'result.csv')],
    folder,
    origin,
    calls,
    databaseProcesses,
    writeRows(first, last) {
      const rows = Array.from({ length: last - first + 1 }, (_, at) => `${first + at},Customer ${first + at}\n`);
      writeFileSync(join(folder, 'rows.csv'), `id,name\n${rows.join('')}`);
    },
    start(args = [], env = {}) {
      const command = ['run', 'rows.csv', ...target, '--out', 'result.csv'];
      return startIn(t, folder, [program, ...command, ...args], env);
    },
    result: () => readFileSync(join(folder, 'result.csv'), 'utf8').trimEnd().split('\n').slice(1),
  };
}

/** Runs Node with these arguments. */
export function startIn(t: Scope, cwd: string, args: readonly string[], env: Readonly<Record<string, string>> = {}) {
  return startNode(t, args, { cwd, env });
}
