/**
 * Programs that use openapi-fetch compile against the types that openapi-typescript makes from the served document, and run.
 * They compile with the TypeScript 5 of tools/, which openapi-typescript needs.
 */

import { execFile } from 'node:child_process';
import { delimiter } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { fences, readDocument, section, withRealAddresses } from '../../support/documents.ts';
import { inherited } from '../../support/program.ts';
import { startService } from '../../support/service.ts';
import { thisFile } from '../../support/this-file.ts';
import { useUpstream } from '../../support/upstream.ts';
import { withKeys } from '../../support/with-keys.ts';

const tools = fileURLToPath(new URL('../../../tools/node_modules', import.meta.url));

const upstream = await useUpstream(thisFile);
const { connectionString } = await createTestDatabase(thisFile);
const service = await startService(thisFile, { databaseUrl: connectionString });

/** @param generate the shell command that writes `api.d.ts` */
async function compileAndRun(t: Test, generate: string, program: string): Promise<string> {
  const cwd = t.testdir({
    'package.json': '{ "type": "module" }',
    'user.ts': program,
    node_modules: t.fixture('symlink', tools),
  });
  const env = { ...inherited(), PATH: `${tools}/.bin${delimiter}${process.env.PATH}` };
  const compile = 'tsc --strict --target es2023 --module nodenext --types node user.ts >&2';
  const script = `${generate} >&2 && ${compile} && node user.js ${service.url}`;
  return (await promisify(execFile)('sh', ['-c', script], { cwd, env })).stdout;
}

t.test("the manual's example compiles without a cast, and makes the five requests", async (t) => {
  const [command, printed] = fences(
    section(readDocument('docs/reference/client.md'), '## Generate your own client'),
  ).map(({ text }) => withRealAddresses(text, service.url, upstream.url));
  const program = readDocument('examples/generated-client/openapi-fetch.ts');
  const example = withRealAddresses(program, service.url, upstream.url);
  t.notMatch(example, /\bas\b|\bany\b|[\w)\]]!|@ts-/, 'nothing overrules the compiler');
  const generate = command!.match(/^npx (openapi-typescript .*)$/m)![1]!;
  t.equal(await compileAndRun(t, generate, example), printed);
});

t.test('a program for the types without options compiles, submits a batch and reads its items', async (t) => {
  await service.client.admin.upstreams.put('api', {
    ...withKeys,
    base_url: upstream.url,
    allow_private_addresses: true,
  });
  const generate = `openapi-typescript ${service.url}/openapi.json --output api.d.ts`;
  const printed = await compileAndRun(t, generate, readDocument('test/e2e/docs/openapi-fetch.ts'));
  t.same(JSON.parse(printed), ['succeeded', 'succeeded']);
});
