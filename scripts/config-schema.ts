/**
 * Writes `sluice.schema.json`, with which editors check and complete a config file. It comes from the schemas of the
 * definitions. `sluice check` finds more errors, such as names that do not exist. With `--check`, it only compares.
 */
import { fileURLToPath } from 'node:url';
import { z } from 'zod';
import { definitionKinds, maxRevision, schemas } from '../src/engine/definitions/check-definitions.ts';
import { definitionName } from '../src/engine/definitions/definitions.ts';
import { keepGenerated } from './generated-file.ts';

export function configSchemaText(): string {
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
      ...Object.fromEntries(definitionKinds.map((kind) => [kind, z.record(definitionName, schemas[kind]).optional()])),
    })
    .meta({ title: 'Sluice config file' });
  // Editors support this draft best.
  return `${JSON.stringify(z.toJSONSchema(file, { io: 'input', target: 'draft-7' }), null, 2)}\n`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await keepGenerated('sluice.schema.json', configSchemaText(), 'the schemas of definitions', 'npm run openapi');
}
