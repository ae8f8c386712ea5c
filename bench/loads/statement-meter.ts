/** A TCP proxy on loopback that counts what a PostgreSQL server sends to its clients. It does not understand TLS. */
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import type { Scope } from '../../test/support/scope.ts';

export interface Traffic {
  /** Completed statements, including BEGIN, SET and COMMIT. */
  statements: number;
  /** Without the headers of TCP, and with the set-up of connections. */
  bytes: number;
  connections: number;
}

const headerBytes = 5;
/** The messages CommandComplete and ErrorResponse. */
const endsOfStatements = [...Buffer.from('CE')];

export async function startMeter(scope: Scope, connectionString: string) {
  const target = new URL(connectionString);
  const traffic: Traffic = { statements: 0, bytes: 0, connections: 0 };
  const server = createServer({ noDelay: true }, (near) => {
    traffic.connections += 1;
    const far = connect({ port: Number(target.port), host: target.hostname, noDelay: true });
    pipeline(near, far, near, () => undefined);
    let unread = Buffer.alloc(0);
    far.on('data', (chunk: Buffer) => {
      traffic.bytes += chunk.length;
      unread = Buffer.concat([unread, chunk]);
      // The refusal of TLS is a single letter without a length.
      if (far.bytesRead === 1) unread = Buffer.alloc(0);
      while (unread.length >= headerBytes && unread.length > unread.readUInt32BE(1)) {
        if (endsOfStatements.includes(unread[0]!)) traffic.statements += 1;
        unread = unread.subarray(1 + unread.readUInt32BE(1));
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  scope.teardown(() => void server.close());
  const through = new URL(connectionString);
  through.host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { connectionString: through.href, read: (): Traffic => ({ ...traffic }) };
}
