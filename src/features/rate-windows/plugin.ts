/** Rate windows: live state, the audit of recorded starts, and manual controls. */
import type { FastifyInstance } from 'fastify';
import { auditRoute } from './audit-route.ts';
import { controlRoutes } from './control-routes.ts';
import type { RateWindowDependencies } from './controls.ts';
import { getWindowRoute } from './get-window-route.ts';
import { historyRoute } from './history-route.ts';
import { listWindowsRoute } from './list-windows-route.ts';

export async function rateWindowsPlugin(app: FastifyInstance, deps: RateWindowDependencies): Promise<void> {
  listWindowsRoute(app, deps.database);
  getWindowRoute(app, deps.database);
  auditRoute(app, deps.database, deps.clock);
  historyRoute(app, deps.database);
  controlRoutes(app, deps);
}
