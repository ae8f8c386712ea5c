/**
 * Real service processes for tests: the program itself, with a port of its own, on a database of the test's choice. What
 * still runs at the end of the test is stopped then, and killed if it does not stop. Waits for the process's own ready line,
 * never for a time.
 */

import type { Test } from 'tap';
import type { Exit } from '../../src/cli/demo/replica.ts';
import { systemClock } from '../../src/system/clock.ts';
import { hangMs } from './eventually.ts';
import { checkLogLine } from './log.ts';
import { type Member, Stage } from './stage.ts';

/** A line of a log: JSON, or text from somewhere below it. */
export interface LogLine {
  readonly msg?: string;
  readonly level?: number;
  readonly [field: string]: unknown;
}

export interface Service extends Member {
  /** Everything it has logged so far. */
  readonly lines: readonly LogLine[];
  /** Resolves with the first line, logged already or later, that fulfils the condition; rejects after `timeoutMs`. */
  waitForLine(condition: (line: LogLine) => boolean, timeoutMs?: number): Promise<LogLine>;
}

export interface ServiceOptions {
  /** Absent: `env` names the database. */
  readonly databaseUrl?: string;
  /** Beside the defaults of the program and those that the tests need. */
  readonly env?: Readonly<Record<string, string>>;
}

/** For a service that is killed, so that its jobs come back while the test waits. It outlasts a stall of the machine. */
export const shortLease = { SLUICE_LEASE_SECONDS: '6' } as const;

export async function startService(t: Test, options: ServiceOptions): Promise<Service> {
  const lines: LogLine[] = [];
  const watchers = new Set<() => void>();
  const replica = await new Stage(t, { connectionString: options.databaseUrl }, options.env).add({
    onLine(line) {
      checkLogLine(line);
      lines.push(parseLine(line));
      for (const watch of watchers) watch();
    },
  });
  return {
    ...replica,
    lines,
    async waitForLine(condition, timeoutMs = hangMs) {
      const found = new AbortController();
      const watch = () => {
        if (lines.some(condition)) found.abort();
      };
      watchers.add(watch);
      watch();
      await systemClock.sleep(timeoutMs, found.signal);
      watchers.delete(watch);
      const line = lines.find(condition);
      if (line === undefined) throw new Error(`no such line in ${timeoutMs} ms; the last: ${lastLines(lines)}`);
      return line;
    },
  };
}

/** All at once on one database, as a deployment would. */
export function startReplicas(t: Test, count: number, options: ServiceOptions): Promise<Service[]> {
  return Promise.all(Array.from({ length: count }, () => startService(t, options)));
}

/** Kills as a crash would, and waits until it is gone. */
export async function crash(service: Service): Promise<Exit> {
  service.kill('SIGKILL');
  return service.exited;
}

function parseLine(line: string): LogLine {
  try {
    return JSON.parse(line) as LogLine;
  } catch {
    return { msg: line };
  }
}

function lastLines(lines: readonly LogLine[]): string {
  return lines
    .slice(-5)
    .map((line) => JSON.stringify(line))
    .join('\n');
}
