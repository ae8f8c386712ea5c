/** Server-Sent Events of a batch: what each carries as `data`, for the handler and for the document. */

import { z } from 'zod';
import { jobMessage, jobState, sample } from '../../../http/schemas.ts';

declare module 'fastify' {
  interface FastifySchema {
    /** For the OpenAPI document: the data of each kind of Server-Sent Event. */
    events?: Readonly<Record<string, z.ZodType>>;
  }
}

/** The data of a `job` event. */
export const jobEventSchema = z
  .object({
    job_id: z.uuid().describe('Id of the job'),
    index: z.number().int().describe('Position of its item in the batch, from 0; the first where it has several'),
    idempotency_key: z.string().nullable().describe('The key that identifies the call; null: none'),
    state: jobState.describe('`succeeded`, `failed`, `cancelled` or `expired`; or `held`, which a person decides'),
    reason: z.string().nullable().describe('The reason for the state; null: none'),
    response_status: z.number().int().nullable().describe('HTTP status of the response that ended the job'),
    message: jobMessage,
  })
  .meta({
    id: 'JobEvent',
    description: 'The data of a `job` event',
    examples: [
      {
        job_id: sample.jobId,
        index: 0,
        idempotency_key: 'ord-1',
        state: 'succeeded',
        reason: null,
        response_status: 200,
        message: null,
      },
    ],
  });

export type JobEventData = z.output<typeof jobEventSchema>;

/** How an event looks as text. */
const example = `retry: 2000

id: 1/7421:7421:
event: progress
data: {"batch_id":"0199a4b2-7c1e-7000-8000-2f4de8c1a001","status":"processing","progress":0.5}

id: 1/7421:7421:~1/7430:7430:~1
event: job
data: {"job_id":"0199a4b2-7c1e-7000-8000-2f4de8c1a002","index":1,"idempotency_key":"ord-2","state":"succeeded","reason":null,"response_status":200,"message":null}

`;

export const eventStreamSchema = z
  .string()
  .describe(
    'Each event is a block of lines that ends with an empty one: `id`, `event` (`progress`, `job`, `stopped` or `done`) and `data`, JSON on one line. `job` carries a JobEvent, the others a BatchProgress',
  )
  .meta({ examples: [example] });
