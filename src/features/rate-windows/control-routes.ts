/** Routes that pause, resume, reset and cool down a window. Each responds with the new state. */
import type { FastifyInstance } from 'fastify';
import { pauseWarnings } from '../definitions/pause-warnings.ts';
import { withWarnings } from '../definitions/schemas.ts';
import {
  coolRateWindow,
  pauseRateWindow,
  type RateWindowDependencies,
  resetRateWindow,
  resumeRateWindow,
} from './controls.ts';
import { getRateWindow } from './get-windows.ts';
import {
  limitParameter,
  rateWindowSchema,
  windowCooldownRequestSchema,
  windowPauseSchema,
  windowTargetSchema,
} from './schemas.ts';

export function controlRoutes(app: FastifyInstance, deps: RateWindowDependencies): void {
  app.post(
    '/admin/rate-windows/:limit/pause',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'pauseRateWindow',
        summary: 'Pause a window',
        description: 'After the response, the window admits no more calls.',
        tags: ['rate windows'],
        params: limitParameter,
        body: windowPauseSchema,
        response: { 200: rateWindowSchema.describe('Its state now') },
      },
    },
    async ({ principal, params, body }) => {
      const name = { limit: params.limit, partitionKey: body?.partition_key ?? '' };
      await pauseRateWindow(deps, name, { by: principal.name, reason: body?.reason ?? null });
      const window = await getRateWindow(deps.database, principal.tenant, name);
      return withWarnings(window, pauseWarnings(principal.tenant));
    },
  );

  const controls = {
    resume: {
      use: resumeRateWindow,
      operationId: 'resumeRateWindow',
      summary: 'Resume a window',
      description: 'Waiting jobs go on at once.',
    },
    reset: {
      use: resetRateWindow,
      operationId: 'resetRateWindow',
      summary: 'Reset the count of a window',
      description: 'Earlier starts no longer count. The definition stays as it is.',
    },
  } as const;
  for (const [action, { use, ...words }] of Object.entries(controls)) {
    app.post(
      `/admin/rate-windows/:limit/${action}`,
      {
        config: { scope: 'admin' },
        schema: {
          ...words,
          tags: ['rate windows'],
          params: limitParameter,
          body: windowTargetSchema,
          response: { 200: rateWindowSchema.describe('Its state now') },
        },
      },
      async ({ principal, params, body }) => {
        const name = { limit: params.limit, partitionKey: body?.partition_key ?? '' };
        await use(deps, name);
        const window = await getRateWindow(deps.database, principal.tenant, name);
        return action === 'resume' ? withWarnings(window, pauseWarnings(principal.tenant)) : window;
      },
    );
  }

  app.post(
    '/admin/rate-windows/:limit/cooldown',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'coolDownRateWindow',
        summary: 'Close a window until a time',
        description:
          'Has the same effect as a 429 with Retry-After. Never shortens an existing cooldown. ' +
          'Afterwards, Sluice sends one probe call and then raises the rate gradually.',
        tags: ['rate windows'],
        params: limitParameter,
        body: windowCooldownRequestSchema,
        response: { 200: rateWindowSchema.describe('Its state now') },
      },
    },
    async ({ principal, params, body }) => {
      const name = { limit: params.limit, partitionKey: body.partition_key ?? '' };
      await coolRateWindow(deps, name, body);
      return getRateWindow(deps.database, principal.tenant, name);
    },
  );
}
