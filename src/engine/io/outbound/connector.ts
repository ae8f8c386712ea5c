/**
 * Opens the connections to one origin: a socket to a checked address or a tunnel through a proxy, then TLS. undici gets a
 * connection only when all this is done, and only then checks that the rate limit still admits the call. So no slow step
 * lies between that check and the write.
 * Each step has the time of `connect_timeout_ms`. The limit for all steps together is the call's (call.ts).
 *
 * A refused client certificate does not always show here. nginx responds with a 400, which fails the job, and a server that
 * hangs up without a TLS alert causes an unknown outcome.
 */
import type { Socket } from 'node:net';
import type { SecureContext, TLSSocket } from 'node:tls';
import { buildConnector, Client } from 'undici';
import type { Clock } from '../../../system/clock.ts';
import { stallMs } from '../../../system/names/lookup-queue.ts';
import { proxyCredentialsCode, proxyRefusedCode } from '../../model/jobs/connection-failure.ts';
import { AddressRefusedError, allowedAddresses, type GuardOptions } from './address-guard.ts';
import { firstSocket } from './first-socket.ts';
import { hostOf, type ProxyServer, portOf } from './proxies.ts';

export interface ConnectorOptions extends GuardOptions {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly proxy: ProxyServer | undefined;
  /** undefined: the public authorities, and no client certificate. */
  readonly secureContext: SecureContext | undefined;
}

export class Connector {
  readonly #origin: URL;
  readonly #options: ConnectorOptions;
  readonly #plain: buildConnector.connector;
  readonly #http1: buildConnector.connector;
  readonly #http1Or2: buildConnector.connector;
  #offersHttp2 = false;

  constructor(origin: URL, options: ConnectorOptions) {
    const { timeoutMs: timeout, secureContext } = options;
    this.#origin = origin;
    this.#options = options;
    this.#plain = buildConnector({ timeout, allowH2: false });
    this.#http1 = buildConnector({ timeout, secureContext, allowH2: false });
    this.#http1Or2 = buildConnector({ timeout, secureContext, allowH2: true });
  }

