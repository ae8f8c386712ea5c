import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { Validator } from '@seriousme/openapi-schema-validator';
import { Ajv2020 } from 'ajv/dist/2020.js';
import t from 'tap';
import { openApiText } from '../../../src/compose/openapi/thread.ts';
import { createTestApp, unreachableDatabase } from '../../support/app.ts';
import { readOpenApi as readSnapshot } from '../../support/openapi.ts';

interface Operation {
  readonly operationId?: string;
  readonly summary?: string;
  readonly tags?: string[];
  readonly security?: object[];
  readonly parameters?: { name: string; in: string }[];
  readonly responses: Record<string, { description: string; content?: Record<string, { schema: object }> }>;
}
interface Document {
  readonly openapi: string;
  readonly tags: { name: string }[];
  readonly paths: Record<string, Record<string, Operation>>;
  readonly webhooks: Record<string, Record<string, Operation>>;
  readonly components: { schemas: Record<string, object> };
}

const text = await openApiText();
const document = JSON.parse(text) as Document;
const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, operation]) => ({ name: `${method.toUpperCase()} ${path}`, path, operation })),
);

t.test('the document is valid OpenAPI 3.1, and the validator can tell', async (t) => {
  const result = await new Validator().validate(JSON.parse(text));
  t.ok(result.valid, JSON.stringify(result.errors));
  const broken = structuredClone(document) as unknown as { paths: Record<string, unknown> };
  broken.paths['/livez'] = { get: { responses: 'none' } };
  t.notOk((await new Validator().validate(broken)).valid);
});

t.test('the file in the repository is what the routes say', async (t) => {
  const file = await readFile(new URL('../../../openapi/openapi.json', import.meta.url), 'utf8');
  // Not t.equal: a diff of the whole document helps nobody.
  t.ok(file === text, 'openapi/openapi.json is current; if not, run `npm run openapi`');
});

t.test('one thread makes the document for all requests, so the event loop of the worker does not pause', async (t) => {
  // A copy of the module, because another test of this process may have asked for the document.
  const { readOpenApi } = await import('../../../src/compose/openapi/read-document.ts?copy.ts');
  const threads = [];
  const watch = (thread) => threads.push(Promise.all([once(thread, 'message'), once(thread, 'exit')]));
  process.on('worker', watch);
  t.teardown(() => process.off('worker', watch));
  const { app } = await createTestApp(t, unreachableDatabase(t), { readOpenApi });
  t.equal((await app.inject('/docs')).statusCode, 200);
  t.equal(threads.length, 0, 'none before the first request for the document');

  const responses = await Promise.all([app.inject('/openapi.json'), app.inject('/openapi.json')]);
  const [[posted], [exitCode]] = await threads[0];
  responses.push(await app.inject('/openapi.json'));
  t.equal(threads.length, 1);
  t.equal(exitCode, 0, 'the thread ends by itself');
  t.ok(posted === text && responses.every(({ body }) => body === text), 'each response has the bytes of the snapshot');
  t.notOk(app.hasDecorator('swagger'), 'the app that serves requests cannot make the document');
});

t.test('every operation says what it is, what it needs and how it refuses', async (t) => {
  t.ok(operations.length > 20);
  const tags = new Set(document.tags.map((tag) => tag.name));
  const open = new Set(['/livez', '/readyz', '/']);
  for (const { name, path, operation } of operations) {
    const sameId = operations.filter((each) => each.operation.operationId === operation.operationId);
    t.ok(operation.operationId && sameId.length === 1, `${name}: an operationId of its own`);
    t.ok(operation.summary, `${name}: summary`);
    t.ok(operation.tags?.length && operation.tags.every((tag) => tags.has(tag)), `${name}: tags that are described`);
    t.same(operation.security, open.has(path) ? [] : [{ key: [] }], `${name}: security`);
    t.ok(operation.responses.default?.content?.['application/problem+json'], `${name}: all other statuses`);
    t.ok(
      Object.keys(operation.responses).some((status) => status.startsWith('2')),
      `${name}: an answer`,
    );
    for (const [status, response] of Object.entries(operation.responses)) {
      t.not(response.description, 'Default Response', `${name}: ${status} is described`);
    }
    const inPath = [...path.matchAll(/\{(\w+)\}/g)];
    for (const [, parameter] of inPath) {
      t.ok(
        operation.parameters?.slice(0, inPath.length).some((each) => each.in === 'path' && each.name === parameter),
        `${name}: ${parameter} comes before the other parameters`,
      );
    }
  }
});

t.test('operations and webhooks have `security`, which Redocly demands, and no range of statuses', async (t) => {
  const all = Object.values({ ...document.paths, ...document.webhooks }).flatMap(Object.values);
  t.strictSame(
    all.filter(({ security }) => !security).map(({ operationId }) => operationId),
    [],
  );
  const statuses = new Set(all.flatMap(({ responses }) => Object.keys(responses)));
  t.strictSame(
    [...statuses].filter((status) => !/^\d+$/.test(status)),
    ['default'],
  );
});

t.test('responses and callbacks may gain members, and requests may not', async (t) => {
  const forbidsMembers = (part: unknown): boolean => {
    const json = JSON.stringify(part);
    const named = [...json.matchAll(/"#\/components\/schemas\/(\w+)"/g)].map(
      ([, name]) => document.components.schemas[name!],
    );
    return json.includes('"additionalProperties":false') || named.some(forbidsMembers);
  };
  t.strictSame(
    operations.filter(({ operation }) => forbidsMembers(operation.responses)).map(({ name }) => name),
    [],
  );
  t.notOk(forbidsMembers(document.webhooks));
  t.ok(forbidsMembers(document.components.schemas.UpstreamDefinitionInput));
});

