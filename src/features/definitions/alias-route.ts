/** `GET /v1/upstreams/{name}/aliases`: `sluice run` asks it before it sends a known key to a second upstream. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { aliasesOf } from './aliases.ts';
import { type DefinitionDependencies, getDefinition } from './manage-definitions.ts';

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
        response: { 200: z.object({ aliases: z.array(z.string()).describe('Their names') }).describe('The aliases') },
      },
    },
    async ({ params }) => ({ aliases: await aliasesOf(deps, await getDefinition(deps, 'upstreams', params.name)) }),
  );
}
