/**
 * `GET /v1/upstreams/{name}/aliases`: `sluice run` asks it before it sends a known key to a second upstream, and `sluice sync`
 * before it trusts the ids of its state.
 */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { requireAllowedTenant } from '../../engine/model/definitions/tenants.ts';
import { addressDigestOf, aliasesOf } from './aliases.ts';
import { type DefinitionDependencies, getDefinition } from './manage-definitions.ts';

const aliasesSchema = z
  .object({
    aliases: z.array(z.string()).describe('Their names'),
    address_digest: z.string().describe('Changes when the `base_url` changes'),
  })
  .describe('The aliases');

export function aliasRoute(app: FastifyInstance, deps: DefinitionDependencies): void {
  app.withTypeProvider<ZodTypeProvider>().get(
    '/v1/upstreams/:name/aliases',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getUpstreamAliases',
        summary: 'Read the aliases of an upstream',
        description: 'The other upstreams with the same `base_url`, headers and credentials.',
        tags: ['definitions'],
        params: z.object({ name: z.string().describe('Name of the upstream') }),
        querystring: z.strictObject({
          partition_key: z
            .string()
            .optional()
            .describe('For `address_digest`: an account, which may have its own `base_url`'),
        }),
        response: { 200: aliasesSchema },
        errors: ['tenant_not_allowed'],
      },
    },
    async ({ params, query, principal }) => {
      const upstream = await getDefinition(deps, 'upstreams', params.name);
      requireAllowedTenant(principal.tenant, { name: params.name, tenants: upstream.definition.tenants });
      return {
        aliases: await aliasesOf(deps, upstream),
        address_digest: await addressDigestOf(deps, upstream, principal.tenant, query.partition_key),
      };
    },
  );
}
