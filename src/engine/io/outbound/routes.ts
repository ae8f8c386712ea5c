/**
 * Keeps a pool of connections for each *route*: an origin, together with the settings that apply when a connection
 * opens. These are the check for private addresses, the proxy and the certificates. Calls share a connection only if
 * they agree in all of them, so a renewed certificate gets new connections.
 *
 * A connection carries one request at a time, also in HTTP/2. A rate limit admits a call only for a short time, so a
 * request must not wait behind another after that time was checked.
 */
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext } from 'node:tls';
import type { Clock } from '../../../system/clock.ts';
import { deadlines } from '../../../system/deadlines.ts';
import { type Names, systemResolver } from '../../../system/names/resolver.ts';
import { storedPhrases } from '../../../system/stored-phrases.ts';
import { pemIssues, type Tls } from '../../decisions/definitions/pem-issues.ts';
import type { OutboundRequest, RouteSettings } from '../../decisions/requests/outbound-request.ts';
import {
  invalidTlsCode,
  maxHeaderKiB,
  proxyCredentialsCode,
  proxyRefusedCode,
  unprocessedCode,
} from '../../model/jobs/connection-failure.ts';
import type { CallResult } from '../../model/jobs/outcome.ts';
import { ConnectionPool, type PooledCall } from './connection-pool.ts';
import { Connector, type ConnectorOptions, proxyRefusal } from './connector.ts';
import { hostOf, type Proxies, type ProxyServer, proxyFor } from './proxies.ts';
import { SpareConnections } from './spare-connections.ts';

export interface RouteOptions {
  readonly clock: Clock;
  /**
   * Sockets per origin; further calls wait. Set it to the number of concurrent calls. Without a limit (the default),
   * back-to-back calls open extra sockets, because a socket becomes free one tick of the event loop late.
   */
  readonly connectionsPerOrigin?: number;
  /** Default: the resolver of the process. */
  readonly names?: Names;
  /** Default: none. */
  readonly proxies?: Proxies;
}

/** After this time, calls go to new connections, so that they follow a changed DNS record. */
const connectionLifetimeMs = 60_000;
/** Routes of old certificates and definitions are closed after this time without a call. */
const unusedMs = 60_000;
/** Each account can have an origin of its own. Beyond this number, the oldest route without a call is closed. */
export const maxRoutes = 1_000;

export class Routes {
  readonly #options: RouteOptions;
  readonly #routes = new Map<string, Route>();
  #sweptMs = 0;

  constructor(options: RouteOptions) {
    this.#options = options;
  }

