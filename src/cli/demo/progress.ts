/**
 * Shows the progress of the main batch: a live bar on a terminal, or a plain line every two seconds. It polls the counts of the
 * batch and the state of the rate window, which any user can read.
 */

import type { SluiceClient } from '../../clients/library/index.ts';
import { systemClock } from '../../system/clock.ts';
import { isTerminal, openBar, print } from '../../system/terminal.ts';

export interface BatchStatus {
  readonly batch_id: string;
  readonly status: string;
  readonly jobs: Readonly<Record<string, number>>;
}

/** State of the rate limit, as in `GET /admin/rate-windows/{limit}`. */
interface WindowState {
  readonly state: string;
}

/** States in which a job has ended. */
const endedStates = ['succeeded', 'failed', 'cancelled', 'expired'];
const pollMs = 200;
const plainLineMs = 2000;
/** A batch is stuck if no job ends for this long. That is three leases. A slow machine only takes longer. */
const stuckAfterMs = 90_000;

export interface Watch {
  readonly batchId: string;
  /** The name of the rate limit. */
  readonly limit: string;
  readonly signal: AbortSignal;
  readonly display?: Display;
}

/** Resolves with the completed batch, or with its last known state if it is stuck. Rejects when aborted. */
export async function watchBatch(api: SluiceClient, watch: Watch): Promise<BatchStatus> {
  const { batchId, limit, signal, display } = watch;
  const startedMs = systemClock.monotonicMs();
  let progress = { ended: 0, elapsedMs: 0 };
  try {
    for (;;) {
      const [batch, window] = await Promise.all([
        api.call<BatchStatus>('GET', `/v1/batches/${batchId}`, { signal }),
        api.call<WindowState>('GET', `/admin/rate-windows/${limit}`, { signal }),
      ]);
      const elapsedMs = systemClock.monotonicMs() - startedMs;
      display?.show(batch, window, elapsedMs);
      if (ended(batch) > progress.ended) progress = { ended: ended(batch), elapsedMs };
      if (batch.status === 'completed' || elapsedMs - progress.elapsedMs > stuckAfterMs) return batch;
      await systemClock.sleep(pollMs, signal);
      signal.throwIfAborted();
    }
  } finally {
    display?.end();
  }
}

/** Chooses the display for a terminal or a file. */
export function displayFor(total: number): Display {
  return isTerminal('stdout') ? barDisplay(total) : lineDisplay(total);
}

export interface Display {
  show(batch: BatchStatus, window: WindowState, elapsedMs: number): void;
  end(): void;
}

function barDisplay(total: number): Display {
  const bar = openBar(total, 'stdout');
  return {
    show: (batch, window) => bar.show(ended(batch), total, unfinished(batch, window)),
    end: () => bar.end(),
  };
}

function lineDisplay(total: number): Display {
  let nextMs = 0;
  return {
    show(batch, window, elapsedMs) {
      if (elapsedMs < nextMs && batch.status !== 'completed') return;
      nextMs = elapsedMs + plainLineMs;
      const seconds = (elapsedMs / 1000).toFixed(1).padStart(5);
      const done = String(ended(batch)).padStart(String(total).length);
      print(`  ${seconds} s  ${done}/${total}  ${unfinished(batch, window)}`.trimEnd());
    },
    end: () => {},
  };
}

function ended(batch: BatchStatus): number {
  return endedStates.reduce((sum, state) => sum + (batch.jobs[state] ?? 0), 0);
}

/** `cooling: 12 ready, 3 running, 2 to retry`. Empty if all jobs have ended. */
function unfinished(batch: BatchStatus, window: WindowState): string {
  const counts = Object.entries(batch.jobs)
    .filter(([state, count]) => count > 0 && !endedStates.includes(state))
    // The demo sets no `run_at`, so a scheduled job waits for its next attempt.
    .map(([state, count]) => `${count} ${state === 'scheduled' ? 'to retry' : state}`);
  return counts.length === 0 ? '' : `window ${window.state}: ${counts.join(', ')}`;
}
