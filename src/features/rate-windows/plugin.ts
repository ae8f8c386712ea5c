/** Rate windows: live state, the audit of recorded starts, and manual controls. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { showPause } from '../definitions/schemas.ts';
import { type HideForeignId, hideForeignIds } from '../jobs/hide-foreign-ids.ts';
import { addHistoryRoute } from './history-route.ts';
import {
  auditRateWindow,
  coolRateWindow,
  getRateWindow,
  isPartitioned,
  listRateWindows,
  pauseRateWindow,
  type RateWindowDependencies,
  type RateWindowView,
  resetRateWindow,
  resumeRateWindow,
} from './rate-windows.ts';
import {
  partitionParameter,
  rateWindowAuditSchema,
  rateWindowSchema,
  windowCooldownRequestSchema,
  windowPauseSchema,
  windowTargetSchema,
} from './schemas.ts';

const path = '/admin/rate-windows';
const tags = ['rate windows'];
const access = { scope: 'admin' } as const;
const limitParameter = z.object({ limit: z.string().describe('Name of a rate limit') });
const position = z.tuple([z.string(), z.string()]);

export async function rateWindowsPlugin(app: FastifyInstance, deps: RateWindowDependencies): Promise<void> {
  addReads(app, deps);
  addAudit(app, deps);
  addHistoryRoute(app, deps);
  addControlRoutes(app, deps);
}

function addReads(app: FastifyInstance, deps: RateWindowDependencies): void {
  const typed = app.withTypeProvider<ZodTypeProvider>();

  const page = async (request: FastifyRequest, only: string | null, limit: number) => {
    const [limitName, partitionKey] = (await request.openCursor(position)) ?? ['', ''];
    const { items, next } = await listRateWindows(deps, { only, after: { limit: limitName, partitionKey }, limit });
    return {
      items: await show(deps, request.principal.tenant, items),
      next_cursor: await request.sealCursor(next === null ? null : [next.limit, next.partitionKey]),
    };
  };

  typed.get(
    path,
    {
      config: access,
      schema: {
        operationId: 'listRateWindows',
        summary: 'List rate windows',
        description:
          'Ordered by limit and partition key. For a partitioned limit, lists the windows that have been used, or one idle window without a key.',
        tags,
        querystring: z.strictObject(listParameters),
        response: { 200: listOf(rateWindowSchema).describe('Live state') },
      },
    },
    (request) => page(request, null, request.query.limit),
  );

  typed.get(
    `${path}/:limit`,
    {
      config: access,
      schema: {
        operationId: 'getRateWindow',
        summary: 'Read the window of a limit',
        description: 'For a partitioned limit, returns a list, or one window if you set `partition_key`.',
        tags,
        params: limitParameter,
        querystring: z.strictObject({ ...listParameters, partition_key: partitionParameter }),
        response: { 200: z.union([rateWindowSchema, listOf(rateWindowSchema)]).describe('Live state') },
      },
    },
    async (request) => {
      const { limit } = request.params;
      const { partition_key: partitionKey } = request.query;
      if (partitionKey === undefined && (await isPartitioned(deps, limit))) {
        return page(request, limit, request.query.limit);
      }
      return showOne(
        deps,
        request.principal.tenant,
        await getRateWindow(deps, { limit, partitionKey: partitionKey ?? '' }),
      );
    },
  );
}

function addAudit(app: FastifyInstance, deps: RateWindowDependencies): void {
  app.withTypeProvider<ZodTypeProvider>().get(
    `${path}/:limit/audit`,
    {
      config: access,
      schema: {
        operationId: 'auditRateWindow',
        summary: 'Check a limit against what was sent',
        description:
          "The largest number of starts in any interval of one period, from the attempts' own send times and not from the counter. Calls in flight are not included. `bound` comes from the current definition, so by default the audit skips calls from before the last change of the limit.",
        tags,
        params: limitParameter,
        querystring: z.strictObject({
          since: z.iso
            .datetime({ offset: true })
            .optional()
            .describe('RFC 3339. Default: one hour ago, or the last change of the limit if that is later'),
          partition_key: partitionParameter,
        }),
        response: { 200: rateWindowAuditSchema.describe('The result of the audit') },
      },
    },
    async (request) => {
      const { since, partition_key: partitionKey } = request.query;
      const audit = await auditRateWindow(deps, {
        limit: request.params.limit,
        partitionKey: partitionKey ?? null,
        since: since === undefined ? null : new Date(since),
      });
      return {
        limit: audit.limit,
        partition_key: audit.partitionKey,
        per: audit.per,
        max_starts: audit.maxStarts,
        at: audit.at?.toISOString() ?? null,
        bound: audit.bound,
        since: audit.since.toISOString(),
      };
    },
  );
}

function addControlRoutes(app: FastifyInstance, deps: RateWindowDependencies): void {
  const typed = app.withTypeProvider<ZodTypeProvider>();
  typed.post(
    `${path}/:limit/pause`,
    {
      config: access,
      schema: {
        operationId: 'pauseRateWindow',
        summary: 'Pause a window',
        description: 'After the response, the window admits no more calls.',
        tags,
        params: limitParameter,
        body: windowPauseSchema,
        response: { 200: rateWindowSchema.describe('Its state now') },
      },
    },
    async ({ principal, params: { limit }, body }) => {
      const actor = { by: principal.name, reason: body?.reason ?? null };
      const target = { limit, partitionKey: body?.partition_key ?? null };
      return showOne(deps, principal.tenant, await pauseRateWindow(deps, target, actor));
    },
  );

  const levers = {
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
  for (const [action, { use, ...words }] of Object.entries(levers)) {
    typed.post(
      `${path}/:limit/${action}`,
      {
        config: access,
        schema: {
          ...words,
          tags,
          params: limitParameter,
          body: windowTargetSchema,
          response: { 200: rateWindowSchema.describe('Its state now') },
        },
      },
      async (request) =>
        showOne(
          deps,
          request.principal.tenant,
          await use(deps, { limit: request.params.limit, partitionKey: request.body?.partition_key ?? null }),
        ),
    );
  }

  typed.post(
    `${path}/:limit/cooldown`,
    {
      config: access,
      schema: {
        operationId: 'coolDownRateWindow',
        summary: 'Close a window until a time',
        description:
          'Has the same effect as a 429 with Retry-After. Never shortens an existing cooldown. Afterwards, Sluice sends one probe call and then raises the rate gradually.',
        tags,
        params: limitParameter,
        body: windowCooldownRequestSchema,
        response: { 200: rateWindowSchema.describe('Its state now') },
      },
    },
    async (request) => {
      const { seconds, reason, partition_key: partitionKey } = request.body;
      return showOne(
        deps,
        request.principal.tenant,
        await coolRateWindow(deps, {
          limit: request.params.limit,
          partitionKey: partitionKey ?? null,
          seconds,
          reason,
        }),
      );
    },
  );
}

type Shown = z.input<typeof rateWindowSchema>;

async function showOne(deps: RateWindowDependencies, tenant: string, view: RateWindowView): Promise<Shown> {
  const [shown] = await show(deps, tenant, [view]);
  const { history } = view;
  return {
    ...shown!,
    history:
      history === null
        ? null
        : { from: history.from.toISOString(), step_ms: history.stepMs, starts: [...history.starts] },
  };
}

async function show(deps: RateWindowDependencies, tenant: string, views: readonly RateWindowView[]): Promise<Shown[]> {
  const hideId = await hideForeignIds(
    deps,
    tenant,
    views.map(({ cooldown }) => cooldown?.job_id ?? null),
  );
  return views.map((view) => showView(view, hideId));
}

function showView(view: RateWindowView, hideId: HideForeignId): Shown {
  const { cooldown } = view;
  return {
    limit: view.limit,
    partition_key: view.partitionKey,
    state: view.state,
    condition: view.condition,
    algorithm: view.algorithm,
    capacity: view.capacity,
    per: view.per,
    used: view.used,
    remaining: view.remaining,
    window_started_at: view.windowStartedAt?.toISOString() ?? null,
    resets_at: view.resetsAt?.toISOString() ?? null,
    in_flight: view.inFlight,
    cooldown_until: cooldown?.until == null ? null : new Date(cooldown.until).toISOString(),
    cooldown:
      cooldown === null
        ? null
        : {
            until: new Date(cooldown.closed_until).toISOString(),
            reason: cooldown.reason,
            status: cooldown.status,
            header: cooldown.header,
            job_id: hideId(cooldown.job_id),
            at: new Date(cooldown.since!).toISOString(),
          },
    waiting_jobs: view.waitingJobs,
    permit_ms: view.permitMs,
    pause: showPause(view.pause),
  };
}
