/** `channel_binding=require` against PostgreSQL, and against servers that would do without it. */
import { chown, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { TLSSocket } from 'node:tls';
import t from 'tap';
import { Client } from '../../../src/db/client.ts';
import { completeDatabaseUrl } from '../../../src/db/database-url.ts';
import { createAuthority } from '../../support/certificates.ts';
import { createTestDatabase } from '../../support/database.ts';
import { listen } from '../../support/listen.ts';
import { useOwnPostgres } from '../../support/own-postgres.ts';

async function connect(connectionString: string): Promise<void> {
  const client = new Client({ connectionString });
  client.on('error', () => undefined);
  try {
    await client.connect();
  } finally {
    await client.end().catch(() => undefined);
  }
}

t.test('a connection without TLS is refused only if binding is required', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const url = completeDatabaseUrl(connectionString, { PGSSLMODE: 'disable' });
  await connect(`${url}&channel_binding=prefer`);
  const message = /channel binding is required/;
  await t.rejects(connect(`${url}&channel_binding=require`), { message });
  await t.rejects(connect(completeDatabaseUrl(url, { PGCHANNELBINDING: 'require' })), { message });
});

t.test('a server that asks for a weaker method, or for none, gets no password', async (t) => {
  const identity = createAuthority().issue('127.0.0.1');
  const ready = '5a0000000549';
  for (const [method, hex] of [
    ['none', `520000000800000000${ready}`],
    ['plain text', '520000000800000003'],
    ['MD5', '520000000c0000000501020304'],
    ['SCRAM without binding', `52000000170000000a${Buffer.from('SCRAM-SHA-256\0\0').toString('hex')}`],
  ] as const) {
    const server = createServer();
    const later = new Promise<string>((resolve) => {
      server.on('connection', (socket) =>
        socket.once('data', () => {
          socket.write('S');
          const secure = new TLSSocket(socket, { isServer: true, ...identity }).on('error', () => undefined);
          let received = '';
          secure.once('data', () => secure.on('data', (piece) => (received += piece)).write(Buffer.from(hex, 'hex')));
          secure.on('close', () => resolve(received));
        }),
      );
    });
    const url = `postgresql://me:password@127.0.0.1:${await listen(t, server)}/jobs?channel_binding=require`;
    await t.rejects(connect(url), { message: /channel binding is required/ }, method);
    t.equal(await later, '', method);
  }
});

t.test('PostgreSQL with TLS accepts the binding', async (t) => {
  const server = await useOwnPostgres(t);
  const { cert, key } = createAuthority().issue('127.0.0.1');
  const data = join(server.setup.folder, 'data');
  const { uid, gid } = await stat(data);
  for (const [name, text] of Object.entries({ 'server.crt': cert, 'server.key': key })) {
    await writeFile(join(data, name), text, { mode: 0o600 });
    await chown(join(data, name), uid, gid);
  }
  await server.admin('alter system set ssl = on');
  await server.stop('fast');
  await server.start();
  await t.resolves(connect(`${server.connectionString}?sslmode=require&channel_binding=require`));
});
