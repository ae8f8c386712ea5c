/** Receipts by key: read one, look up many, and the receiver's own evidence. A key stands in the query or in the path. */
import type { FastifyInstance, FastifyReply } from 'fastify';
import { z } from 'zod';
import { sendStream } from '../../http/send-stream.ts';
import { getReceipt, lookUpReceipts, putReceipt, type ReceiptDependencies } from './receipts.ts';
import { evidenceSchema, type LookedUp, lookupAnswerSchema, lookupSchema, receiptSchema } from './schemas.ts';

/** 1,000 keys of 255 code points, each written as an escape of 12 characters. */
const lookupBytes = 4 * 1_048_576;

const path = '/v1/receipts';
const tags = ['receipts'];
const inQuery = z.strictObject({ key: z.string().describe('The idempotency key') });
const inPath = z.object({ key: z.string().describe('The idempotency key, percent-encoded') });

export async function receiptsPlugin(app: FastifyInstance, deps: ReceiptDependencies): Promise<void> {
  addReads(app, deps);
  addPuts(app, deps);
}

function addReads(app: FastifyInstance, deps: ReceiptDependencies): void {
  const get = {
    summary: 'Read a receipt',
    description:
      'Returns the state and outcome for an idempotency key, even if its job is unfinished. The receipt is kept as long as the key, even if the job is deleted. If an item with this key was rejected, the 404 has `rejection`.',
    tags,
    errors: ['not_found'] as const,
    response: { 200: receiptSchema.describe('The current state') },
  };
  const access = { scope: 'read' } as const;

  app.get(
    path,
    { config: access, schema: { ...get, operationId: 'getReceipt', querystring: inQuery } },
    async (request) => getReceipt(deps, request.principal.tenant, request.query.key),
  );
  app.get(
    `${path}/:key`,
    { config: access, schema: { ...get, operationId: 'getReceiptByPath', params: inPath } },
    async (request) => getReceipt(deps, request.principal.tenant, request.params.key),
  );
  app.post(
    `${path}/lookup`,
    {
      bodyLimit: lookupBytes,
      config: access,
      schema: {
        operationId: 'lookUpReceipts',
        summary: 'Look up receipts',
        description: 'Up to 1,000 keys at once. A key that is not known is an item too, with the state `unknown_key`.',
        tags,
        body: lookupSchema,
        response: { 200: lookupAnswerSchema.describe('In the order of the keys') },
      },
    },
    async (request, reply) => {
      const groups = lookUpReceipts(deps, request.principal.tenant, request.body.keys);
      // Read the first group before sending headers, so that a database outage can still become a 503.
      const first = await groups.next();
      return sendStream(request, reply.type('application/json') as unknown as FastifyReply, showAll(first, groups));
    },
  );
}

function addPuts(app: FastifyInstance, deps: ReceiptDependencies): void {
  const put = {
    summary: 'Put a receipt',
    description:
      "The receiver's own evidence that the effect was applied. Ends an unfinished job as `succeeded`. If the job is running, the later response is stored with the attempt. A failed, cancelled or expired job also succeeds if it is in doubt, unless it is replaced, superseded or erased. For any other ended job, the response is 409.",
    tags,
    body: evidenceSchema.nullish(),
    errors: ['not_found', 'conflict'] as const,
    response: { 200: receiptSchema.describe('The receipt, with that evidence') },
  };
  // A key that may retry a job in doubt must be able to give the other answer too.
  const access = { scope: 'receipts', orScope: 'submit' } as const;

  app.put(
    path,
    { config: access, schema: { ...put, operationId: 'putReceipt', querystring: inQuery } },
    async (request) => putReceipt(deps, request.principal.tenant, request.query.key, request.body ?? {}),
  );
  app.put(
    `${path}/:key`,
    { config: access, schema: { ...put, operationId: 'putReceiptByPath', params: inPath } },
    async (request) => putReceipt(deps, request.principal.tenant, request.params.key, request.body ?? {}),
  );
}

/** The text of the answer, as it is read: all receipts together could take 64 MB. */
async function* showAll(
  first: IteratorResult<LookedUp[], void>,
  groups: AsyncGenerator<LookedUp[], void>,
): AsyncGenerator<string> {
  yield '{"items":[';
  for (let group = first; !group.done; group = await groups.next()) {
    yield `${group === first ? '' : ','}${JSON.stringify(group.value).slice(1, -1)}`;
  }
  yield ']}';
}
