/**
 * Finds out when a replica may have been frozen. A process that freezes between the check of a permit and the write sends that
 * one call late (docs/reference/guarantees.md, "Exceptions"). It cannot respond to a probe in between, so the whole freeze lies
 * between two responses. A pause of the probing process looks the same, and counts too.
 */
import type { Clock } from '../../system/clock.ts';
import { slackMs } from './scenario.ts';

/** The part of a freeze that exceeds the limit's slack. One call that arrived in this time can be late. */
export interface Freeze {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Far below the slack, so that a quiet run has no freeze. */
const probeEveryMs = 100;

/** Probes one replica until `signal` aborts. `probe` rejects if it gets no response. */
export async function watchFreezes(
  probe: () => Promise<unknown>,
  clock: Clock,
  signal: AbortSignal,
): Promise<Freeze[]> {
  const freezes: Freeze[] = [];
  let awakeAtMs = clock.monotonicMs();
  const endSilence = () => {
    const freeze = { fromMs: awakeAtMs + slackMs, untilMs: clock.monotonicMs() };
    if (freeze.untilMs <= freeze.fromMs) return;
    // A slow probe lengthens the silences on both of its sides, but shows only one freeze.
    const last = freezes.at(-1);
    const isSame = last !== undefined && freeze.untilMs - last.untilMs <= slackMs;
    if (isSame) freezes.splice(-1, 1, { ...last, untilMs: freeze.untilMs });
    else freezes.push(freeze);
  };
  while (!signal.aborted) {
    const askedAtMs = clock.monotonicMs();
    const [{ status }] = await Promise.allSettled([probe()]);
    if (status === 'fulfilled') {
      endSilence();
      awakeAtMs = askedAtMs;
    }
    await clock.sleep(probeEveryMs, signal);
  }
  endSilence();
  return freezes;
}
