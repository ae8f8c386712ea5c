/**
 * Decides when to log that calls to an upstream start to fail or recover. A thousand failed calls give two lines:
 * `failing` at the third failure in a row, and `fine` at the next answer. A 429 gives `cooling`, and a 401 gives
 * `refused`. One record can get a 401 while the others succeed, so only the third in a row gives `stopped`. An upstream
 * that keeps failing and recovering is reported less and less often. The caller provides the time.
 */

export type Health = 'fine' | 'failing' | 'cooling' | 'refused' | 'stopped';

/** How a call ended: with an answer of any status, without a useful one, with a throttle, with a refusal that further calls will test, or with a final one. */
export type HealthSign = 'answer' | 'failure' | 'throttle' | 'refusal' | 'stop';

/** One call may fail by chance. */
const failuresInRow = 3;
/** After a recovery, the next problem is reported only after this time. The time doubles if the problem returns earlier. */
const firstQuietMs = 60_000;
const longestQuietMs = 3_600_000;

const severity = { fine: 0, failing: 1, cooling: 2, refused: 3, stopped: 4 } as const;
const states = { failure: 'failing', throttle: 'cooling', refusal: 'refused', stop: 'stopped' } as const;

export class UpstreamHealth {
  #state: Health = 'fine';
  #reported: Health = 'fine';
  #failures = 0;
  #firstFailureMs = 0;
  #quietMs = firstQuietMs;
  #quietUntilMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns the new state if it should be logged, else null.
   * @param patienceMs a failure is reported only if calls have failed for this long without an answer
   */
  note(sign: HealthSign, nowMs: number, patienceMs = 0): Health | null {
    if (sign === 'answer') return this.#recover(nowMs);
    if (this.#failures === 0) this.#firstFailureMs = nowMs;
    this.#failures += 1;
    const mayPass = this.#failures < failuresInRow || nowMs - this.#firstFailureMs < patienceMs;
    const state = sign === 'refusal' && !mayPass ? 'stopped' : states[sign];
    if (severity[state] <= severity[this.#state] || (sign === 'failure' && mayPass)) return null;
    this.#state = state;
    // A person has to act on a stop.
    if (nowMs < this.#quietUntilMs && state !== 'stopped') return null;
    this.#reported = state;
    return state;
  }

  #recover(nowMs: number): Health | null {
    this.#failures = 0;
    this.#state = 'fine';
    if (this.#reported === 'fine') return null;
    this.#reported = 'fine';
    const again = nowMs < this.#quietUntilMs + this.#quietMs;
    this.#quietMs = again ? Math.min(longestQuietMs, this.#quietMs * 2) : firstQuietMs;
    this.#quietUntilMs = nowMs + this.#quietMs;
    return 'fine';
  }
}
