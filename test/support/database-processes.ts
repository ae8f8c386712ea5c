/** Finds processes without `ps`, which a small container lacks. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isAlive } from '../../src/db/embedded/embedded-process.ts';

/** The pids of PostgreSQL servers and of initdb that work in `dataDir`. Without /proc, only the server of `sluice run`. */
export function databaseProcessesIn(dataDir: string): number[] {
  if (!existsSync('/proc/self/cmdline')) {
    const pid = Number.parseInt(textOf(join(dataDir, 'run', 'postgres', 'data', 'postmaster.pid')), 10);
    return pid > 0 && isAlive(pid) ? [pid] : [];
  }
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && textOf(`/proc/${name}/cmdline`).includes(dataDir))
    .map(Number);
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
