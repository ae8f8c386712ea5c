/** A model of an API and its token endpoint. It answers by time, place, token and job. Times count from the start of the run. */
import { isAt, type Jobs, type Place, type Reply, type TargetScenario, type Trouble } from './scenario.ts';

export interface Answer extends Reply {
  /** Why the call was not simply accepted. */
  readonly cause?: Trouble['kind'] | 'bad job' | 'old token';
}

interface Token {
  readonly credentials: string;
  readonly issuedMs: number;
  firstUsedMs?: number;
}

export class Api {
  readonly #scenario: TargetScenario;
  readonly #tokens: Token[] = [];
  /** Accepted calls, by quota and window. */
  readonly #used = new Map<string, number>();
  readonly #spared = new Map<Trouble, number>();

  constructor(scenario: TargetScenario) {
    this.#scenario = scenario;
  }

  answer({ bad }: Jobs, place: Place, token: number | undefined, nowMs: number): Answer {
    const troubles = this.#troublesAt(place, nowMs);
    for (const cause of ['outage', 'throttle', 'lock']) {
      const trouble = troubles.find(({ kind }) => kind === cause);
      if (trouble === undefined || !('reply' in trouble)) continue;
      const spared = this.#spared.get(trouble) ?? 0;
      if (spared >= (trouble.spares ?? 0)) return { ...trouble.reply, cause: trouble.kind };
      this.#spared.set(trouble, spared + 1);
    }
    if (token !== undefined && this.#hasEnded(token, nowMs)) return { status: 401, cause: 'old token' };
    if (bad !== undefined) return { ...bad, cause: 'bad job' };
    if (token !== undefined) this.#tokens[token]!.firstUsedMs ??= nowMs;
    const quota = troubles.find((trouble) => trouble.kind === 'quota');
    return quota === undefined ? { status: 200 } : this.#charge(quota, nowMs);
  }

  /** The number of a new token, or the status of an error. */
  issue(credentials: string, nowMs: number): { token: number } | { status: number } {
    const error = this.#troublesAt({ credentials }, nowMs).find((trouble) => trouble.kind === 'token error');
    return error ?? { token: this.#tokens.push({ credentials, issuedMs: nowMs }) - 1 };
  }

  #troublesAt(place: Partial<Place>, nowMs: number): Trouble[] {
    return this.#scenario.troubles.filter(
      (trouble) => isAt(trouble, place) && nowMs >= trouble.fromMs && nowMs < trouble.fromMs + trouble.forMs,
    );
  }

  #hasEnded(token: number, nowMs: number): boolean {
    const { tokens, troubles } = this.#scenario;
    const { credentials, issuedMs, firstUsedMs = nowMs } = this.#tokens[token]!;
    if (tokens.lifeS !== undefined && nowMs >= issuedMs + tokens.lifeS * 1000) return true;
    if (tokens.endsOld && this.#tokens.slice(token + 1).some((later) => later.credentials === credentials)) return true;
    return troubles.some(
      ({ kind, at, fromMs }) => kind === 'revocation' && at === credentials && firstUsedMs < fromMs && fromMs <= nowMs,
    );
  }

  #charge({ at, fromMs, size, perS, tells, others = 0 }: Extract<Trouble, { kind: 'quota' }>, nowMs: number): Answer {
    const endMs = fromMs + (Math.floor((nowMs - fromMs) / 1000 / perS) + 1) * perS * 1000;
    const own = (this.#used.get(`${at} ${endMs}`) ?? 0) + 1;
    this.#used.set(`${at} ${endMs}`, own);
    const used = own + Math.floor(others * (1 - (endMs - nowMs) / 1000 / perS));
    const quota = { size, left: Math.max(0, size - used), resetS: Math.ceil((endMs - nowMs) / 1000) };
    return {
      status: used > size ? 429 : 200,
      cause: 'quota',
      ...(tells === 'headers' && { quota }),
      ...(tells === 'Retry-After' && used > size && { retryAfterS: quota.resetS }),
    };
  }
}
