/** Dead letters: failed and held jobs, listed or grouped by cause, and retried or dismissed in bulk. */

import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { listOf, listParameters, shortPages } from '../../http/list-schemas.ts';
import { ProblemError } from '../../system/errors.ts';
import { type ActionResult, type JobAction, showCounts } from '../actions/act-on-jobs.ts';
import { type LogDependencies, withLogLine } from '../actions/action-log.ts';
import { inDoubtParameter } from '../jobs/filter-schemas.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import { listJobs } from '../jobs/lists.ts';
import { jobSummarySchema } from '../jobs/schemas.ts';
import { showSummary } from '../jobs/show-job.ts';
import {
  type DeadLetterFilters,
  type DeadLetterSelection,
  deadLetterFilters,
  dismissRequestSchema,
  redriveAnswerSchema,
  redriveRequestSchema,
  statusParameter,
  toFailureFilter,
} from './dead-letter-schemas.ts';
import { dismissAction } from './dismiss-action.ts';
import { actOnFailures, type FailureFilter, groupFailures } from './failures.ts';
import { retryAction } from './retry-action.ts';
import { dismissedSchema, failureGroupsSchema, showGroups } from './schemas.ts';

const path = '/admin/dead-letter';
const tags = ['dead letters'];
const access = { scope: 'admin' } as const;

export function adminDeadLetterRoutes(app: FastifyInstance, deps: JobDependencies & LogDependencies): void {
  app.get(
    path,
    {
      config: access,
      schema: {
        operationId: 'listDeadLetters',
        summary: 'List dead letters',
        description: `Failed and held jobs of the key's tenant, newest first, without dismissed ones. ${shortPages}`,
        tags,
        querystring: z.strictObject({
          ...listParameters,
          ...deadLetterFilters,
          status: statusParameter,
          in_doubt: inDoubtParameter,
        }),
        response: { 200: listOf(jobSummarySchema).describe('A page of jobs') },
      },
    },
    async (request) => {
      const { query, principal } = request;
      const before = (await request.openCursor(z.uuid())) ?? null;
      const page = await listJobs(deps, {
        tenant: principal.tenant,
        filter: filterOf(query),
        before,
        limit: query.limit,
      });
      return {
        items: page.items.map(showSummary),
        next_cursor: await request.sealCursor(page.next),
      };
    },
  );

  app.get(
    `${path}/groups`,
    {
      config: access,
      schema: {
        operationId: 'groupDeadLetters',
        summary: 'List dead letters by cause',
        description:
          "Failed and held jobs of the key's tenant, grouped by their cause, without dismissed ones. `suspects` has the succeeded jobs whose responses look like errors, among the last 10,000 of them.",
        tags,
        response: { 200: failureGroupsSchema.describe('The largest groups first') },
      },
    },
    async (request) => showGroups(await groupFailures(deps, request.principal.tenant, null)),
  );

  app.post(
    `${path}/redrive`,
    {
      config: access,
      schema: {
        operationId: 'redriveDeadLetters',
        summary: 'Redrive dead letters',
        description:
          'Retries each as `POST /v1/jobs/{job_id}/retry` does: with new budgets, and with its key or (`fresh_key`) a new one. Dismissed jobs are never included. Unless the request names them, it skips the jobs whose calls it could apply twice, which `in_doubt` counts. If the request breaks off, repeat it: it continues with the rest.',
        tags,
        body: redriveRequestSchema,
        errors: ['not_found', 'empty_filter'],
        response: { 200: redriveAnswerSchema.describe('The number of affected jobs') },
      },
    },
    async (request) => {
      const action = retryAction({
        freshKey: request.body.fresh_key,
        lookOnly: request.body.look_only,
        isProven: request.body.filter?.safe_to_retry,
      });
      const done = await act(deps, request, 'retry', action);
      return { redriven: done.changed, ...showCounts(done) };
    },
  );

  app.post(
    `${path}/dismiss`,
    {
      config: access,
      schema: {
        operationId: 'dismissDeadLetters',
        summary: 'Dismiss dead letters',
        description: 'Dismissed jobs keep their state and get `dismissed_at`. They are no longer dead letters.',
        tags,
        body: dismissRequestSchema,
        errors: ['not_found', 'empty_filter'],
        response: { 200: dismissedSchema.describe('The number of affected jobs') },
      },
    },
    async (request) => {
      const { changed, skipped } = await act(deps, request, 'dismiss', dismissAction);
      return { dismissed: changed, skipped };
    },
  );
}

/** Throws a ProblemError where an empty filter was not confirmed. */
async function act(
  deps: JobDependencies & LogDependencies,
  request: FastifyRequest<{ Body: DeadLetterSelection }>,
  name: string,
  action: JobAction,
): Promise<ActionResult> {
  const { filter = {}, job_ids: jobIds, all, dry_run: dryRun } = request.body;
  if (jobIds === undefined && !all && Object.values(filter).every((value) => value === undefined)) {
    throw new ProblemError(
      'empty_filter',
      'an empty filter selects all dead letters; add "all": true if you mean that',
    );
  }
  const logged = { action: name, filter: jobIds ? { job_ids: true } : filter, dryRun };
  const result = await withLogLine(deps, request, logged, (onStep) =>
    actOnFailures(deps, request.principal.tenant, { ...filterOf(filter), jobIds }, action, dryRun, { onStep }),
  );
  if (jobIds === undefined) return result;
  // Also an id that is no dead letter counts as skipped.
  return { ...result, skipped: new Set(jobIds.map((id) => id.toLowerCase())).size - result.changed };
}

function filterOf(given: DeadLetterFilters): FailureFilter {
  const filter = toFailureFilter(given);
  return { ...filter, states: filter.states ?? ['failed', 'held'] };
}
