/** A worker pool in the test's own process, on a real store and with real calls to an upstream on loopback. */

import { wantsLongDeadlines } from '../../src/config.ts';
import { type Database, openDatabase } from '../../src/db/database.ts';
import type { Recalls } from '../../src/db/notices.ts';
import type { Vault } from '../../src/engine/decisions/credentials/vault.ts';
import type { CallTracer } from '../../src/engine/io/attempt/run-attempt.ts';
import type { SecretWatch } from '../../src/engine/io/credentials/secret-watch.ts';
import { DutyLoop } from '../../src/engine/io/duties/duty-loop.ts';
import { WorkJournal } from '../../src/engine/io/journal/work-journal.ts';
import { createSender, type Sender } from '../../src/engine/io/outbound/send-request.ts';
import { WorkerPool } from '../../src/engine/worker/worker-pool.ts';
import { createChores } from '../../src/features/chores.ts';
import { type Clock, systemClock } from '../../src/system/clock.ts';
import { type FaultPoints, noFaultPoints } from '../../src/system/fault-points.ts';
import type { Logger } from '../../src/system/logger.ts';
import { MemoryBudget } from '../../src/system/memory-budget.ts';
import { Metrics } from '../../src/system/metrics.ts';
import { testLogger } from './log.ts';
import type { Scope } from './scope.ts';

const chores = createChores({ retentionDays: 30, keyRetentionDays: 7 });

export interface WorkerOptions {
  readonly connectionString: string;
  readonly concurrency?: number;
  readonly leaseSeconds?: number;
  /** Looks for jobs five times a second. Otherwise, with no connection that listens, it may take five seconds to find one. */
  readonly awake?: boolean;
  /** Of the worker, not of its sender. */
  readonly clock?: Clock;
  /** Default: no notifications arrive. */
  readonly recalls?: Recalls | undefined;
  /** Stands between the worker and the real sender. */
  readonly around?: (sender: Sender) => Sender;
  readonly faultPoints?: FaultPoints;
  readonly memory?: MemoryBudget;
  /** Default: no secret is set. */
  readonly readSecret?: (name: string) => string | undefined;
  /** As SLUICE_SECRETS lists them; only the path of `base_url` needs them. */
  readonly secretNames?: ReadonlySet<string>;
  readonly vault?: Vault;
  readonly secretWatch?: SecretWatch;
  /** Default: silent. */
  readonly logger?: Logger;
  readonly metrics?: Metrics;
  /** Makes the tracer; default: tracing is off. */
  readonly trace?: (database: Database) => CallTracer;
}

/** Started, with a pool of 2 connections of its own; drained when the test ends. */
export async function startWorker(t: Scope, options: WorkerOptions): Promise<WorkerPool> {
  const {
    connectionString,
    concurrency = 8,
    leaseSeconds = wantsLongDeadlines() ? 3_600 : 30,
    around = (sender: Sender) => sender,
  } = options;
  const { faultPoints = noFaultPoints, readSecret = () => undefined } = options;
  const { memory = new MemoryBudget(256 * 1_048_576, systemClock) } = options;
  const { logger = testLogger(), metrics = new Metrics(), trace } = options;
  const journal = new WorkJournal({ metrics, logger, clock: systemClock });
  const database = openDatabase({
    connectionString,
    max: 2,
    logger,
    applicationName: 'worker',
    faultPoints,
    onEndedJobs: (ended) => journal.jobsEnded(ended),
  });
  journal.readFrom(database);
  const sender = createSender({ clock: systemClock, connectionsPerOrigin: concurrency, faultPoints });
  const { clock = systemClock } = options;
  const pool = new WorkerPool({
    database,
    clock,
    duties: new DutyLoop({ database, clock, logger }),
    logger,
    sender: around(sender),
    concurrency,
    leaseSeconds,
    readSecret,
    secretNames: options.secretNames,
    vault: options.vault,
    secretWatch: options.secretWatch,
    faultPoints,
    journal,
    tracer: trace?.(database),
    recalls: options.recalls,
    chores,
    memory,
  });
  await pool.start();
  const waking = options.awake ? setInterval(() => pool.wake(), 200) : undefined;
  t.teardown(async () => {
    clearInterval(waking);
    await pool.drain(1_000);
    await sender.close();
    await database.close();
  });
  return pool;
}

/** A gate that lets nobody through until it is opened; counts who waits. */
export class Gate {
  #open!: () => void;
  readonly opened = new Promise<void>((resolve) => {
    this.#open = resolve;
  });
  waiting = 0;

  async pass(): Promise<void> {
    this.waiting += 1;
    await this.opened;
  }

  open(): void {
    this.#open();
  }
}

/** Notes when each call is written. On a busy machine, the upstream may see it any time later. */
export function notingStarts(startsMs: number[]): (sender: Sender) => Sender {
  return (sender) => ({
    ...sender,
    send(request, options) {
      const mayStillSend = () => {
        const nowMs = systemClock.monotonicMs();
        const may = options.mayStillSend();
        if (may) startsMs.push(nowMs);
        return may;
      };
      return sender.send(request, { ...options, mayStillSend });
    },
  });
}

/** Stops every call between its claim and its send, as a process that was suspended there would. */
export function behind(gate: Gate): (sender: Sender) => Sender {
  return (sender) => ({
    ...sender,
    async send(request, options) {
      await gate.pass();
      return sender.send(request, options);
    },
  });
}
