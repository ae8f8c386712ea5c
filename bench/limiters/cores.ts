/** The machine's cores during a round: loops that keep them busy, and how busy they were. */
import { spawn } from 'node:child_process';
import { availableParallelism, cpus } from 'node:os';
import type { Scope } from '../../test/support/scope.ts';
import { sum } from './trace.ts';

/** One loop for each core. Each ends by itself, also if this process is killed. */
export function startBusyLoops(scope: Scope, seconds: number): void {
  const code = `while (process.uptime() < ${seconds});`;
  for (let core = 0; core < availableParallelism(); core++) {
    // Linux may share the cores out by session. In ours, a loop would slow Bottleneck more than the replicas.
    const loop = spawn(process.execPath, ['-e', code], { stdio: 'ignore', detached: true });
    scope.teardown(() => loop.kill());
  }
}

/** The function that it gives tells which part of the time since then the cores were busy. */
export function watchCores(): () => number {
  const idleMs = () => sum(cpus().map(({ times }) => times.idle));
  const allMs = () => sum(cpus().flatMap(({ times }) => Object.values(times)));
  const [idleBefore, allBefore] = [idleMs(), allMs()];
  return () => 1 - (idleMs() - idleBefore) / (allMs() - allBefore);
}
