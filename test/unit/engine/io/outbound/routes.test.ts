/** The pools of connections stay bounded, although each account can have its own origin. No connection lives for ever. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import t from 'tap';
import type { OutboundRequest } from '../../../../../src/engine/decisions/requests/outbound-request.ts';
import { maxRoutes, type Route, Routes } from '../../../../../src/engine/io/outbound/routes.ts';
import { createSender } from '../../../../../src/engine/io/outbound/send-request.ts';
import { systemClock } from '../../../../../src/system/clock.ts';

t.test('beyond the most routes, the oldest one without a call is closed', async (t) => {
  const routes = new Routes({ clock: systemClock });
  t.teardown(() => routes.destroy());
  const routeOf = (n: number) =>
    routes.of({ url: new URL(`https://shop-${n}.example.test`), tls: null, timeoutMs: 1 } as OutboundRequest) as Route;
  const [busy, idle, third] = Array.from({ length: maxRoutes }, (_, n) => routeOf(n));
  busy!.calls = 1;
  t.ok(routeOf(1) === idle);
  routeOf(maxRoutes);
  t.ok(routeOf(0) === busy);
  t.ok(routeOf(2) === third);
  t.ok(routeOf(1) !== idle);
});

t.test('after a minute, calls go to a new connection, and a running call ends on its old one', async (t) => {
  const server = createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
    const answer = () => response.end(String(request.socket.remotePort));
    if (request.url === '/slow') server.emit('slow', answer, request.socket);
    else answer();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  let passedMs = 0;
  const clock = { ...systemClock, monotonicMs: () => passedMs };
  const sender = createSender({ clock, connectionsPerOrigin: 1 });
  t.teardown(() => sender.close().then(() => server.close()));
  const portOf = async (path: string) => {
    const url = new URL(`http://127.0.0.1:${server.address().port}${path}`);
    const limits = { timeoutMs: 600_000, idleTimeoutMs: null, connectTimeoutMs: 600_000, keepBytes: 99 };
    const request = {
      url,
      method: 'GET',
      headers: {},
      body: null,
      tls: null,
      secrets: [],
      allowPrivateAddresses: true,
      ...limits,
    };
    const terms = { startedAtMs: passedMs, mayStillSend: () => true, signal: new AbortController().signal };
    return (await sender.send(request, terms)).answer.excerpt;
  };
  const first = await portOf('/');
  passedMs = 59_999;
  const running = portOf('/slow');
  const [answer, socket] = await once(server, 'slow');
  passedMs = 60_000;
  t.not(await portOf('/'), first);
  const closed = once(socket, 'close');
  answer();
  t.equal(await running, first);
  await closed;
});
