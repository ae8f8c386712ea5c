/** Measures the memory that a refused request takes. */
import { connect } from 'node:net';
import t from 'tap';
import { createTestApp, unreachableDatabase } from '../../support/app.ts';

// valyala/fasthttp#1348, rybbit-io/rybbit#582: a peer that is still writing must see the 413, or a clean end.
t.test('a body without a length that goes on and on is refused without being kept', async (t) => {
  const { app } = await createTestApp(t, unreachableDatabase(t));
  await app.listen({ port: 0, host: '127.0.0.1' });
  const { port } = app.server.address() as { port: number };
  const before = process.memoryUsage().rss;
  const answer = await new Promise<string>((resolve) => {
    const socket = connect(port, '127.0.0.1');
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk.toString();
    });
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(text));
    socket.write(
      'PUT /admin/queues/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n',
    );
    const chunk = Buffer.concat([Buffer.from('100000\r\n'), Buffer.alloc(1_048_576, 'x'), Buffer.from('\r\n')]);
    const write = () => {
      while (!socket.destroyed && socket.writable) if (!socket.write(chunk)) return;
    };
    socket.on('drain', write);
    write();
  });
  t.ok(answer === '' || answer.startsWith('HTTP/1.1 413 '), answer.slice(0, 100));
  t.ok(process.memoryUsage().rss - before < 150 * 1_048_576, 'memory stays bounded');
  t.equal((await app.inject({ url: '/livez' })).statusCode, 200, 'the next request is served');
});
