/**
 * A third-party API to practise on: rate-limited, with an idempotency store of its own, answers by script or by chance,
 * and records of every call. Used by the demo, the tests and the benches, so it must be right about effects: a known
 * key gets the stored result of its first effect; what fails or is throttled before its effect stores nothing; an
 * effect whose answer was lost stays stored. The option `keys` adds the habits of other APIs.
 */
import { setMaxListeners } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Clock, systemClock } from '../../system/clock.ts';
import { type ActiveRule, type Answer, type FaultMix, type Rule, randomAnswer, scriptedAnswer } from './answers.ts';
import { BacklogWatch } from './backlog-watch.ts';
import { BulkEndpoint, type BulkOptions } from './bulk.ts';
import { KeyGuard, type KeyOptions, KeyStore } from './keys.ts';
import { type Quota, QuotaKeeper } from './quota.ts';
import { type Content, resetConnection, sendReply } from './reply.ts';
import { type ArrivedRequest, RequestLog } from './request-log.ts';
import { type WorkerOptions, Workers } from './workers.ts';

export interface UpstreamOptions {
  /** Default: a free port of 127.0.0.1. */
  readonly port?: number;
  /** Repeats the random faults; default 1. */
  readonly seed?: number;
  readonly rules?: readonly Rule[];
  readonly faults?: FaultMix;
  readonly quota?: Quota;
  /** Header that carries the key; null: this API knows none, so every call takes effect. Default: idempotency-key. */
  readonly idempotencyHeader?: string | null;
  readonly keys?: KeyOptions;
  /**
   * A call with a `delayMs` or `gate` first waits for one of these workers, and then occupies it, even if its caller has left.
   * Its effect counts from its arrival. Default: each call has its own worker.
   */
  readonly workers?: WorkerOptions;
  /** A call whose wait for a worker, `delayMs` and `gate` last longer gets a 504, as from a gateway, while the API goes on. */
  readonly gatewayTimeoutMs?: number;
  /**
   * A GET of a path that begins with this, followed by a percent-encoded key, tells whether the key has taken effect: 200 or
   * 404, unless a rule says otherwise.
   */
  readonly lookupPath?: string;
  /** A path that takes many records in one call. */
  readonly bulk?: BulkOptions;
  /** For benches: the log has no headers, and only the bodies of bulk calls. */
  readonly lean?: boolean;
  /** Records `earliestMs` for each call, at the cost of a frequent timer. */
  readonly watchesBacklog?: boolean;
}

const gatewayTimeout: Content = { status: 504, headers: [['Content-Type', 'text/plain']], body: 'Gateway Timeout' };

/** Starts listening; rejects where the port is taken. */
export async function startUpstream(options: UpstreamOptions = {}): Promise<Upstream> {
  const upstream = new Upstream(options, systemClock);
  await upstream.listen(options.port ?? 0);
  return upstream;
}

export class Upstream {
  /** Live: grows with every call. */
  readonly log = new RequestLog();
  readonly #options: UpstreamOptions;
  readonly #clock: Clock;
  readonly #server: Server;
  readonly #header: string | null;
  readonly #bulk: BulkEndpoint | undefined;
  readonly #backlog: BacklogWatch | undefined;
  readonly #workers: Workers;
  #rules: ActiveRule[] = [];
  #faults: FaultMix;
  readonly #quota: QuotaKeeper | undefined;
  readonly #stored: KeyStore<Content>;
  readonly #guard: KeyGuard;
  readonly #callsByKey = new Map<string, number>();
  #effectCount = 0;
  readonly #gates = new Map<string, AbortController>();
  readonly #watchers = new Set<() => void>();
  readonly #closing = signalForMany();