  /**
   * Opens a connection to the origin. TLS first offers only HTTP/1.1. A server that needs HTTP/2 then sends an alert,
   * or chooses no protocol and hangs up. In both cases, this and all later connections offer HTTP/2 too.
   */
  async open(): Promise<Socket> {
    if (this.#origin.protocol === 'http:') return this.#openPlain();
    if (!this.#offersHttp2) {
      try {
        const socket = await secure(this.#http1, this.#origin, await this.#openPlain());
        if (socket.alpnProtocol === 'http/1.1') return socket;
        socket.destroy();
      } catch (error) {
        if (!/ALERT_NO_APPLICATION_PROTOCOL$/.test((error as NodeJS.ErrnoException).code ?? '')) throw error;
      }
      this.#offersHttp2 = true;
    }
    return secure(this.#http1Or2, this.#origin, await this.#openPlain());
  }

  /** A connection to the proxy itself, for requests to the origin. */
  async openProxy(proxy: ProxyServer): Promise<Socket> {
    await this.#checkBehindProxy();
    const url = new URL(proxy.origin);
    try {
      // The operator has chosen the proxy, so its address may be private.
      const socket = await this.#openSocket(url, { ...this.#options, allowPrivateAddresses: true });
      return url.protocol === 'https:' ? await secure(this.#plain, url, socket) : socket;
    } catch (cause) {
      throw proxyFailure(proxy, cause);
    }
  }

  #openPlain(): Promise<Socket> {
    const { proxy } = this.#options;
    return proxy === undefined ? this.#openSocket(this.#origin, this.#options) : this.#openTunnel(proxy);
  }

  async #openSocket(url: URL, guard: GuardOptions): Promise<Socket> {
    const { clock, timeoutMs } = this.#options;
    const port = String(portOf(url));
    const open = (hostname: string) => connect(this.#plain, { protocol: 'http:', hostname, port });
    return firstSocket(await allowedAddresses(hostOf(url), guard), { clock, timeoutMs, open });
  }

  async #openTunnel(proxy: ProxyServer): Promise<Socket> {
    const toProxy = await this.openProxy(proxy);
    const host = `${this.#origin.hostname}:${portOf(this.#origin)}`;
    const client = new Client(proxy.origin, {
      connect: (_target, callback) =>
        queueMicrotask(() => (toProxy.destroyed ? callback(new Error('closed'), null) : callback(null, toProxy))),
      headersTimeout: this.#options.timeoutMs,
    });
    const { statusCode, socket } = await client
      .connect({ path: host, headers: { host, 'proxy-authorization': proxy.authorization } })
      .catch((cause: unknown) => Promise.reject(proxyFailure(proxy, cause)))
      .finally(() => client.destroy());
    if (statusCode >= 200 && statusCode < 300) return socket as Socket;
    socket.destroy();
    throw proxyRefusal(proxy, host, statusCode);
  }

  /**
   * Refuses an origin with a private address, also when a proxy would connect to it. Many networks with a proxy have no
   * DNS for outside names, or one that does not respond. If the lookup fails or is slow, the proxy decides.
   */
  async #checkBehindProxy(): Promise<void> {
    const { allowPrivateAddresses, clock, names, timeoutMs } = this.#options;
    if (allowPrivateAddresses) return;
    const host = hostOf(this.#origin);
    const waitMs = Math.min(timeoutMs / 2, names.isUnresolved(host) ? stallMs : Infinity);
    const done = new AbortController();
    try {
      await Promise.race([allowedAddresses(host, this.#options), clock.sleep(waitMs, done.signal)]);
    } catch (error) {
      if (error instanceof AddressRefusedError) throw error;
    } finally {
      done.abort();
    }
  }
}

/** The proxy has responded with this status instead of reaching the host. */
export function proxyRefusal({ origin }: ProxyServer, host: string, status: number): Error & { readonly code: string } {
  const isRefusal = (status < 500 && status !== 408 && status !== 429) || status === 501;
  // tinyproxy responds to a wrong password with 401.
  const code = status === 407 || status === 401 ? proxyCredentialsCode : isRefusal ? proxyRefusedCode : 'proxy_failed';
  return Object.assign(new Error(`the proxy ${origin} responded with ${status} for ${host} (${code})`), { code });
}

/** Has a code of its own, because after some of undici's codes its pool would connect again without end. */
function proxyFailure({ origin }: ProxyServer, cause: unknown): Error {
  const { message, code = 'no code' } = cause as NodeJS.ErrnoException;
  return Object.assign(new Error(`the proxy ${origin} failed: ${message} (${code})`), { code: 'proxy_failed' });
}

const plainSockets = new WeakMap<Socket, Socket>();

/** The TCP socket under a connection. A tunnel through an https proxy has two layers of TLS above it. */
export function plainSocketOf(socket: Socket): Socket {
  return plainSockets.get(socket) ?? socket;
}

async function secure(connector: buildConnector.connector, url: URL, httpSocket: Socket): Promise<TLSSocket> {
  const target = { protocol: 'https:', host: url.host, hostname: hostOf(url), port: url.port, httpSocket };
  try {
    const socket = (await connect(connector, target)) as TLSSocket;
    plainSockets.set(socket, plainSocketOf(httpSocket));
    // Node leaves the socket open after an alert, and undici would then report only that the server has closed it.
    return socket.once('error', (error) => socket.destroy(error));
  } catch (error) {
    httpSocket.destroy();
    throw error;
  }
}

function connect(connector: buildConnector.connector, target: buildConnector.Options): Promise<Socket> {
  return new Promise((resolve, reject) => {
    connector(target, (error, socket) => (error === null ? resolve(socket) : reject(error)));
  });
}