  /** Finds or creates the route of a request. Returns an error message instead if its certificates cannot be used. */
  of(request: RouteSettings & { readonly timeoutMs?: number }): Route | string {
    const { url, allowPrivateAddresses, proxy, tls } = request;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#sweptMs > unusedMs) this.#closeUnused(nowMs);
    const certificates = tls === null ? '' : `${tls.ca}\0${tls.cert}\0${tls.key}`;
    const key = `${url.origin} ${allowPrivateAddresses} ${proxy} ${certificates}`;
    let route = this.#routes.get(key);
    if (route === undefined) {
      const context = tls === null ? undefined : secureContextOf(tls);
      if (typeof context === 'string') return `tls of the upstream cannot be used: ${context} (${invalidTlsCode})`;
      if (this.#routes.size >= maxRoutes) this.#closeOldest();
      route = new Route(request, context, this.#options);
      this.#routes.set(key, route);
    }
    route.usedUntilMs = Math.max(route.usedUntilMs, nowMs + (request.timeoutMs ?? 0));
    return route;
  }

  /** Closes every socket. */
  async destroy(): Promise<void> {
    await Promise.all([...this.#routes.values()].map((route) => route.destroy()));
  }

  #closeOldest(): void {
    for (const [key, route] of this.#routes) {
      if (route.calls > 0) continue;
      this.#routes.delete(key);
      void route.destroy();
      if (this.#routes.size < maxRoutes) return;
    }
  }

  #closeUnused(nowMs: number): void {
    this.#sweptMs = nowMs;
    for (const [key, route] of this.#routes) {
      if (route.calls > 0 || nowMs - route.usedUntilMs < unusedMs) continue;
      this.#routes.delete(key);
      void route.destroy();
    }
  }
}

export class Route {
  /** The latest deadline of its calls. */
  usedUntilMs = 0;
  /** In progress. */
  calls = 0;
  /** Connections to the origin that are opened before their calls start. Requests that a proxy forwards use none. */
  readonly spares: SpareConnections;
  readonly #origin: URL;
  readonly #options: RouteOptions;
  readonly #proxy: ProxyServer | undefined;
  readonly #connectorOptions: Omit<ConnectorOptions, 'timeoutMs'>;
  /** By their time limit, which undici fixes when it builds a connector. */
  readonly #connectors = new Map<number, Connector>();
  /** Of the latest call. */
  #connectTimeoutMs: number;
  #agent: ConnectionPool;
  #renewedMs: number;
  /** Sends requests to the proxy itself; undefined: the proxy has not refused a tunnel. */
  #forwarding: ConnectionPool | undefined;

  constructor(request: RouteSettings, secureContext: SecureContext | undefined, options: RouteOptions) {
    const { clock, names = systemResolver, proxies } = options;
    this.#origin = new URL(request.url.origin);
    this.#options = options;
    this.#connectTimeoutMs = request.connectTimeoutMs;
    this.#proxy = request.proxy && proxies !== undefined ? proxyFor(proxies, request.url) : undefined;
    this.#connectorOptions = {
      clock,
      names,
      secureContext,
      proxy: this.#proxy,
      allowPrivateAddresses: request.allowPrivateAddresses,
    };
    const connect = () => this.#connector().open();
    this.spares = new SpareConnections(clock, connect, () => this.calls);
    this.#agent = this.#openAgent(() => this.spares.take());
    this.#renewedMs = clock.monotonicMs();
  }

  /**
   * Makes a call. @param begin makes the handler of a request. It is called a second time only if the first request was not
   * written, because the proxy opens no tunnel to a plain http origin.
   */
  send(
    request: OutboundRequest,
    begin: (request: OutboundRequest, end: (result: CallResult) => void) => PooledCall,
    end: (result: CallResult) => void,
  ): void {
    this.calls += 1;
    if (this.#options.clock.monotonicMs() - this.#renewedMs >= connectionLifetimeMs) this.#renewConnections();
    // The proxy's password is redacted too. An error page of the proxy can quote it, and can look like the upstream's
    // response, even within a tunnel if the proxy inspects TLS.
    const ofProxy = this.#proxy?.secrets;
    const guarded = ofProxy === undefined ? request : { ...request, secrets: [...request.secrets, ...ofProxy] };
    this.#dispatch(guarded, begin, (result) => {
      this.calls -= 1;
      if (result.kind === 'answered') this.spares.answered();
      end(this.#withSilentResolver(result));
    });
  }

  /** Adds the cause to the error of a call whose time has ended during the lookup of its host or proxy. */
  #withSilentResolver(result: CallResult): CallResult {
    if (result.kind !== 'not_sent' || !['connect_timeout', 'timeout'].includes(result.code)) return result;
    return this.waitsForName ? { ...result, error: `${result.error}: ${storedPhrases.silentResolver}` } : result;
  }

  /** Whether a new connection waits for the address of the host or the proxy. */
  get waitsForName(): boolean {
    return this.#connectorOptions.names.isAwaited(
      hostOf(this.#proxy === undefined ? this.#origin : new URL(this.#proxy.origin)),
    );
  }

  /**
   * Sends directly, or through a CONNECT tunnel of the proxy. Some proxies refuse a tunnel to a plain http origin. This
   * request and all later ones then go to the proxy itself, with the full URL as their path.
   * Without a tunnel, the rate limit's `slack_ms` must also cover the time in which the proxy connects.
   */
  #dispatch(...[request, begin, end]: Parameters<Route['send']>): void {
    const proxy = this.#proxy;
    this.#connectTimeoutMs = request.connectTimeoutMs;
    const options = dispatchOptions(request);
    if (proxy !== undefined && this.#forwarding !== undefined) {
      const path = `${options.origin}${options.path}`;
      const headers = { ...options.headers, 'proxy-authorization': proxy.authorization };
      const call = begin(request, (result) => end(this.#withProxyRefusal(proxy, result)));
      this.#forwarding.send({ ...options, path, headers }, call);
      return;
    }
    const call = begin(request, (result) => {
      const mayForward = proxy !== undefined && this.#origin.protocol === 'http:';
      if (!mayForward || result.kind !== 'not_sent' || result.code !== proxyRefusedCode)
        return end(ifProcessed(result));
      this.#forwarding ??= this.#openAgent(() => this.#connector().openProxy(proxy));
      this.#dispatch(request, begin, end);
    });
    this.#agent.send(options, call);
  }

  async destroy(): Promise<void> {
    this.spares.close();
    await Promise.all([this.#agent.destroy(), this.#forwarding?.destroy()]);
  }

  /** Each old connection closes when its call has ended. */
  #renewConnections(): void {
    this.#renewedMs = this.#options.clock.monotonicMs();
    for (const agent of [this.#agent, this.#forwarding]) agent?.close().catch(() => undefined);
    this.#agent = this.#openAgent(() => this.spares.take());
    this.#forwarding &&= this.#openAgent(() => this.#connector().openProxy(this.#proxy!));
  }

  #connector(): Connector {
    const timeoutMs = this.#connectTimeoutMs;
    const connector =
      this.#connectors.get(timeoutMs) ?? new Connector(this.#origin, { ...this.#connectorOptions, timeoutMs });
    this.#connectors.set(timeoutMs, connector);
    return connector;
  }

  #openAgent(open: () => Promise<Socket>): ConnectionPool {
    const { connectionsPerOrigin } = this.#options;
    return new ConnectionPool(this.#origin, open, {
      ...(connectionsPerOrigin === undefined ? {} : { connections: connectionsPerOrigin }),
      pipelining: 1,
      h2Options: { maxConcurrentStreams: 1 },
      maxHeaderSize: maxHeaderKiB * 1024,
      keepAliveTimeout: deadlines.idleSocketMs,
      // These two measure only idle time, with a precision of 0.5 s. The deadline of the call replaces them.
      headersTimeout: 0,
      bodyTimeout: 0,
    });
  }

  /** A 407 is the proxy's own response, so the request has not reached the upstream. */
  #withProxyRefusal(proxy: ProxyServer, result: CallResult): CallResult {
    if (result.kind !== 'answered' || result.answer.status !== 407) return result;
    return { kind: 'not_sent', code: proxyCredentialsCode, error: proxyRefusal(proxy, this.#origin.host, 407).message };
  }
}

function dispatchOptions({ url, method, headers, body }: OutboundRequest) {
  return { origin: url.origin, path: `${url.pathname}${url.search}`, method, headers, body };
}

/** Turns `no_answer` into `not_sent` if the error shows that the server has refused the request without reading it. */
function ifProcessed(result: CallResult): CallResult {
  if (result.kind !== 'no_answer') return result;
  const code = unprocessedCode(result.error);
  return code === undefined ? result : { kind: 'not_sent', code, error: result.error };
}

/** Returns an error message instead if the certificates cannot be used. */
function secureContextOf(tls: Tls): SecureContext | string {
  const [issue] = pemIssues(tls);
  if (issue !== undefined) return `${issue.field} ${issue.message}`;
  try {
    return createSecureContext(tls);
  } catch (error) {
    return (error as Error).message;
  }
}
