/** The presets of the package, for the dashboard's first run. Reading them stores nothing. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { forPacks, listPresets } from './presets.ts';

const definitionsByName = z.record(z.string(), z.record(z.string(), z.unknown()));

const presetSchema = z
  .object({
    name: z.string().describe('Its name in `sluice presets`'),
    title: z.string().describe('The name of the API'),
    quota: z.string().describe('The limits, in a few words'),
    caveats: z.array(z.string()).describe('What a user must know or change'),
    unconfirmed: z.array(z.string()).describe('What the sources do not confirm'),
    sources: z.array(z.string()).describe('Where the figures come from'),
    definitions: z
      .object({
        upstreams: definitionsByName.describe('By name. The first one takes the ordinary calls'),
        rate_limits: definitionsByName.describe('By name'),
      })
      .describe('A configuration file. Its headers name their secrets as `${NAME}`'),
  })
  .meta({ id: 'Preset', description: 'Definitions for a well-known API' });

const querySchema = z.strictObject({
  packs: z
    .enum(['true', 'false'])
    .optional()
    .describe('true: only the presets that have bulk endpoints, with their `packs`'),
});

export function adminPresetRoutes(app: FastifyInstance): void {
  app.get(
    '/admin/presets',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'getPresets',
        summary: 'Read the presets',
        description: 'All presets of the package, by name. To use one, PUT its upstreams and rate limits.',
        tags: ['definitions'],
        querystring: querySchema,
        response: { 200: z.object({ items: z.array(presetSchema).describe('The presets') }).describe('The presets') },
      },
    },
    async ({ query }) => {
      const all = listPresets();
      return { items: query.packs === 'true' ? all.filter(({ packs }) => packs).map((each) => forPacks(each)) : all };
    },
  );
}