  constructor(options: UpstreamOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#header = options.idempotencyHeader === undefined ? 'idempotency-key' : options.idempotencyHeader;
    this.#bulk = options.bulk && new BulkEndpoint(options.bulk, options.seed ?? 1, options.keys);
    this.#stored = new KeyStore(options.keys);
    this.#guard = new KeyGuard(options.keys);
    this.#workers = new Workers(options.workers ?? { count: Number.POSITIVE_INFINITY });
    this.#faults = options.faults ?? {};
    if (options.quota) this.#quota = new QuotaKeeper(options.quota);
    this.script(...(options.rules ?? []));
    this.#server = createServer({ keepAliveTimeout: 60_000 }, (request, response) => this.#receive(request, response));
    if (options.watchesBacklog) this.#backlog = new BacklogWatch(this.#server, clock, this.#closing.signal);
    this.#server.on('connection', (socket) => {
      // A reset by the caller is an ordinary event here; unhandled it would end the process.
      socket.on('error', () => socket.destroy());
    });
  }

  async listen(port: number): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen({ port, host: '127.0.0.1', backlog: 1024 }, resolve);
    });
  }

  /** `http://127.0.0.1:port`, without a slash at the end. */
  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Adds rules that take precedence over existing ones. Among the new rules, the first match wins. */
  script(...rules: Rule[]): void {
    this.#rules = [...rules.map((rule) => ({ rule, seen: 0 })), ...this.#rules];
  }

  /** Forgets every rule. */
  unscript(): void {
    this.#rules = [];
  }

  setFaults(mix: FaultMix): void {
    this.#faults = mix;
  }

  /** Releases every answer that waits at this gate, now and later. */
  release(gate: string): void {
    this.#gate(gate).abort();
  }

  /** Resolves as soon as the log fulfils the condition; rejects with the log's summary after `timeoutMs`. */
  async waitFor(condition: (log: RequestLog) => boolean, timeoutMs = 20_000): Promise<void> {
    if (condition(this.log)) return;
    const reached = new AbortController();
    const watch = () => {
      if (condition(this.log)) reached.abort();
    };
    this.#watchers.add(watch);
    await this.#clock.sleep(timeoutMs, reached.signal);
    this.#watchers.delete(watch);
    if (reached.signal.aborted) return;
    throw new Error(`the upstream's log did not get there in ${timeoutMs} ms: ${JSON.stringify(this.log.summary())}`);
  }

  /** Cuts every connection and stops listening. Calls that wait stay `pending` in the log. */
  async close(): Promise<void> {
    this.#closing.abort();
    for (const gate of this.#gates.values()) gate.abort();
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#server.closeAllConnections();
    await closed;
  }

  #receive(request: IncomingMessage, response: ServerResponse): void {
    const arrived = this.#record(request);
    const refusal = this.#quota?.admit(arrived.arrivedMs) ?? null;
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('error', () => {});
    response.on('error', () => {});
    request.on('end', () => {
      if (!this.#options.lean || this.#isBulk(arrived)) arrived.body = Buffer.concat(parts).toString('utf8');
      void this.#answer(arrived, response, refusal);
    });
    request.on('close', () => {
      if (!request.complete) arrived.outcome = 'reset';
    });
    this.#changed();
  }

  #record(request: IncomingMessage): ArrivedRequest {
    const header = (name: string): string | null => {
      const value = request.headers[name];
      return typeof value === 'string' ? value : null;
    };
    const attempt = header('sluice-attempt');
    const arrived: ArrivedRequest = {
      number: this.log.requests.length + 1,
      arrivedMs: this.#clock.monotonicMs(),
      arrivedAt: this.#clock.wallMs(),
      ...(this.#backlog && { earliestMs: this.#backlog.emptyAtMs }),
      method: request.method ?? '',
      path: request.url ?? '',
      key: this.#header === null ? null : header(this.#header.toLowerCase()),
      jobId: header('sluice-job-id'),
      attempt: attempt === null ? null : Number(attempt),
      headers: this.#options.lean ? {} : request.headers,
      body: '',
      outcome: 'pending',
      status: null,
      answeredMs: null,
      retryAfterSeconds: null,
    };
    this.log.requests.push(arrived);
    return arrived;
  }

  async #answer(arrived: ArrivedRequest, response: ServerResponse, overQuota: Answer | null): Promise<void> {
    const repeat = overQuota === null ? this.#guard.intercept(arrived) : null;
    if (repeat !== null) {
      arrived.outcome = repeat.outcome;
      return this.#reply(arrived, response, repeat.content);
    }
    const answer = overQuota ?? this.#choose(arrived);
    if (answer.reset === 'before_effect') {
      arrived.outcome = 'reset';
      resetConnection(response);
      return this.#changed();
    }
    const content = this.#act(arrived, answer, overQuota !== null);
    this.#changed();
    const isSlow = answer.delayMs !== undefined || answer.gate !== undefined;
    const work = isSlow ? this.#workers.run(() => this.#work(answer)) : Promise.resolve();
    if (overQuota === null) this.#guard.track(arrived, content, work);
    if (isSlow && (await this.#outlastsGateway(work))) return this.#reply(arrived, response, gatewayTimeout);
    return this.#reply(arrived, response, content, answer);
  }

  async #work(answer: Answer): Promise<void> {
    if (answer.delayMs !== undefined) await this.#clock.sleep(answer.delayMs, this.#closing.signal);
    if (answer.gate !== undefined) await this.#pass(answer.gate);
  }

  /** Resolves when the work has ended, or the gateway has given up. */
  async #outlastsGateway(work: Promise<void>): Promise<boolean> {
    const { gatewayTimeoutMs } = this.#options;
    if (gatewayTimeoutMs === undefined) return work.then(() => false);
    const ended = new AbortController();
    void work.then(() => ended.abort());
    await this.#clock.sleep(gatewayTimeoutMs, ended.signal);
    return !ended.signal.aborted;
  }

  async #reply(
    arrived: ArrivedRequest,
    response: ServerResponse,
    content: Content,
    answer: Answer = {},
  ): Promise<void> {
    if (this.#closing.signal.aborted) return;
    if (answer.reset === 'after_effect') return resetConnection(response);
    arrived.status = content.status;
    arrived.answeredMs = this.#clock.monotonicMs();
    this.#changed();
    await sendReply(response, content, answer, this.#clock, this.#closing.signal);
  }

  #choose(arrived: ArrivedRequest): Answer {
    const { path, key } = arrived;
    let nth = arrived.number;
    if (key !== null) {
      nth = (this.#callsByKey.get(key) ?? 0) + 1;
      this.#callsByKey.set(key, nth);
    }
    const call = { path, key, nth };
    return (
      scriptedAnswer(this.#rules, call) ??
      this.#lookUp(arrived) ??
      randomAnswer(this.#faults, this.#options.seed ?? 1, call)
    );
  }

  #lookUp({ method, path }: ArrivedRequest): Answer | undefined {
    const { lookupPath } = this.#options;
    if (lookupPath === undefined || method !== 'GET' || !path.startsWith(lookupPath)) return undefined;
    const key = decodeURIComponent(path.slice(lookupPath.length));
    return {
      status: this.#stored.hasEverStored(key) ? 200 : 404,
      body: JSON.stringify({ key }),
      effect: false,
      tells: true,
    };
  }

  /** Applies the effect, or finds the stored one, or refuses. */
  #act(arrived: ArrivedRequest, answer: Answer, overQuota: boolean): Content {
    const status = answer.status ?? 200;
    const headers = answer.headers ?? [];
    if (!(answer.effect ?? (status >= 200 && status < 300))) {
      const throttled = status === 429 || (status === 503 && headers.some(([name]) => /^retry-after$/i.test(name)));
      arrived.outcome = overQuota ? 'over_quota' : throttled ? 'throttled' : answer.tells ? 'lookup' : 'refused';
      if (throttled) arrived.retryAfterSeconds = retryAfterOf(headers);
      return { status, headers, body: answer.body ?? '' };
    }
    if (this.#isBulk(arrived)) {
      const content = this.#bulk!.handle(arrived);
      // As from a gateway in front of the API: the key keeps the real response.
      return answer.status === undefined ? content : { status, headers, body: answer.body ?? '' };
    }
    const stored = this.#stored.get(arrived);
    if (stored !== undefined) {
      arrived.outcome = 'replayed';
      return stored;
    }
    this.#effectCount += 1;
    arrived.outcome = 'effect';
    const body = answer.body ?? JSON.stringify({ effect: this.#effectCount, key: arrived.key });
    const content = { status, headers, body };
    this.#stored.set(arrived, content);
    return content;
  }

  #isBulk({ path }: ArrivedRequest): boolean {
    return path === this.#options.bulk?.path;
  }

  async #pass(gate: string): Promise<void> {
    await this.#clock.sleep(Number.POSITIVE_INFINITY, this.#gate(gate).signal);
  }

  #gate(name: string): AbortController {
    return this.#gates.getOrInsertComputed(name, () => signalForMany());
  }

  #changed(): void {
    for (const watch of this.#watchers) watch();
  }
}

/** Any number of calls may wait for it at once, which is no leak to warn of. */
function signalForMany(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}

/** The largest Retry-After in whole seconds; null: no header has such a value. */
function retryAfterOf(headers: ReadonlyArray<readonly [string, string]>): number | null {
  const seconds = headers.filter(([name, value]) => /^retry-after$/i.test(name) && /^\d+$/.test(value));
  return seconds.length === 0 ? null : Math.max(...seconds.map(([, value]) => Number(value)));
}
