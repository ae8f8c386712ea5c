/**
 * Declares a route that acts on all jobs that match a filter, such as `POST /v1/jobs/cancel` or `POST /v1/jobs/erase`.
 * A filter can match a million jobs, so one request handles only the first ones, and returns a `next_cursor`. The client
 * repeats its request with that cursor until the cursor is null.
 */

import type { FastifyContextConfig, FastifyInstance } from 'fastify';
import { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { ProblemError } from '../../system/errors.ts';
import { sha256 } from '../../system/sha256.ts';
import { toJobFilter } from '../jobs/filter-schemas.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import { actOnJobs, type JobAction, positionSchema, showCounts } from './act-on-jobs.ts';
import { type LogDependencies, withLogLine } from './action-log.ts';
import { actionRequestSchema, actionResultSchema, type retryActionSchema } from './schemas.ts';

export type ActionDependencies = JobDependencies & LogDependencies;

interface ActionRoute {
  readonly name: string;
  readonly scope: NonNullable<FastifyContextConfig['scope']>;
  readonly summary: string;
  readonly description: string;
  readonly body?: typeof actionRequestSchema | typeof retryActionSchema;
}

/** A small retry needs two, because it reads its jobs twice. */
const maxPages = 2;

const repeatText =
  'Repeat the request with its `next_cursor` until that is null. Jobs that were accepted after the first request are left alone. If a request breaks off, repeat it.';

export function actionRoute(
  app: FastifyInstance,
  deps: ActionDependencies,
  action: JobAction | ((options: { readonly lookOnly: boolean }) => JobAction),
  { name, scope, summary, description, body = actionRequestSchema }: ActionRoute,
): void {
  app.post(
    `/v1/jobs/${name}`,
    {
      config: { scope },
      schema: {
        operationId: `${name}Jobs`,
        summary,
        description: `${description} ${repeatText}`,
        tags: ['jobs'],
        body,
        errors: ['empty_filter'],
        response: { 200: actionResultSchema.describe('The counts of this request') },
      },
    },
    async (request) => {
      const { tenant } = request.principal;
      const { filter: given, dry_run: dryRun, cursor } = request.body;
      if (Object.keys(given).length === 0)
        throw new ProblemError('empty_filter', 'an empty filter would select all jobs; name at least an upstream');
      const metadata = typeof given.metadata === 'object' ? JSON.stringify(given.metadata) : given.metadata;
      const filter = toJobFilter({ ...given, metadata });
      const lookOnly = 'look_only' in request.body && request.body.look_only === true;
      const chosen = typeof action === 'function' ? action({ lookOnly }) : action;
      // With another filter, or after a dry run, the cursor would pass over jobs.
      const digest = sha256(JSON.stringify(lookOnly ? [filter, dryRun, lookOnly] : [filter, dryRun]));
      const from = await request.openCursor(positionSchema.extend({ digest: z.literal(digest) }), cursor ?? undefined);
      const done = await withLogLine(deps, request, { action: name, filter: given, dryRun }, (onStep) =>
        actOnJobs(forTenant(deps, tenant), chosen, { tenant, filter, dryRun }, { from, maxPages, onStep }),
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
