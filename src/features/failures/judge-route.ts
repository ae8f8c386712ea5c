/** The route that applies changed rules to the answers that a batch already has. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { batchParameter } from '../../http/schemas.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import { judgeBatch } from './judge-jobs.ts';

const requestSchema = z
  .strictObject({ dry_run: z.boolean().default(false).describe('Only count') })
  .nullish()
  .meta({ examples: [{ dry_run: true }] });

const count = z.number().int();

const judgedSchema = z
  .object({
    succeeded: count.describe('Failed or held jobs that have succeeded now'),
    failed: count.describe('Succeeded jobs that have failed now'),
    held: count.describe('Succeeded jobs that are held now, because their call may have taken effect'),
  })
  .meta({
    id: 'BatchJudged',
    description: 'How many jobs changed to each state; a dry run only counts them',
    examples: [{ succeeded: 0, failed: 5, held: 0 }],
  });

export function judgeRoute(app: FastifyInstance, deps: JobDependencies): void {
  app.withTypeProvider<ZodTypeProvider>().post(
    '/v1/batches/:batch_id/judge',
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'judgeBatch',
        summary: 'Apply the present rules to the answers of a batch',
        description:
          'Judges the last response of each job behind the items of the batch again, and makes no call. Jobs of duplicates are included. A succeeded job that a rule now refuses fails; it is held instead if it is a POST or PATCH, or if the rule says `hold`. A failed or held job whose response now counts as a success succeeds. A job stays as it is if it is dismissed, if a receipt or a lookup ended it, or if a rule needs a part of the response that is not stored. If the request breaks off, repeat it.',
        tags: ['batches'],
        params: batchParameter,
        body: requestSchema,
        response: { 200: judgedSchema.describe('The number of changed jobs') },
      },
    },
    async (request) => {
      const { tenant } = request.principal;
      const { succeeded, failed, held } = await judgeBatch(forTenant(deps, tenant), request.params.batch_id, {
        tenant,
        dryRun: request.body?.dry_run ?? false,
      });
      return { succeeded, failed, held };
    },
  );
}
