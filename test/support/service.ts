/**
 * Real service processes for tests: the program itself, with a port of its own, on a database of the test's choice. What
 * still runs at the end of the test is stopped then, and killed if it does not stop. Waits for the process's own ready line,
 * never for a time.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { Exit, Replica } from '../../src/cli/demo/replica.ts';
import { wantsLongDeadlines } from '../../src/config.ts';
import { systemClock } from '../../src/system/clock.ts';
import { startReplica } from './built.ts';
import { TestClient } from './client.ts';
import { hangMs } from './eventually.ts';
import { serviceUrl } from './given-server.ts';
import { checkLogLine } from './log.ts';
import { inherited } from './program.ts';

/** A line of a log: JSON, or text from somewhere below it. */
export interface LogLine {
  readonly msg?: string;
  readonly level?: number;
  readonly [field: string]: unknown;
}

export interface Service extends Replica {
  readonly client: TestClient;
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

/** The default of tests: a busy machine must not cost a service its lease, and its calls with it. */
export const longLease = { SLUICE_LEASE_SECONDS: wantsLongDeadlines() ? '3600' : '60' } as const;

/** For a service that is killed, so that its jobs come back while the test waits. It outlasts a stall of the machine. */
export const shortLease = { SLUICE_LEASE_SECONDS: '6' } as const;

export async function startService(t: Test, options: ServiceOptions): Promise<Service> {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-service-'));
  const lines: LogLine[] = [];
  const watchers = new Set<() => void>();
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const replica = await startReplica({
    environment: {
      ...inherited(),
      ...(options.databaseUrl !== undefined && { DATABASE_URL: serviceUrl(options.databaseUrl) }),
      HOST: '127.0.0.1',
      PORT: '0',
      ...longLease,
      // A stall of the machine looks like an overload, and would be answered with 503.
      SLUICE_SHED_DELAY_MS: '0',
      ...options.env,
    },
    // The optimising compiler costs more than it saves in a process that lives for seconds.
    nodeFlags: ['--no-opt'],
    cwd: folder,
    readyWithinMs: 2 * hangMs,
    onLine(line) {
      checkLogLine(line);
      lines.push(parseLine(line));
      for (const watch of watchers) watch();
    },
  });
  // In order, where it still runs: only then does it leave its measures for the coverage.
  t.teardown(() => replica.stop());
  return {
    ...replica,
    client: new TestClient(replica.url, options.env?.SLUICE_ADMIN_KEY),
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
