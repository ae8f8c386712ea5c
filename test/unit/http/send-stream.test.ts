/** A response in pieces that breaks off. */
import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import Fastify from 'fastify';
import t from 'tap';
import { sendStream } from '../../../src/http/send-stream.ts';

t.test('in HTTP/1.0, which nginx speaks by default, an export that breaks off does not look complete', async (t) => {
  const app = Fastify();
  t.teardown(() => app.close());
  app.get('/', (request, reply) => {
    const rows = async function* () {
      yield 'first row\n';
      await firstRow;
      throw new Error('the database has gone');
    };
    Object.assign(request, { reading: { pace: (pieces: unknown) => pieces } });
    return sendStream(request, reply, rows());
  });
  await app.listen({ host: '127.0.0.1', port: 0 });
  const socket = connect((app.server.address() as AddressInfo).port, '127.0.0.1');
  const firstRow = once(socket, 'data');
  socket.write('GET / HTTP/1.0\r\n\r\n');
  await t.rejects(once(socket, 'end'), { code: 'ECONNRESET' });
});
