/**
 * When the response to a stream begins. Once a response has begun, nginx passes on no more of the request, and Caddy and
 * Traefik can drop some lines. So the response waits for the end of the request wherever a proxy may be in between.
 */

import type { IncomingHttpHeaders } from 'node:http';
import { hasPreference } from '../../../http/prefer.ts';
import { type Clock, endOfTurn } from '../../../system/clock.ts';

/** What ends the wait before the request has ended. Infinity: no limit. */
export interface WaitLimits {
  /** How long Sluice waits in vain for a line to begin. */
  readonly silenceMs: number;
  /** The whole wait. */
  readonly totalMs: number;
}

const unlimited = Number.POSITIVE_INFINITY;
/** A client that is silent for this time probably waits for the response before it sends more. */
const silenceMs = 2_000;
/** A stream of unknown length may never end, and a proxy usually waits only 60 s for a response. */
const totalMs = 30_000;
const proxyHeader = /^(?:via|forwarded|x-real-ip|x-forwarded-.*)$/;

export function waitLimits(headers: IncomingHttpHeaders): WaitLimits {
  // nginx adds no header of its own, but it states the length of a request that it has buffered.
  const hasLength = headers['content-length'] !== undefined;
  const hasProxyHeader = Object.keys(headers).some((name) => proxyHeader.test(name));
  if (!hasLength && !hasProxyHeader) return { silenceMs: 0, totalMs: 0 };
  if (hasPreference(headers.prefer, 'respond-after-request')) return { silenceMs: unlimited, totalMs: unlimited };
  return { silenceMs, totalMs: hasLength ? unlimited : totalMs };
}

/** The reader of the lines reports what it does, and the handler awaits `over`. */
export class ResponseWait {
  readonly #clock: Clock;
  readonly #silenceMs: number;
  readonly #latestMs: number;
  readonly #ended = new AbortController();
  /** null: a line is half received, or Sluice does not read. */
  #silentSinceMs: number | null = null;

  constructor(clock: Clock, limits: WaitLimits) {
    this.#clock = clock;
    this.#silenceMs = limits.silenceMs;
    this.#latestMs = clock.monotonicMs() + limits.totalMs;
  }

  /** Sluice has read all that it has got, and waits for the next line to begin. */
  beginSilence(): void {
    this.#silentSinceMs = this.#clock.monotonicMs();
  }

  endSilence(): void {
    this.#silentSinceMs = null;
  }

  /** The request has ended, or the stream has failed. */
  end(): void {
    this.#ended.abort();
  }

  /** Resolves when the response may begin. */
  async over(): Promise<void> {
    const { signal } = this.#ended;
    for (let leftMs = this.#leftMs(); leftMs > 0 && !signal.aborted; leftMs = this.#leftMs()) {
      await this.#clock.sleep(leftMs, signal);
      // After this process was busy, its timers fire before it reads the bytes that have arrived meanwhile.
      await endOfTurn();
    }
  }

  /** The time until a limit can be reached at the earliest. */
  #leftMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return Math.min(this.#latestMs, (this.#silentSinceMs ?? nowMs) + this.#silenceMs) - nowMs;
  }
}
