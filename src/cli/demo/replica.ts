/**
 * Starts one process of the service, as a user would, and waits for its `ready` line. The demo and the end-to-end tests use it.
 * The log goes to a callback, line by line.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { Environment } from '../../config/variables.ts';
import { systemClock } from '../../system/clock.ts';

export interface ReplicaOptions {
  /** The complete environment of the process. */
  readonly environment: Environment;
  readonly cwd: string;
  /** Flags for Node. Default: none for the built program; for the sources, the flags of this process, which include the loader. */
  readonly nodeFlags?: readonly string[];
  /** Every line of stdout and stderr. */
  readonly onLine: (line: string) => void;
  /** Default 30,000. */
  readonly readyWithinMs?: number;
  /** Starts the process in its own group. Ctrl-C then reaches only the parent, which must stop it. Default: false. */
  readonly ownGroup?: boolean;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface Replica {
  /** `http://…`, without a slash at the end. */
  readonly url: string;
  /** null: the process runs no worker. */
  readonly workerId: string | null;
  readonly pid: number;
  readonly exited: Promise<Exit>;
  kill(signal: NodeJS.Signals): void;
  /** Sends SIGTERM, and SIGKILL after `graceMs` (default 5,000). Resolves when the process has ended. */
  stop(graceMs?: number): Promise<Exit>;
}

/** The process ended or was not ready in time. The message contains its last lines. */
export class ReplicaError extends Error {
  readonly exit: Exit | null;

  constructor(message: string, lastLines: readonly string[], exit: Exit | null) {
    super([`${message}; its last lines:`, ...lastLines.map(inShort)].join('\n  '));
    this.name = 'ReplicaError';
    this.exit = exit;
  }
}

/** The number of log lines in an error. */
const linesInError = 5;

/** Resolves when the process is ready. If it does not get ready, it is stopped, and this rejects with a `ReplicaError`. */
export async function startReplica(options: ReplicaOptions): Promise<Replica> {
  const entry = entryPoint();
  const nodeFlags = options.nodeFlags ?? (entry.endsWith('.ts') ? process.execArgv : []);
  const child = spawn(process.execPath, [...nodeFlags, entry, 'serve'], {
    cwd: options.cwd,
    env: definedOnly(options.environment),
    detached: options.ownGroup ?? false,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const exited = new Promise<Exit>((resolve) => {
    // 'close' comes after all lines were read, 'exit' may come before.
    child.once('close', (code, signal) => resolve({ code, signal }));
  });
  endWithUs(child, exited);
  const lastLines: string[] = [];
  const { promise: ready, resolve: onReady } = Promise.withResolvers<ReadyLine>();
  forEachLine(child, (line) => {
    if (!isOfStack(line)) lastLines.push(line);
    if (lastLines.length > linesInError) lastLines.shift();
    options.onLine(line);
    const found = readyLine(line);
    if (found !== undefined) onReady(found);
  });

  const timeLimit = new AbortController();
  const withinMs = options.readyWithinMs ?? 30_000;
  const first = await Promise.race([
    ready,
    exited,
    systemClock.sleep(withinMs, timeLimit.signal).then(() => 'too late' as const),
  ]);
  timeLimit.abort();
  if (first === 'too late') {
    child.kill('SIGKILL');
    throw new ReplicaError(`a service process was not ready within ${withinMs} ms`, lastLines, await exited);
  }
  if (!('address' in first)) {
    throw new ReplicaError(
      `a service process ended (${first.signal ?? first.code}) before it was ready`,
      lastLines,
      first,
    );
  }
  return {
    url: first.address,
    workerId: first.worker_id,
    pid: child.pid as number,
    exited,
    kill: (signal) => void child.kill(signal),
    stop: (graceMs = 5000) => stop(child, exited, graceMs),
  };
}

const running = new Set<ChildProcess>();

/** Ends the child when this process ends, unless this process is killed with SIGKILL. */
function endWithUs(child: ChildProcess, exited: Promise<Exit>): void {
  if (running.size === 0) process.on('exit', killRunning);
  running.add(child);
  void exited.then(() => {
    running.delete(child);
    if (running.size === 0) process.off('exit', killRunning);
  });
}

function killRunning(): void {
  for (const child of running) child.kill('SIGKILL');
}

async function stop(child: ChildProcess, exited: Promise<Exit>, graceMs: number): Promise<Exit> {
  const gone = new AbortController();
  void exited.then(() => gone.abort());
  child.kill('SIGTERM');
  await systemClock.sleep(graceMs, gone.signal);
  if (!gone.signal.aborted) child.kill('SIGKILL');
  return exited;
}

function isOfStack(line: string): boolean {
  return /^\s+at /.test(line);
}

/** The message of a JSON log line, or the whole line. */
function inShort(line: string): string {
  if (!line.startsWith('{')) return line;
  const { msg, err } = JSON.parse(line) as { msg?: string; err?: { message?: string } };
  return [msg, err?.message].filter((part) => part !== undefined).join(': ');
}

interface ReadyLine {
  readonly address: string;
  readonly worker_id: string | null;
}

function readyLine(line: string): ReadyLine | undefined {
  if (!line.includes('"ready"')) return undefined;
  const { msg, address, worker_id } = JSON.parse(line) as Record<string, unknown>;
  return msg === 'ready'
    ? { address: String(address), worker_id: worker_id === null ? null : String(worker_id) }
    : undefined;
}

function forEachLine(child: ChildProcess, onLine: (line: string) => void): void {
  for (const stream of [child.stdout, child.stderr]) createInterface({ input: stream as Readable }).on('line', onLine);
}

/** The program's entry file: .ts under a loader, .js when built. */
function entryPoint(): string {
  return fileURLToPath(new URL(`../../main${import.meta.url.slice(-3)}`, import.meta.url));
}

function definedOnly(environment: Environment): Record<string, string> {
  const entries = Object.entries(environment).filter((entry): entry is [string, string] => entry[1] !== undefined);
  return Object.fromEntries(entries);
}
