/**
 * `GET /admin/overview`: what the person on call reads first. Answers from the stored snapshot, also while PostgreSQL
 * is unavailable.
 */

import type { FastifyInstance } from 'fastify';
import { showToOperator } from '../advice/problem.ts';
import { countJobs, isStale } from '../advice/snapshot.ts';
import { hideForeignIds } from '../jobs/hide-foreign-ids.ts';
import { adminFleetRoutes } from './fleet-routes.ts';
import { countWorkers, glanceAtQueues, glanceAtUpstreams, glanceAtWindows, maxShown } from './glance.ts';
import { NextSteps } from './next-steps.ts';
import { type ProblemDependencies, readProblems, timeOfRead } from './read-problems.ts';
import { overviewQuery, overviewSchema } from './schemas.ts';
import { statusOf, summarize } from './summary.ts';

/** The routes with which an operator cures a problem. */
const curing = /^\/admin\/|\/(retry|dismiss|resume|cancel|erase)$/;

/** Watches the routes of all features, so it belongs on the app itself. */
export function watchCures(app: FastifyInstance, deps: Pick<ProblemDependencies, 'snapshots'>): void {
  app.addHook('onSend', ({ method, routeOptions }, { statusCode }, _payload, done) => {
    if (method !== 'GET' && statusCode < 300 && curing.test(routeOptions.url ?? '')) deps.snapshots.noteChange();
    done();
  });
}

export async function overviewPlugin(app: FastifyInstance, deps: ProblemDependencies): Promise<void> {
  adminFleetRoutes(app, deps);
  const nextSteps = new NextSteps(deps);
  app.get(
    '/admin/overview',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'getOverview',
        summary: 'Read the state of the service at a glance',
        description:
          'One sentence that says how the service is, and its most urgent problems, each with the request that fixes it. The figures come from a snapshot, so the cost does not depend on the number of jobs or readers.',
        tags: ['fleet'],
        querystring: overviewQuery,
        response: { 200: overviewSchema.describe('The current state') },
      },
    },
    async (request) => {
      const { snapshot, error, problems: found } = await readProblems(deps);
      if (snapshot === undefined) throw error;
      const now = timeOfRead(snapshot);
      const commitsHang = found.some(({ is }) => is === 'commits_hang');
      const isFresh = error === null && !isStale(snapshot);
      const isKnown = isFresh && !commitsHang;
      const problems = await nextSteps.addTo(found, isKnown ? snapshot : null, request.principal.tenant);
      const ifFresh = <Row extends object>(row: Row) => (isFresh ? row : { ...row, condition: null });

      const { skip, problems: maxProblems } = request.query;
      const shown = problems.slice(skip, skip + maxProblems).map(showToOperator);
      const jobIds = shown.map(({ job_id }) => job_id);
      const hideId = error === null ? await hideForeignIds(deps, request.principal.tenant, jobIds) : () => null;
      return {
        at: snapshot.takenAt.toISOString(),
        status: statusOf(problems),
        summary: summarize(problems, isKnown ? snapshot : null),
        problems: shown.map((each) => (each.tenant === null ? { ...each, job_id: hideId(each.job_id) } : each)),
        more_problems: Math.max(0, problems.length - skip - maxProblems),
        jobs: countJobs(snapshot),
        ...(snapshot.all_failing && { failing_jobs: snapshot.all_failing.jobs }),
        workers: countWorkers(snapshot),
        tenants: [...snapshot.tenants],
        queues: glanceAtQueues(snapshot).slice(0, maxShown),
        upstreams: glanceAtUpstreams(snapshot, now).map(ifFresh),
        windows: glanceAtWindows(snapshot, now).map(ifFresh),
      };
    },
  );
}
