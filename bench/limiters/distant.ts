/** Makes a server on loopback look distant and gives it TLS. All bytes are delayed; the TCP handshake is not. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type SecureVersion } from 'node:tls';
import { createAuthority } from '../../test/support/certificates.ts';
import type { Scope } from '../../test/support/scope.ts';

export const authority = createAuthority();

interface Options {
  /** The two round trips of TLS 1.2 take as long as those of TCP and TLS 1.3 together. */
  readonly maxVersion?: SecureVersion;
  readonly onConnection?: () => void;
}

/** Gives the `https` URL under which `url` is reached. */
export async function makeDistant(
  scope: Scope,
  url: string,
  roundTripMs: number,
  { onConnection, ...tls }: Options = {},
): Promise<string> {
  const plainPort = Number(new URL(url).port);
  const secure = createTlsServer({ ALPNProtocols: ['http/1.1'], ...authority.issue('127.0.0.1'), ...tls }, (near) =>
    relay(near, plainPort, 0),
  );
  const securePort = await listen(scope, secure);
  return `https://127.0.0.1:${await delayPort(scope, securePort, roundTripMs, onConnection)}`;
}

/** Gives the port under which `port` is this far away. */
export function delayPort(scope: Scope, port: number, roundTripMs: number, onConnection?: () => void): Promise<number> {
  const distant = createServer({ allowHalfOpen: true }, (near) => relay(near, port, roundTripMs / 2));
  if (onConnection) distant.on('connection', onConnection);
  return listen(scope, distant);
}

async function listen(scope: Scope, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scope.teardown(() => void server.close());
  return (server.address() as AddressInfo).port;
}

function relay(near: Socket, port: number, delayMs: number): void {
  const far = connect(port, '127.0.0.1');
  // Timers of one length fire in order, so the end follows the last bytes.
  const pass = (from: Socket, to: Socket) =>
    from
      .setNoDelay()
      .on('data', (piece) => setTimeout(() => to.write(piece), delayMs))
      .on('end', () => setTimeout(() => to.end(), delayMs))
      .on('error', () => setTimeout(() => to.destroy(), delayMs));
  pass(near, far);
  pass(far, near);
}
