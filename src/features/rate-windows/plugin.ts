/** Rate windows: live state, the audit of recorded starts, and manual controls. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { readWindowSizes } from '../../engine/io/windows/account-sizes.ts';
import { fullestInterval, longestPermitMs } from '../../engine/io/windows/read-rate-windows.ts';
import { windowBound } from '../../engine/model/windows/rate-window.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { sentTime } from '../../http/schemas.ts';
import type { Clock } from '../../system/clock.ts';
import { controlRoutes } from './control-routes.ts';
import type { RateWindowDependencies } from './controls.ts';
import { getRateWindow } from './get-windows.ts';
import { historyRoute } from './history-route.ts';
import { listPage, listWindowsRoute } from './list-windows-route.ts';
import { requireLimit } from './require-limit.ts';
import { limitParameter, partitionParameter, rateWindowAuditSchema, rateWindowSchema } from './schemas.ts';

/** How far an audit looks back by default. */
const auditedMs = 3_600_000;

export async function rateWindowsPlugin(app: FastifyInstance, deps: RateWindowDependencies): Promise<void> {
  listWindowsRoute(app, deps.database);
  getWindowRoute(app, deps.database);
  auditRoute(app, deps.database, deps.clock);
  historyRoute(app, deps.database);
  controlRoutes(app, deps);
}

/** GET /admin/rate-windows/{limit}: inspect the live state of a window. */
function getWindowRoute(app: FastifyInstance, database: Database): void {
  app.get(
    '/admin/rate-windows/:limit',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'getRateWindow',
        summary: 'Read the window of a limit',
        description:
          '`used` and `remaining` say how much of the limit is spent, and `condition` says what calls wait for. ' +
          'For a limit with `by_partition`, the response is a list, or one window if you set `partition_key`.',
        tags: ['rate windows'],
        params: limitParameter,
        querystring: z.strictObject({ ...listParameters, partition_key: partitionParameter }),
        response: { 200: z.union([rateWindowSchema, listOf(rateWindowSchema)]).describe('Live state') },
      },
    },
    async (request) => {
      const { limit } = request.params;
      const { partition_key: partitionKey = '', limit: pageSize } = request.query;
      const isList = partitionKey === '' && (await requireLimit(database, limit)).definition.by_partition;
      if (isList) return listPage(database, request, limit, pageSize);
      return getRateWindow(database, request.principal.tenant, { limit, partitionKey });
    },
  );
}

/**
 * GET /admin/rate-windows/{limit}/audit: find the largest number of starts (by cost) in any interval of one period.
 * The audit uses the send times of the attempts and not the counter, so the service checks itself.
 */
function auditRoute(app: FastifyInstance, database: Database, clock: Clock): void {
  app.get(
    '/admin/rate-windows/:limit/audit',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'auditRateWindow',
        summary: 'Check a limit against what was sent',
        description:
          "The largest number of starts in any interval of one period, from the attempts' own send times and not " +
          'from the counter. Calls in flight are not included. `bound` comes from the current definition, so by ' +
          'default the audit skips calls from before the last change of the limit.',
        tags: ['rate windows'],
        params: limitParameter,
        querystring: z.strictObject({
          since: sentTime
            .optional()
            .describe('RFC 3339. Default: one hour ago, or the last change of the limit if that is later'),
          partition_key: partitionParameter,
        }),
        response: { 200: rateWindowAuditSchema.describe('The result of the audit') },
      },
    },
    async ({ params: { limit }, query: { since: asked, partition_key: partitionKey = null } }) => {
      const { definition: rule, updatedAt } = await requireLimit(database, limit);
      const since = new Date(asked ?? Math.max(clock.wallMs() - auditedMs, updatedAt.getTime()));
      const found = await fullestInterval(database, {
        limit,
        upstreams: rule.upstreams,
        queues: rule.queues,
        byPartition: rule.by_partition,
        partitionKey,
        perSeconds: rule.per,
        since,
        // The old limit allowed the jobs that were admitted before the change.
        admittedSince: asked === undefined ? updatedAt : null,
      });
      const key = found !== null && rule.by_partition && found.partitionKey !== '' ? found.partitionKey : partitionKey;
      const [size] = await readWindowSizes(database, [{ limit, partitionKey: key ?? '' }]);
      return {
        limit,
        partition_key: key,
        per: rule.per,
        max_starts: found?.starts ?? 0,
        at: found?.at.toISOString() ?? null,
        bound: windowBound({ ...rule, ...size }, await longestPermitMs(database, limit)),
        since: since.toISOString(),
      };
    },
  );
}
