/** The two ways to start `sluice run`, both in the process of the test. A new engine knows no calls, like a new data directory. */
import assert from 'node:assert/strict';
import { Command } from 'commander';
import type { Test } from 'tap';
import { type RunOptions, runOptions } from '../../../src/clients/spreadsheet/commands/run/options.ts';
import { runFile } from '../../../src/clients/spreadsheet/commands/run.ts';
import type { Sender } from '../../../src/engine/io/outbound/send-request.ts';
import { createTestDatabase } from '../database.ts';
import { eventually } from '../eventually.ts';
import { type Intake, useIntake } from '../intake.ts';
import type { Ended } from '../program.ts';
import { OwnScope } from '../scope.ts';
import { startWorker } from '../worker.ts';
import type { ModelApi } from './model-api.ts';

export interface Target {
  readonly api: ModelApi;
  readonly method: string;
  readonly path: string;
  /** Of the upstream at a service. */
  readonly definition?: object;
}

export interface Engine {
  /** Adds the options that name the API. Resolves when no more calls can arrive. */
  run(args: readonly string[], target: Target, killed?: AbortSignal): Promise<Ended>;
  /** Makes the calls that a killed run has left. */
  drain?(): Promise<unknown>;
}

/** Each run starts its own service, which takes about a second. */
export async function withoutService(t: Test): Promise<Engine> {
  const { connectionString } = await createTestDatabase(t, { fresh: true });
  const options = ['--database', connectionString, '--rate', '1000/s'];
  return {
    run: (args, { api, method, path }) => runHere([...args, '--to', `${method} ${api.url}${path}`, ...options]),
  };
}

/**
 * A kill aborts the command, and drops the worker with its calls in flight. The next worker starts only when the next run has
 * submitted, so that run finds calls that still wait.
 */
export async function withService(t: Test): Promise<Engine> {
  const intake = await useIntake(t);
  const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
  t.teardown(() => intake.app.app.server.closeAllConnections());
  const worker = new DroppableWorker(intake);
  t.teardown(() => worker.drop());
  const upstreams = new Map<ModelApi, string>();
  const isIdle = async () => {
    const { body } = await intake.get<{ items: Array<{ state: string }> }>('/v1/jobs?limit=100');
    if (!body.items.some(({ state }) => ['scheduled', 'ready', 'running'].includes(state))) return true;
    await worker.wake();
    return false;
  };
  return {
    drain: () => eventually('no call is left', isIdle),
    async run(args, { api, method, path, definition }, killed = new AbortController().signal) {
      const upstream = upstreams.get(api) ?? `contacts${upstreams.size}`;
      if (!upstreams.has(api))
        await intake.putUpstream(upstream, { base_url: api.url, allow_private_addresses: true, ...definition });
      upstreams.set(api, upstream);
      killed.addEventListener('abort', () => void worker.drop());
      const target = ['--url', url, '--upstream', upstream, '--method', method, '--path', path];
      const output = await runHere([...args, ...target], killed, () => killed.aborted || void worker.wake());
      if (!args.includes('--dry-run')) await eventually('no call waits', () => killed.aborted || isIdle());
      if (killed.aborted) await worker.drop();
      return output;
    },
  };
}

/** Runs `sluice run` in this process. An error gives the code null. */
export async function runHere(
  args: readonly string[],
  signal = new AbortController().signal,
  onProgress = () => {},
): Promise<Ended> {
  const command = runOptions(new Command().argument('<file>')).exitOverride().parse(args, { from: 'user' });
  const said: string[] = [];
  const show = (_done: number, _total: number | null, rest: string) => {
    if (!rest.endsWith('uploaded')) onProgress();
  };
  const view = { show, end() {}, say: (line: string) => void said.push(line) };
  try {
    const { exitCode, result } = await runFile(command.args[0]!, command.opts<RunOptions>(), view, signal);
    return { code: exitCode, stdout: result.join('\n'), stderr: said.join('\n') };
  } catch (error) {
    return { code: null, stdout: '', stderr: [...said, (error as Error).stack].join('\n') };
  }
}

class DroppableWorker {
  readonly #intake: Intake;
  #running: Promise<{ wake(): void; drop(): Promise<void> }> | undefined;
  #dropped: Promise<void> = Promise.resolve();

  constructor(intake: Intake) {
    this.#intake = intake;
  }

  /** Starts a worker if there is none. */
  async wake(): Promise<void> {
    this.#running ??= this.#start();
    (await this.#running).wake();
  }

  drop(): Promise<void> {
    if (this.#running) this.#dropped = this.#running.then((worker) => worker.drop());
    this.#running = undefined;
    return this.#dropped;
  }

  async #start() {
    const scope = new OwnScope();
    let sender!: Sender;
    const around = (given: Sender) => (sender = given);
    // With few slots, a kill leaves some calls in flight and others waiting.
    const pool = await startWorker(scope, { ...this.#intake, concurrency: 2, around });
    scope.teardown(() => Promise.all([pool.drain(0), sender.close()]));
    return { wake: () => pool.wake(), drop: () => scope.close(assert.ifError) };
  }
}
