/** The route `POST /v1/jobs/NAME` of an action. A request does a part of the work, and returns a cursor for the rest. */
import type { FastifyContextConfig, FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { ProblemError } from '../../system/errors.ts';
import type { Logger } from '../../system/logger.ts';
import { sha256 } from '../../system/sha256.ts';
import { toJobFilter } from '../jobs/filter-schemas.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import { type ActionResult, actOnJobs, type JobAction, showCounts } from './act-on-jobs.ts';
import { actionRequestSchema, actionResultSchema, type retryActionSchema } from './schemas.ts';

export interface ActionDependencies extends JobDependencies {
  readonly logger: Logger;
}

interface ActionRoute {
  readonly name: string;
  readonly scope: NonNullable<FastifyContextConfig['scope']>;
  readonly summary: string;
  readonly description: string;
  readonly body?: typeof actionRequestSchema | typeof retryActionSchema;
  readonly errors?: readonly 'conflict'[];
}

/** A small retry needs two, because it reads its jobs twice. */
const maxPages = 2;

/** The log says only that these filters were given, because it keeps no content of requests and no idempotency keys. */
const privateFilters = new Set(['metadata', 'path_contains', 'idempotency_key']);

const repeatText =
  'Repeat the request with its `next_cursor` until that is null. Jobs that were accepted after the first request are left alone. If a request breaks off, repeat it.';

const positionSchema = z.object({
  id: z.uuid(),
  beganUs: z.number(),
  isPreparing: z.boolean(),
  before: z.string().nullable(),
});

export function actionRoute(
  app: FastifyInstance,
  deps: ActionDependencies,
  action: JobAction,
  { name, scope, summary, description, body = actionRequestSchema, errors = [] }: ActionRoute,
): void {
  app.withTypeProvider<ZodTypeProvider>().post(
    `/v1/jobs/${name}`,
    {
      config: { scope },
      schema: {
        operationId: `${name}Jobs`,
        summary,
        description: `${description} ${repeatText}`,
        tags: ['jobs'],
        body,
        errors: ['empty_filter', ...errors],
        response: { 200: actionResultSchema.describe('The counts of this request') },
      },
    },
    async (request) => {
      const { tenant, key } = request.principal;
      const { filter: given, dry_run: dryRun, cursor } = request.body;
      if (Object.keys(given).length === 0)
        throw new ProblemError('empty_filter', 'an empty filter would select all jobs; name at least an upstream');
      const metadata = typeof given.metadata === 'object' ? JSON.stringify(given.metadata) : given.metadata;
      const filter = toJobFilter({ ...given, metadata });
      // With another filter, or after a dry run, the cursor would pass over jobs.
      const digest = sha256(JSON.stringify([filter, dryRun]));
      const from = await request.openCursor(positionSchema.extend({ digest: z.literal(digest) }), cursor ?? undefined);
      let soFar: ActionResult | undefined;
      const onStep = (result: ActionResult) => {
        soFar = result;
      };
      // Not the line `request`: a request that breaks off may have changed jobs too. So may one that skips them all,
      // because the cancel of a running job forbids its repeat.
      const logChanges = () => {
        if (dryRun || soFar === undefined) return;
        const { changed, skipped, byState } = soFar;
        const who = { request_id: request.id, action: name, key_id: key, tenant };
        deps.logger.info({ ...who, changed, skipped, by_state: byState, filter: forLog(given) }, 'action by filter');
      };
      const options = { from, maxPages, onStep };
      const done = await actOnJobs(forTenant(deps, tenant), action, { tenant, filter, dryRun }, options).finally(
        logChanges,
      );
      return {
        changed: done.changed,
        ...showCounts(done),
        ...(done.partialPacks.size > 0 && { partial_packs: [...done.partialPacks].map((pack_id) => ({ pack_id })) }),
        next_cursor: await request.sealCursor(done.next && { ...done.next, digest }),
      };
    },
  );
}

function forLog(filter: object): object {
  return Object.fromEntries(Object.entries(filter).map(([name, value]) => [name, privateFilters.has(name) || value]));
}
