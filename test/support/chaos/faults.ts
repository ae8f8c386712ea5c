/**
 * How each planned fault is brought about, and how it ends. Faults of replicas run beside each other and beside those of the
 * database; of the latter there is one at a time, since two ways to be away look like one. Each ends by itself.
 */
import { systemClock as clock } from '../../../src/system/clock.ts';
import type { OwnPostgres } from '../own-postgres.ts';
import type { TcpProxy } from '../tcp-proxy.ts';
import { type PlannedFault, type PlannedKind, plannedKinds } from './plan.ts';
import type { Replicas } from './replicas.ts';

export interface FaultsOptions {
  readonly plan: readonly PlannedFault[];
  readonly replicas: Replicas;
  readonly postgres: OwnPostgres;
  readonly proxy: TcpProxy;
  readonly say: (text: string) => void;
  readonly onProblem: (text: string) => void;
  readonly signal: AbortSignal;
}

/**
 * What has fallen silent is reset after so long: in a network keep-alive finds it after 15 s, but behind a proxy the system's
 * probes are answered. Longer than any limit of the service, so that it has to find it by itself, and no start hangs for ever.
 */
const buriedAfterMs = 40_000;

/** Resolves when all faults are over, with everything as it was. Returns how often each kind has happened, in words. */
export async function runFaults(options: FaultsOptions): Promise<Map<string, number>> {
  const { plan, replicas, postgres, proxy, signal, onProblem, say } = options;
  let databaseIsFree: Promise<unknown> = Promise.resolve();
  const toDatabase = (begin: () => unknown, end?: () => unknown) => (fault: PlannedFault) => {
    const done = databaseIsFree
      .then(() => begin())
      .then(() => clock.sleep(fault.durationMs, signal))
      .then(end);
    databaseIsFree = done.catch(() => undefined);
    return done;
  };
  const buryLater = () => void clock.sleep(buriedAfterMs, signal).then(() => proxy.bury(buriedAfterMs));
  const actions: Record<PlannedKind, (fault: PlannedFault) => Promise<unknown>> = {
    kill: ({ replica }) => replicas.kill(replica),
    terminate: ({ replica }) => replicas.terminate(replica),
    stop_short: ({ replica, durationMs }) => replicas.standStill(replica, durationMs),
    stop_long: (fault) => actions.stop_short(fault),
    restart: toDatabase(() => postgres.stop('immediate'), postgres.start),
    cut: toDatabase(proxy.refuse, proxy.heal),
    silence: (fault) => toDatabase(proxy.silence, proxy.heal)(fault).then(buryLater),
    forget: toDatabase(proxy.forget, buryLater),
    end_sessions: toDatabase(postgres.terminateSessions),
  };

  const counts = new Map<string, number>();
  const running: Promise<unknown>[] = [];
  const startMs = clock.monotonicMs();
  for (const fault of plan) {
    await clock.sleep(Math.max(0, fault.atMs - (clock.monotonicMs() - startMs)), signal);
    if (signal.aborted) break;
    const words = plannedKinds[fault.kind];
    const happened = actions[fault.kind](fault).then(
      () => counts.set(words, (counts.get(words) ?? 0) + 1),
      (error) => signal.aborted || onProblem(`${words}: the harness failed: ${error}`),
    );
    running.push(happened);
    say(`${words}${fault.durationMs > 0 ? ` (${(fault.durationMs / 1000).toFixed(1)} s)` : ''}`);
  }
  await Promise.all(running);
  return counts;
}
