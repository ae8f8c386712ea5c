/** The schema that explains why a job has not run. */

import { z } from 'zod';
import { instant, jobState, sample } from '../../http/schemas.ts';
import { advicePiecesSchema, advisedRequestsSchema, stepJobSchema, stepSchema } from '../advice/schemas.ts';
import { waitKinds } from './explain.ts';

export const explanationSchema = z
  .object({
    job_id: z.uuid().describe('The job that was asked about'),
    state: jobState.describe('The current state'),
    runnable: z.boolean().describe('It is ready and waits for nothing but a worker slot'),
    position: z
      .number()
      .int()
      .nullable()
      .describe(
        'Position among the due jobs of its lane, from 1. In a fifo queue, all unfinished jobs count. null: the job is running or has ended',
      ),
    failing: z
      .string()
      .nullable()
      .describe(
        'For people: what fails, since when, and when Sluice gives up. It is about the job, or an earlier job that blocks it. null: neither is failing',
      ),
    pack: z
      .string()
      .nullable()
      .describe(
        'For people: the job is sealed in a pack, was split, or is held because of its pack. null: none of these',
      ),
    step: stepSchema.optional(),
    step_job_id: stepJobSchema,
    advice: z.string().optional().describe('The next step for a held or unsuccessful job, for people'),
    advice_pieces: advicePiecesSchema,
    advised_requests: advisedRequestsSchema.optional(),
    cancelled_in_doubt: z
      .boolean()
      .optional()
      .describe(
        'The job was cancelled after a call that may have taken effect, and a retry can apply it twice. Absent: false',
      ),
    keyless: z
      .boolean()
      .optional()
      .describe(
        'Only beside `advice`: the upstream has no idempotency keys, so `fresh_key` changes nothing. Absent: false',
      ),
    waiting_on: z
      .array(
        z.object({
          kind: z
            .enum(waitKinds)
            .describe(
              '`window`: a rate limit has no room for it and those before it, is paused, or has as many calls in flight as it may. `stopped`: an answer such as 401 said that no call of its lane would succeed; `detail` has that answer, or says that the OAuth credentials were refused. `token`: an OAuth access token has yet to be fetched; `detail` says why the last request for it failed. `cooldown`: the upstream said 429 or 503, or the rate is coming back after that. `pace`: calls to the upstream are spread or limited to a number in flight, and its turn has not come. `retries`: retries of its lane have failed, so other jobs go first. `scheduled`: its `run_at`, the backoff of a retry, or the pause before a lookup. `fifo`: a job before it in its lane is unfinished. `order`: an earlier job of its ordering key is unfinished; if that job is in another queue, the waits of its lane follow. `slot`: all worker slots are taken. `lease`: it runs, under the lease of a worker. `held`: a person decides. `ended`: there is nothing to wait for',
            ),
          name: z
            .string()
            .nullable()
            .describe(
              'Name of the limit, upstream, queue or worker. For `order`, the id of the job whose turn it is. For a held job, the reason; for an ended job, the state',
            ),
          partition_key: z
            .string()
            .nullable()
            .describe('Set if the window, cooldown, pace, token or stopped lane applies to one partition'),
          until: instant
            .nullable()
            .describe('The earliest time at which this is over. null: unknown, or another wait ends later'),
          detail: z.string().describe('For people'),
        }),
      )
      .describe(
        'Everything that blocks the job, starting with causes that block its whole lane; empty: the next claim takes the job',
      ),
  })
  .meta({
    id: 'Explanation',
    description: 'Why a job has not run',
    examples: [
      {
        job_id: sample.jobId,
        state: 'ready',
        runnable: false,
        position: 813,
        failing: null,
        pack: null,
        waiting_on: [
          {
            kind: 'window',
            name: 'practice',
            partition_key: null,
            until: '2026-12-01T00:08:07.000Z',
            detail: 'the rate limit practice (100 per 60 s) has 0 left',
          },
        ],
      },
    ],
  });
