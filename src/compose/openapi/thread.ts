/** The thread of read-document.ts. It registers the routes on an app that never listens, and posts their description. */
import { parentPort } from 'node:worker_threads';
import type { z } from 'zod';
import { type AppDependencies, buildApp } from '../../app.ts';
import {
  endedAgainCallbackSchema,
  endedCallbackSchema,
  needsActionCallbackSchema,
} from '../../features/submit/callback-schemas.ts';
import { describeRoutes } from '../../http/openapi/document.ts';
import { systemClock } from '../../system/clock.ts';
import { createLogger } from '../../system/logger.ts';
import { gatewayPaths } from './gateway.ts';

const headers = {
  'webhook-id': 'Identifies the callback, and stays the same when Sluice repeats it',
  'webhook-timestamp': 'When this attempt was sent, in seconds since 1970',
  'webhook-signature':
    '`v1,` and the HMAC-SHA256 of `{webhook-id}.{webhook-timestamp}.{body}` in base64. The key is `SLUICE_CALLBACK_SECRET`, as in Standard Webhooks',
};

/** The callbacks of batches, as the `webhooks` of the OpenAPI document. */
const webhooks = {
  ended: webhook(endedCallbackSchema, {
    operationId: 'batchEnded',
    summary: 'A batch has ended',
    description: 'Sent once, if `callback.events` has `ended`.',
  }),
  ended_again: webhook(endedAgainCallbackSchema, {
    operationId: 'batchEndedAgain',
    summary: 'A retried batch has ended again',
    description: 'Sent for each end after the first, if `callback.events` has `ended_again`.',
  }),
  needs_action: webhook(needsActionCallbackSchema, {
    operationId: 'batchNeedsAction',
    summary: 'Jobs of a batch wait for a person',
    description:
      'Sent if `callback.events` has `needs_action`: when jobs begin to wait, and again when more do. A batch sends it at most once a minute.',
  }),
};

export async function openApiText(): Promise<string> {
  // Routes use their other dependencies only when they handle a request.
  const deps = { logger: createLogger('silent'), clock: systemClock } as AppDependencies;
  const app = buildApp(deps, (app) => describeRoutes(app, { paths: gatewayPaths, webhooks }));
  await app.ready();
  const document = app.swagger();
  await app.close();
  return `${JSON.stringify(document, null, 2)}\n`;
}

parentPort?.postMessage(await openApiText());

function webhook(body: z.ZodType, about: { operationId: string; summary: string; description: string }): object {
  const schema = { $ref: `#/components/schemas/${body.meta()!.id}` };
  return {
    post: {
      ...about,
      tags: ['batches'],
      // A callback has a signature, and no key of Sluice.
      security: [],
      parameters: Object.entries(headers).map(([name, description]) => ({
        name,
        in: 'header',
        required: true,
        description,
        schema: { type: 'string' },
      })),
      requestBody: { required: true, content: { 'application/json': { schema } } },
      responses: {
        200: { description: 'Received. Every other status from 201 to 299 means the same' },
        410: { description: 'Not wanted; Sluice does not repeat this callback' },
        default: { description: 'After any other status, Sluice repeats the callback for 28 hours' },
      },
    },
  };
}
