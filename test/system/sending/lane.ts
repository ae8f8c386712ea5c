/**
 * One lane of a trial, or one for each account: a healthy API with its log, and the definitions and jobs that make Sluice call it.
 */
import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { authority, delayPort, makeDistant } from '../../../bench/limiters/distant.ts';
import { systemClock as clock } from '../../../src/system/clock.ts';
import type { TestClient } from '../../support/client.ts';
import { hangMs } from '../../support/eventually.ts';
import { listen } from '../../support/listen.ts';
import type { Scope } from '../../support/scope.ts';
import type { Case, Quota } from './cases.ts';

/** Well below the largest request that Sluice accepts. */
const batchBytes = 4_000_000;

export class Lane {
  /** When each call arrived, in milliseconds since `resume`. */
  readonly arrivals: number[] = [];
  /** The number of the account that made each call. */
  readonly callers: number[] = [];
  readonly batches: string[] = [];
  /** The jobs that the API has not yet accepted. */
  readonly waiting = new Set<string>();
  readonly name: string;
  readonly case: Case;
  connections = 0;
  jobs = 0;
  readonly #client: TestClient;
  readonly #usedConnections = new Set<Socket>();
  #resumedMs = 0;

  constructor(client: TestClient, name: string, each: Case) {
    this.#client = client;
    this.name = name;
    this.case = each;
  }

  get elapsedMs(): number {
    return clock.monotonicMs() - this.#resumedMs;
  }

  /** Those without a request so far. */
  get emptyConnections(): number {
    return this.connections - this.#usedConnections.size;
  }

  /** The jobs then wait for `resume`. @param url of another API, which keeps its own log */
  async prepare(scope: Scope, url?: string): Promise<this> {
    const { pace, route, jobsPerCall, accounts } = this.case;
    const pack = { method: 'POST', path: '/charges', items: '', max_items: jobsPerCall, unlisted: 'success' };
    await this.#client.putUpstream(this.name, url ?? (await this.#startApi(scope, 0)), {
      pace,
      ...(accounts && { accounts: 'optional' }),
      timeout_ms: hangMs,
      // By the time of a retry, the neighbour's quick claims have made the permits short again.
      retry: { base_ms: 3_000, cap_ms: 3_000 },
      proxy: route === 'tunnel',
      ...(route !== 'plain' && { tls: { ca: authority.ca } }),
      ...(jobsPerCall > 1 && { packs: [{ ...pack, max_bytes: 8_000_000 }] }),
    });
    for (let account = 0; account < (accounts?.count ?? 0); account++) {
      const body = { base_url: await this.#startApi(scope, account) };
      await this.#client.call('PUT', `/admin/upstreams/${this.name}/accounts/account-${account}`, { body });
    }
    await this.#putLimit(this.case);
    await this.#client.call('POST', `/admin/upstreams/${this.name}/pause`);
    await this.submit();
    return this;
  }

  async submit(): Promise<void> {
    const { calls, jobsPerCall, jobBytes, accounts } = this.case;
    const ids = Array.from({ length: calls * jobsPerCall }, () => `${this.name}-${++this.jobs}`);
    for (const id of ids) this.waiting.add(id);
    let turn = 0;
    while (ids.length > 0) {
      const items = ids.splice(0, Math.min(1000, Math.floor(batchBytes / jobBytes))).map((id) => ({
        idempotency_key: id,
        body: [{ id, text: 'x'.repeat(jobBytes) }],
        ...(accounts && { partition_key: `account-${turn++ % accounts.count}` }),
      }));
      const batch = await this.#client.submit(this.name, items);
      if (batch.counts.accepted < items.length) throw new Error(`not accepted: ${JSON.stringify(batch.items[0])}`);
      this.batches.push(batch.batch_id);
    }
  }

  async resume(): Promise<void> {
    this.#resumedMs = clock.monotonicMs();
    await this.#client.call('POST', `/admin/upstreams/${this.name}/resume`);
  }

  #putLimit({ limit, per }: Quota): Promise<void> {
    const { algorithm } = this.case;
    const burst = algorithm === 'token_bucket' ? limit : undefined;
    return this.#client.putRateLimit(this.name, { limit, per, algorithm, burst, upstreams: [this.name] });
  }

  async #startApi(scope: Scope, account: number): Promise<string> {
    const { route, accounts, connections, changedTo, losesFirstResponse } = this.case;
    const roundTripMs = accounts?.distant === 'one' && account > 0 ? 0 : this.case.roundTripMs;
    const server = createServer(async (request, response) => {
      const isFirst = this.arrivals.push(this.elapsedMs) === 1;
      this.callers.push(account);
      this.#usedConnections.add(request.socket);
      const records = (await json(request).catch(() => [])) as Array<{ id: string }>;
      if (isFirst && changedTo) await this.#putLimit(changedTo);
      if (isFirst && losesFirstResponse) return void response.destroy();
      for (const { id } of records) this.waiting.delete(id);
      // With this header, Node does not announce when it closes an idle connection.
      response.setHeader('connection', connections === 'closed' ? 'close' : 'keep-alive').end('{}');
    });
    const url = `http://127.0.0.1:${await listen(scope, server)}`;
    if (connections === 'closed when idle') server.keepAliveTimeout = 4_000;
    const onConnection = () => this.connections++;
    if (route !== 'plain') return makeDistant(scope, url, roundTripMs, { maxVersion: 'TLSv1.2', onConnection });
    return `http://127.0.0.1:${await delayPort(scope, Number(new URL(url).port), roundTripMs, onConnection)}`;
  }
}
