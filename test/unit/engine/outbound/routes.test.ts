/** The pools of connections stay bounded, although each account can have its own origin. */
import t from 'tap';
import type { OutboundRequest } from '../../../../src/engine/outbound/outbound-request.ts';
import { maxRoutes, type Route, Routes } from '../../../../src/engine/outbound/routes.ts';
import { systemClock } from '../../../../src/system/clock.ts';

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