/** Whether a validator that knows only the document accepts this value of a member, such as `Job.state`. */
function accepts(member: string, value: unknown): boolean {
  const $ref = `#/components/schemas/${member.replace('.', '/properties/')}`;
  return new Ajv2020({ strict: false, validateFormats: false }).validate(
    { components: document.components, $ref },
    value,
  );
}

t.test('responses may gain values, and list the known ones', async (t) => {
  for (const member of ['FailureGroup.step', 'AdvisedRequest.when', 'Condition.state', 'Upstream.pace']) {
    t.ok(accepts(member, 'of_a_later_release'), member);
    t.notOk(accepts(member, 7), `${member} is still a string`);
  }
  const { step } = document.components.schemas.FailureGroup.properties;
  t.match(step.description, /Known values: `retry`, .*`judge`/);
  t.ok(readSnapshot().check(step, 'of_a_later_release'), 'this release may send only the known ones');
});

t.test('requests, and the members that the manual calls final, have a closed list of values', async (t) => {
  const final = ['Job.state', 'BatchProgress.status', 'BatchProgress.conclusion', 'BatchItem.verdict'];
  for (const member of ['UpstreamDefinitionInput.pace', 'StreamLineInput.method', ...final]) {
    t.notOk(accepts(member, 'of_a_later_release'), member);
  }
});

t.test('a nullable member has no `anyOf`, from which NSwag makes an empty class', async (t) => {
  const unions: string[] = [];
  JSON.parse(text, (name, value) => {
    const [first, second] = value?.anyOf ?? [];
    if (second?.type === 'null' && !first.anyOf) unions.push(name);
    return value;
  });
  t.equal(unions.length, 0, unions.slice(0, 5).join());
  for (const member of ['Attempt.status', 'BatchProgress.conclusion', 'BatchProgress.eta', 'StreamLineInput.method']) {
    t.ok(accepts(member, null), member);
    t.notOk(accepts(member, true), `${member} keeps its type`);
  }
});

t.test("an upstream's redirects and errors fit the responses of the gateway", async (t) => {
  const { check } = readSnapshot();
  const { responses } = document.paths['/gateway/{upstream}/{path}']!.post!;
  for (const [status, type, body] of [
    [303, 'text/html', 'See other'],
    [404, 'application/json', { error: 'no such charge' }],
    [422, 'application/problem+json', { title: 'No amount' }],
    [500, 'application/json', { error: 'try again' }],
  ] as const) {
    const content = (responses[status] ?? responses.default)?.content ?? {};
    const media = content[type] ?? content['*/*'];
    t.equal(media && check(media.schema, body), null, `${status} as ${type}`);
  }
});

t.test('the document has no form from which a known generator makes invalid code', async (t) => {
  t.notMatch(text, /"pattern":\s*"[^"]*\\\\\//, 'openapi-zod-client escapes an escaped slash again');
  t.notMatch(text, /"const":\s*null/, 'orval 7 declares it as a value, and uses it as a type');
});

// turkerdev/fastify-type-provider-zod#188: dates and transforms come out as {}.
t.test('no field of an answer is without a type, but those that may be any JSON', async (t) => {
  const anyJson = /\/(body|definition)$/;
  const untyped = [];
  const look = (value: unknown, path: string): void => {
    if (typeof value !== 'object' || value === null) return;
    for (const [key, each] of Object.entries(value)) {
      if (key === 'properties') {
        for (const [name, schema] of Object.entries(each as object)) {
          const said = Object.keys(schema).filter((keyword) => keyword !== 'description' && keyword !== 'default');
          if (said.length === 0 && !anyJson.test(`${path}/${name}`)) untyped.push(`${path}/${name}`);
        }
      }
      look(each, `${path}/${key}`);
    }
  };
  look(document.paths, 'paths');
  look(document.components.schemas, 'schemas');
  t.strictSame(untyped, []);
});

t.test('no member has a default that a generated client must not send by itself', async (t) => {
  const { schemas } = JSON.parse(text).components;
  for (const [schema, member, named] of [
    ['Upstream', 'outage', '"failures":10'],
    ['UpstreamDefinitionInput', 'outage', '"failures":10'],
    ['UpstreamDefinitionInput', 'key_ttl_s', 'the stored value stays'],
    ['RateLimitDefinitionInput', 'per', 'the stored value stays'],
    ['AccountDefinitionInput', 'tenant', '`default`'],
  ] as const) {
    const property = schemas[schema].properties[member];
    t.notOk('default' in property, `${schema}.${member}`);
    t.ok(property.description.includes(named), 'its description names the default');
  }
});

t.test('the kinds of OAuth credentials share one named schema for their parameters', async (t) => {
  const { schemas } = JSON.parse(text).components;
  const params = schemas.CredentialsInput.oneOf.flatMap(({ properties }) => properties.params ?? []);
  t.strictSame(params, Array(3).fill({ $ref: '#/components/schemas/TokenParamsInput' }));
  t.equal(schemas.TokenParamsInput.additionalProperties.type, 'string');
});

t.test('no member of a named union has an unnamed object, for which openapi-python-client drops it', async (t) => {
  const { schemas } = JSON.parse(text).components;
  const unnamed = Object.keys(schemas).flatMap((name) =>
    (schemas[name].oneOf ?? schemas[name].anyOf ?? []).flatMap(({ properties = {} }) =>
      Object.keys(properties)
        .filter((member) => /"type":\[?"object"/.test(JSON.stringify(properties[member])))
        .map((member) => `${name}.${member}`),
    ),
  );
  t.strictSame(unnamed, []);
});
