/** Lets a server of Node listen on a free loopback port until the test ends. */
import { once } from 'node:events';
import type { AddressInfo, Server, Socket } from 'node:net';
import type { Scope } from './scope.ts';

/** Gives the port. */
export async function listen(t: Scope, server: Server): Promise<number> {
  // With Node's default, a stalled test loses its idle connections.
  if ('keepAliveTimeout' in server && server.keepAliveTimeout === 5_000) server.keepAliveTimeout = 600_000;
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => sockets.add(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}
