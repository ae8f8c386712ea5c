/** Fetches tokens from the model when src/engine/worker/token-loop.ts would. It never polls. */
import type { Database } from '../../../../src/db/database.ts';
import { readTokenResponse } from '../../../../src/engine/decisions/outcome/accounts/token-response.ts';
import { endFetch, leaseTokens, type TokenLease } from '../../../../src/engine/io/tokens/token-store.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import type { Fleet } from '../fleet.ts';
import type { Api } from './api.ts';
import type { History } from './history.ts';
import { credentialsOf } from './scenario.ts';

const fetchMs = 30;
const room = { max: 64, ofOneUpstream: 16, busy: {} };

export class TokenFetcher {
  readonly #database: Database;
  readonly #fleet: Fleet;
  readonly #api: Api;
  readonly #history: History;
  /** Only the last wake-up that was planned counts. */
  #plans = 0;

  constructor(database: Database, fleet: Fleet, api: Api, history: History) {
    this.#database = database;
    this.#fleet = fleet;
    this.#api = api;
    this.#history = history;
  }

  wake(inMs = 0): void {
    this.#plans += 1;
    const plan = this.#plans;
    this.#fleet.after(inMs, async () => {
      if (plan !== this.#plans) return;
      const { leases, nextInMs } = await leaseTokens(this.#database, room);
      for (const lease of leases) this.#fleet.after(fetchMs, () => this.#fetch(lease));
      // The end of a fetch looks again anyway.
      if (leases.length === 0 && nextInMs !== null) this.wake(Math.max(20, nextInMs));
    });
  }

  async #fetch(lease: TokenLease): Promise<void> {
    const credentials = credentialsOf(lease.upstream.name, lease.partitionKey);
    const issued = this.#api.issue(credentials, this.#fleet.nowMs);
    this.#fleet.note(`${credentials}: ${JSON.stringify(issued)}`);
    const [status, fields] =
      'token' in issued
        ? [200, { access_token: btoa(String(issued.token)), expires_in: this.#history.scenario.tokens.lifeS }]
        : [issued.status, { error: issued.status === 400 ? 'invalid_grant' : 'server_error' }];
    const body = Buffer.from(JSON.stringify(fields));
    const answer = { status, headers: {}, body, complete: true, excerpt: '', truncated: false, sha256: '' };
    const mayRefuse = lease.isUnconfirmed && lease.usableForMs <= fetchMs;
    const context = { hasConsent: false, mayRefuse, secrets: [], nowWallMs: 0, retryAfterCapMs: 60_000 };
    const result = readTokenResponse({ kind: 'answered', answer, sentAfterMs: 0 }, context);
    if (result.kind !== 'success') this.#history.failedFetches.add(credentials);
    await endFetch(
      this.#database,
      lease,
      result.kind === 'success' ? result : { ...result, delayMs: 500 * 2 ** lease.failures },
    );
    this.#fleet.notify();
    this.wake();
  }
}

/** The number of the token that the call carries. */
export function tokenOf({ holder }: ClaimedJob): number | undefined {
  return holder?.accessToken === undefined ? undefined : Number(atob(holder.accessToken));
}
