/** Who may call: API keys, their tenants, and what a key allows. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { tenantParameter } from '../../http/tenant-header.ts';
import { scopes } from '../../system/access.ts';
import { type ApiKeyDependencies, createApiKey, deleteApiKey, getApiKey } from './api-keys.ts';
import { listApiKeys, listTenants } from './queries.ts';
import { apiKeyRequestSchema, apiKeySchema, newApiKeySchema } from './schemas.ts';

export { createIdentify } from './api-keys.ts';

type AccessOptions = ApiKeyDependencies & { readonly adminKey: string | undefined };

const path = '/admin/api-keys';
const tags = ['API keys'];
const access = { scope: 'admin' } as const;
const idParameter = z.object({ id: z.string().describe('Id of the API key') });

const tenantSchema = z.object({ name: z.string().describe('Send it as `Sluice-Tenant` to act for this tenant') }).meta({
  id: 'Tenant',
  description: 'An owner of batches, jobs, accounts and API keys',
  examples: [{ name: 'acme' }],
});

const meSchema = z
  .object({
    keys_enabled: z.boolean().describe('Requests need an API key'),
    name: z.string().nullable().describe('Name of the key that was sent; null: none was'),
    tenant: z.string().describe('The tenant whose data it sees'),
    scopes: z.array(z.enum(scopes)).describe('What it allows'),
  })
  .meta({
    id: 'Me',
    description: 'What the sender of a request may do',
    examples: [{ keys_enabled: true, name: 'importer', tenant: 'acme', scopes: ['submit', 'read'] }],
  });

export async function accessPlugin(app: FastifyInstance, deps: AccessOptions): Promise<void> {
  app.post(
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

  app.get(
    path,
    {
      config: access,
      schema: {
        operationId: 'listApiKeys',
        summary: 'List API keys',
        description: 'Lists the keys of all tenants or of one, newest first, without their secrets.',
        tags,
        querystring: z.strictObject({ ...listParameters, ...tenantParameter }),
        response: { 200: listOf(apiKeySchema).describe('A page of keys') },
      },
    },
    async (request) => {
      const before = await request.openCursor(z.uuid());
      const { items, next } = await listApiKeys(deps.database, before, request.query.limit, request.query.tenant);
      return { items, next_cursor: await request.sealCursor(next) };
    },
  );

  app.get(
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

  app.delete(
    `${path}/:id`,
    {
      config: access,
      schema: {
        operationId: 'deleteApiKey',
        summary: 'Delete an API key',
        description:
          'After the response, every replica refuses the key. Its open streams and waiting requests end, but live calls finish. The tenant keeps its batches and jobs.',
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

  app.get(
    '/admin/tenants',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'listTenants',
        summary: 'List tenants',
        description: 'Lists `default` and each tenant that has an API key, an account or a batch, by name.',
        tags: ['API keys'],
        querystring: z.strictObject(listParameters),
        response: { 200: listOf(tenantSchema).describe('A page of tenants') },
      },
    },
    async (request) => {
      const after = await request.openCursor(z.string());
      const { items, next } = await listTenants(deps.database, after, request.query.limit);
      return { items, next_cursor: await request.sealCursor(next) };
    },
  );

  app.get(
    '/v1/me',
    {
      config: { scope: 'any' },
      schema: {
        operationId: 'getMe',
        summary: 'Read what your key allows',
        description: 'Any key will do. 401: the service needs a key, and none or an unknown one was sent.',
        tags: ['API keys'],
        response: { 200: meSchema.describe('Your key') },
      },
    },
    async ({ principal }) => ({
      keys_enabled: deps.adminKey !== undefined,
      name: principal.name,
      tenant: principal.tenant,
      scopes: scopes.filter((scope) => principal.scopes.has(scope)),
    }),
  );
}
