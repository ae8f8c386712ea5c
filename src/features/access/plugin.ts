/** Who may call: API keys, their tenants, and what a key allows. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { type ApiKeyDependencies, createApiKey, deleteApiKey, getApiKey } from './api-keys.ts';
import { meRoutes } from './me-route.ts';
import { listApiKeys } from './queries.ts';
import { apiKeyRequestSchema, apiKeySchema, newApiKeySchema } from './schemas.ts';
import { tenantRoutes } from './tenants-route.ts';

export { createIdentify } from './api-keys.ts';

type AccessOptions = ApiKeyDependencies & { readonly adminKey: string | undefined };

const path = '/admin/api-keys';
const tags = ['API keys'];
const access = { scope: 'admin' } as const;
const idParameter = z.object({ id: z.string().describe('Id of the API key') });

export async function accessPlugin(app: FastifyInstance, deps: AccessOptions): Promise<void> {
  const typed = app.withTypeProvider<ZodTypeProvider>();

  typed.post(
    path,
    {
      config: access,
      schema: {
        operationId: 'createApiKey',
        summary: 'Make an API key',
        description:
          'The response is the only one that contains the key. A key with the scope `admin` can create keys for any tenant.',
        tags,
        body: apiKeyRequestSchema,
        errors: ['conflict'],
        response: { 201: newApiKeySchema.describe('Made. Keep `key`: it is not shown again') },
      },
    },
    async (request, reply) => {
      const made = await createApiKey(deps, request.body);
      request.facts.made_key_id = made.id;
      reply.code(201).header('location', `${path}/${made.id}`).header('cache-control', 'no-store');
      return made;
    },
  );

  typed.get(
    path,
    {
      config: access,
      schema: {
        operationId: 'listApiKeys',
        summary: 'List API keys',
        description: 'Lists the keys of all tenants, newest first, without their secrets.',
        tags,
        querystring: z.strictObject(listParameters),
        response: { 200: listOf(apiKeySchema).describe('A page of keys') },
      },
    },
    async (request) => {
      const before = await request.openCursor(z.uuid());
      const { items, next } = await listApiKeys(deps.database, before, request.query.limit);
      return { items, next_cursor: await request.sealCursor(next) };
    },
  );

  typed.get(
    `${path}/:id`,
    {
      config: access,
      schema: {
        operationId: 'getApiKey',
        summary: 'Read an API key',
        description: 'Without the key itself.',
        tags,
        params: idParameter,
        response: { 200: apiKeySchema.describe('The API key') },
      },
    },
    async (request) => getApiKey(deps, request.params.id),
  );

  typed.delete(
    `${path}/:id`,
    {
      config: access,
      schema: {
        operationId: 'deleteApiKey',
        summary: 'Delete an API key',
        description:
          'After the response, every replica refuses the key. Requests in progress finish, including streams. The tenant keeps its batches and jobs.',
        tags,
        params: idParameter,
        response: { 204: z.null().describe('Deleted') },
      },
    },
    async (request, reply) => {
      await deleteApiKey(deps, request.params.id);
      return reply.code(204).send(null);
    },
  );
  tenantRoutes(app, deps);
  meRoutes(app, deps);
}
