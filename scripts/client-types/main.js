/**
 * Writes `src/clients/library/generated/api-types.ts`, the types of the client, from `openapi/openapi.json`: `npm run openapi`. With `--check` it
 * writes nothing and exits 1 if the file differs.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import '../../tools/install.js';
import { removeRepeats } from './repeats.js';

const { generateApi } = await import('../../tools/exports/swagger-typescript-api.js');
const typesFile = new URL('../../src/clients/library/generated/api-types.ts', import.meta.url);

/** Leaves out the null that means "not given": TypeScript has undefined for that, and programs that read an item rely on it. */
function withoutAbsentNull(schema) {
  if (!schema?.['x-not-given']) return schema;
  const { oneOf, ...rest } = schema;
  return { ...rest, ...(oneOf?.[0] ?? { type: schema.type[0] }) };
}

/** The document allows the values of later releases. The client has unions of the known ones. */
function withKnownValues(schema) {
  if (!schema?.['x-known-values']) return schema;
  const { type, 'x-known-values': values, ...rest } = schema;
  const description = schema.description.replace(/(\. |\n\n)?Known values: .*$/, '');
  const known = { type: 'string', enum: values };
  return { ...rest, description, ...(type === 'string' ? known : { oneOf: [known, { type: 'null' }] }) };
}

const spec = JSON.parse(readFileSync(new URL('../../openapi/openapi.json', import.meta.url), 'utf8'), (_name, value) =>
  withKnownValues(withoutAbsentNull(value)),
);
// The document allows a string too, for the sake of other generators.
spec.components.schemas.DryRunAnswer.properties.batch_id.const = null;
const complete = removeRepeats(spec.components.schemas);

const { files } = await generateApi({
  spec,
  output: false,
  silent: true,
  generateClient: false,
  extractRequestParams: true,
  extractRequestBody: true,
  extractResponseBody: true,
  generateUnionEnums: true,
  codeGenConstructs: ({ Keyword }) => ({ Keyword: { ...Keyword, Any: 'unknown' } }),
});

const text = `/**
 * Types of the API, generated from openapi/openapi.json. Do not edit them: change the schemas of the routes, then run
 * \`npm run openapi\`.
 */
${complete(files[0].fileContent)}`;

if (!process.argv.includes('--check')) writeFileSync(typesFile, text);
else if (readFileSync(typesFile, 'utf8') !== text) {
  process.stderr.write(
    'src/clients/library/generated/api-types.ts differs from openapi/openapi.json; run `npm run openapi` and commit it\n',
  );
  process.exitCode = 1;
}
