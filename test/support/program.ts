/** The built program as a process: what it says, and how it ends. Killed when its test ends. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { checkLogLine } from './log.ts';
import { programFile } from './quick-program.ts';
import type { Scope } from './scope.ts';

/** In a process that lives for seconds, the optimising compilers and early garbage collections cost more than they save. */
export const shortLifeFlags = [
  '--no-opt',
  '--liftoff-only',
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--initial-old-space-size=256',
];

export interface Ended {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunningProgram {
  readonly child: ChildProcess;
  readonly ended: Promise<Ended>;
  /** Its standard output so far. */
  said(): string;
}

/** Runs `sluice` with these arguments. */
export function startProgram(
  t: Scope,
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: Readonly<Record<string, string>> } = {},
): RunningProgram {
  return startNode(t, [programFile(), ...args], options);
}

/** Runs Node with these arguments. */
export function startNode(
  t: Scope,
  args: readonly string[],
  { cwd, env }: { readonly cwd?: string; readonly env?: Readonly<Record<string, string>> } = {},
): RunningProgram {
  const child = spawn(process.execPath, [...shortLifeFlags, ...args], { cwd, env: { ...inherited(), ...env } });
  let [stdout, stderr] = ['', ''];
  child.stdout.on('data', (piece: Buffer) => {
    stdout += piece;
  });
  child.stderr.on('data', (piece: Buffer) => {
    stderr += piece;
  });
  const ended = once(child, 'close').then(([code]) => {
    for (const line of `${stdout}\n${stderr}`.split('\n')) checkLogLine(line);
    return { code, stdout, stderr };
  });
  t.teardown(async () => {
    child.kill('SIGKILL');
    await ended;
  });
  return { child, ended, said: () => stdout };
}

/** What a process needs to run and to be measured; nothing that would configure the service. */
export function inherited(): Record<string, string | undefined> {
  const names = ['PATH', 'HOME', 'TMPDIR', 'NODE_V8_COVERAGE', 'TEST_LONG_DEADLINES'];
  return Object.fromEntries(names.map((name) => [name, process.env[name]]));
}
