/**
 * Writes `sluice.schema.json`, with which editors check and complete a config file. It comes from the schemas of the
 * definitions. `sluice check` finds more errors, such as names that do not exist. With `--check`, it only compares.
 */
import { z } from 'zod';
import { maxRevision } from '../src/engine/decisions/definitions/check-config-file.ts';
import { schemas } from '../src/engine/decisions/definitions/check-definition.ts';
import { givenSchema } from '../src/engine/decisions/definitions/given-credentials.ts';
import { accountSchema } from '../src/engine/model/definitions/account.ts';
import { givenUpstreamSchema } from '../src/engine/model/definitions/definitions.ts';
import { definitionName } from '../src/engine/model/definitions/field-forms.ts';
import { keepGenerated } from './generated-file.ts';

function configSchemaText(): string {
  const { base_url } = schemas.upstreams.shape;
  const upstream = givenUpstreamSchema.extend({
    base_url: base_url.or(
      z
        .string()
        .regex(/\$\{env:\w+\}/)
        .describe('An address with environment variables'),
    ),
  });
  const file = z
    .strictObject({
      $schema: z.string().optional().describe('Path or URL of this schema'),
      revision: z
        .int()
        .min(0)
        .max(maxRevision)
        .optional()
        .describe(
          'If it is set, the file overwrites only definitions with a lower revision, also those changed through the API',
        ),
      upstreams: z.record(definitionName, upstream.extend({ credentials: givenSchema })).optional(),
      rate_limits: z.record(definitionName, schemas.rate_limits).optional(),
      queues: z.record(definitionName, schemas.queues).optional(),
      accounts: z
        .record(definitionName, z.record(z.string(), accountSchema.extend({ credentials: givenSchema })))
        .optional()
        .describe('By upstream, and then by partition key'),
    })
    .meta({ title: 'Sluice config file' });
  // Editors support this draft best.
  return `${JSON.stringify(z.toJSONSchema(file, { io: 'input', target: 'draft-7' }), null, 2)}\n`;
}

await keepGenerated('sluice.schema.json', configSchemaText(), 'the schemas of definitions', 'npm run openapi');
