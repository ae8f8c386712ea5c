/** Runs a command in a real terminal. Needs Linux and python3. */
import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import { eventually } from './eventually.ts';
import { inherited } from './program.ts';

const pseudoTerminal = fileURLToPath(new URL('./pseudo-terminal.py', import.meta.url));

function signalGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal);
  } catch {
    // The group has ended.
  }
}

export async function openTerminal(t: Test, command: readonly string[], cwd: string, env: object = {}) {
  const child = spawn('python3', [pseudoTerminal, ...command], { cwd, env: { ...inherited(), ...env } });
  let screen = '';
  child.stdout.on('data', (piece: Buffer) => {
    screen += piece;
  });
  const codes = text(child.stderr);
  const pid = Number(await eventually('the pid', () => /^(\d+)\n/.exec(screen)?.[1]));
  t.teardown(() => child.kill() && signalGroup(pid, 'SIGKILL'));
  return {
    pid,
    screen: () => screen,
    type: (keys: string) => child.stdin.write(keys),
    /** Resolves when no process is left that was started in the terminal. PostgreSQL can be one of them. */
    nonZeroCodes: async () => (JSON.parse(await codes) as number[]).filter((code) => code !== 0),
    async close() {
      child.stdin.end();
      await eventually('the terminal to close', () => screen.endsWith('\nclosed\n'));
      // A shell passes the signal on to its jobs.
      signalGroup(pid, 'SIGHUP');
    },
    hangUpAgain: () => signalGroup(pid, 'SIGHUP'),
  };
}
