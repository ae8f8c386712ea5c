/**
 * Builds the OpenAPI 3.1 document from the declarations of the routes. Adds only what all routes share: keys, tenants and general errors.
 */
import { isDeepStrictEqual } from 'node:util';
import swagger, { type SwaggerTransform } from '@fastify/swagger';
import type { FastifyInstance, FastifySchema, RouteOptions } from 'fastify';
import { jsonSchemaTransform, jsonSchemaTransformObject } from 'fastify-type-provider-zod';
import { z } from 'zod';
import type { ProblemCode } from '../../system/errors.ts';
import { absentIfNull, mapFields } from '../../system/request/absent-members.ts';
import { version } from '../../system/version.ts';
import { problemMediaType, problemSchema } from '../problem-details.ts';
import { tenantHeader, tenantHeaderSchema } from '../tenant-header.ts';
import { problemResponses } from './problem-responses.ts';

/** The first screen of /docs, which must also have room for the five operations. */
const description = [
  'Sluice sends your API calls without exceeding the rate limit of the API. Open each of these five requests below:',
  '',
  '1. **Declare an upstream**, the API to call: `PUT /admin/upstreams/{name}`. ' +
    'If the API has no idempotency keys, write `"idempotency_header": null`.',
  '2. **Declare a limit** for it: `PUT /admin/rate-limits/{name}`. ' +
    'Many APIs refuse bursts, so give the upstream `"pace": "even"`.',
  '3. **Submit** the calls: `POST /v1/batches`.',
  '   ```json',
  '   { "defaults": { "upstream": "practice", "method": "POST", "path": "/charges" },',
  '     "items": [ { "idempotency_key": "order-1", "body": { "amount": 5 } } ] }',
  '   ```',
  '4. **Poll** `GET /v1/batches/{batch_id}` while `conclusion` is null. `success`: all went well. ' +
    '`action_required`: take the step in `advice`, and poll again. `failure`: stop, and read `advice`.',
  '5. **Inspect** how much of the limit is used: `GET /admin/rate-windows/{limit}`.',
  '',
  'Send bodies with `Content-Type: application/json`. If the service has API keys, send `Authorization: Bearer …`.',
].join('\n');

const tags = [
  { name: 'batches', description: 'Submit batches and follow them' },
  { name: 'jobs', description: 'The calls behind accepted items' },
  { name: 'answers', description: 'How the upstream responded to the calls' },
  { name: 'receipts', description: 'The outcome for each idempotency key' },
  { name: 'live calls', description: 'Single calls whose caller waits for the response' },
  { name: 'accounts', description: "The hosts and credentials of an application's customers" },
  { name: 'definitions', description: 'Upstreams, rate limits and queues' },
  { name: 'rate windows', description: 'Live state of rate limits, their audit, and manual controls' },
  { name: 'dead letters', description: 'Failed and held jobs, which need a person' },
  { name: 'fleet', description: 'Workers and service-wide statistics' },
  { name: 'API keys', description: 'Who may call, for which tenant' },
  { name: 'health', description: 'For load balancers and supervisors' },
];

interface UnionSchema {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly anyOf?: readonly UnionSchema[];
}

/** A reference has no type of its own. Beside the other keywords, swagger-typescript-api drops the null of a list. */
const needOneOf = ['$ref', 'properties', 'enum', 'const'];

interface EnumSchema {
  readonly description?: string;
  readonly enum: readonly unknown[];
}

/** Programs branch on these values, so an `enum` within one list stays closed. A new value would break generated clients. */
const finalValues: Readonly<Record<string, readonly string[]>> = {
  jobState: ['scheduled', 'ready', 'running', 'succeeded', 'failed', 'held', 'cancelled', 'expired', 'unknown_key'],
  batchStatus: ['incomplete', 'processing', 'completed', 'cancelled'],
  conclusion: ['success', 'action_required', 'failure'],
  itemVerdict: ['accepted', 'duplicate', 'conflict', 'rejected'],
  health: ['alive', 'ready'],
};

interface ObjectSchema {
  readonly properties: Record<string, Record<string, unknown>>;
  readonly oneOf: readonly ObjectSchema[];
}
type Schemas = Record<string, ObjectSchema>;

/**
 * openapi-python-client sends each default, but Sluice tells an omitted field from a given one (`withKeptFields`).
 * It also drops a model in which a union has an object as its default, as `outage` has. The descriptions name these defaults.
 */
const unstatedDefaults: ReadonlyArray<readonly [schema: string, member: string]> = [
  ['Upstream', 'outage'],
  ['UpstreamDefinitionInput', 'outage'],
  ['UpstreamDefinitionInput', 'key_ttl_s'],
  ['UpstreamDefinitionInput', 'rewrite_urls'],
  ['UpstreamDefinitionInput', 'tenants'],
  ['UpstreamDefinitionInput', 'accounts'],
  ['UpstreamDefinitionInput', 'account_secrets'],
  ['UpstreamDefinitionInput', 'paused'],
  ['QueueDefinitionInput', 'paused'],
  ['RateLimitDefinitionInput', 'per'],
  ['AccountDefinitionInput', 'tenant'],
];

/** Must be called before the routes are registered. @param extra the operations that no schema of a route describes */
export function describeRoutes(app: FastifyInstance, extra: { paths: object; webhooks: object }): void {
  app.register(swagger, {
    openapi: {
      openapi: '3.1.1',
      info: { title: 'Sluice', description, version, license: { name: 'Apache-2.0', identifier: 'Apache-2.0' } },
      servers: [{ url: '/' }],
      components: {
        securitySchemes: {
          key: {
            type: 'http',
            scheme: 'bearer',
            description: 'The bootstrap key of the service, or one made by `POST /admin/api-keys`',
          },
        },
      },
      tags,
    },
    transform: describeRoute,
    transformObject: (document) => {
      const described: Converted = jsonSchemaTransformObject(document);
      suitGenerators(described.components.schemas);
      const paths = { ...withPathParametersFirst(withTenantHeader(described.paths)), ...extra.paths };
      const tidied = withoutNoise(withoutUnused({ ...described, ...extra, paths }));
      return withTypeLists(withOpenResponses(withAbsentNulls(withOptionalBodies(withPlainSlashes(tidied)))));
    },
  });
}

// biome-ignore lint/suspicious/noExplicitAny: the plugins do not type the JSON Schemas that they pass on
type Converted = Record<string, any>;

function describeRoute(document: Parameters<SwaggerTransform>[0]): ReturnType<SwaggerTransform> {
  const convert = (schema: FastifySchema) => jsonSchemaTransform({ ...document, schema }).schema as Converted;
  const { route, url } = document;
  const { errors = [], events, body, ...own } = document.schema;
  const { scope, orScope } = route.config ?? {};
  const needed = `Scope: \`${scope}\`${orScope ? ` or \`${orScope}\`` : ''}.`;
  const schema = convert({
    ...own,
    security: scope === 'open' ? [] : [{ key: [] }],
    ...(scope !== 'open' && scope !== 'any' && { description: [own.description, needed].filter(Boolean).join('\n\n') }),
    response: { ...(own.response as object), ...errorResponses(route, errors) },
  });
  // The type provider converts neither a body with several media types nor the data of events.
  if (body instanceof z.ZodType) schema.body = convert({ body }).body;
  else if (body !== undefined) {
    const media = Object.entries((body as Converted).content as Converted);
    const converted = media.map(([type, each]) => [type, { schema: convert({ body: each.schema }).body }]);
    schema.body = { content: Object.fromEntries(converted) };
  }
  if (events !== undefined) {
    schema.response[200].content['text/event-stream']['x-events'] = convert({ response: events }).response;
  }
  return { schema, url };
}

/** The fuzz test fails if a response has a status that is not listed. */
function errorResponses({ method, url, config }: RouteOptions, own: readonly ProblemCode[]): object {
  const codes = new Set<ProblemCode>([
    'invalid_request',
    ...(method === 'GET'
      ? []
      : (['malformed_json', 'request_timeout', 'payload_too_large', 'unsupported_media_type'] as const)),
    ...(config?.scope === 'open' ? [] : (['unauthorized', 'forbidden', 'database_unavailable', 'overloaded'] as const)),
    ...(url.includes('/:') ? (['not_found'] as const) : []),
    ...own,
    'shutting_down',
  ]);
  const content = { [problemMediaType]: { schema: problemSchema } };
  return problemResponses(codes, 'Refused for another reason, or an internal error', content);
}

/** Every operation that takes a key takes the header too. */
function withTenantHeader(paths: Converted): Converted {
  const { description } = tenantHeaderSchema.shape[tenantHeader];
  const parameter = { name: tenantHeader, in: 'header', required: false, description, schema: { type: 'string' } };
  for (const operation of Object.values<Converted>(paths).flatMap(Object.values)) {
    if (operation.security.length > 0) operation.parameters = [...(operation.parameters ?? []), parameter];
  }
  return paths;
}

/**
 * A rate window has `limit` both in its path and in its query. oazapfts renames the later one, and still fills the path
 * by the original name.
 */
function withPathParametersFirst(paths: Converted): Converted {
  for (const { parameters } of Object.values<Converted>(paths).flatMap(Object.values)) {
    parameters?.sort((a: Converted, b: Converted) => Number(b.in === 'path') - Number(a.in === 'path'));
  }
  return paths;
}

/** Each named schema has one form for requests and one for responses. Keeps those in use, sorted by name. */
function withoutUnused(document: Record<string, unknown>): Record<string, unknown> {
  const components = document.components as { schemas?: Record<string, unknown> };
  const { schemas = {}, ...others } = components;
  const used = new Set<string>();
  const look = (value: unknown): void => {
    for (const [, name] of JSON.stringify(value).matchAll(/"#\/components\/schemas\/([^"]+)"/g)) {
      if (used.has(name!)) continue;
      used.add(name!);
      look(schemas[name!] ?? null);
    }
  };
  look([document.paths, document.webhooks]);
  const kept = [...used].sort().map((name) => [name, schemas[name]]);
  return { ...document, components: { ...others, schemas: Object.fromEntries(kept) } };
}

/** Removes `pattern` from schemas that have a `format`, and removes the bounds of safe integers. */
function withoutNoise(document: Record<string, unknown>): Record<string, unknown> {
  const tidied: unknown = JSON.parse(JSON.stringify(document), (_name, value: unknown) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
    const { pattern, minimum, maximum, ...schema } = value as Record<string, unknown>;
    return {
      ...schema,
      ...(pattern !== undefined && !(typeof schema.format === 'string' && typeof pattern === 'string') && { pattern }),
      ...(minimum !== undefined && minimum !== Number.MIN_SAFE_INTEGER && { minimum }),
      ...(maximum !== undefined && maximum !== Number.MAX_SAFE_INTEGER && { maximum }),
    };
  });
  return tidied as Record<string, unknown>;
}

/** Only a literal in JavaScript must escape a slash. openapi-zod-client writes such a literal, and escapes each slash again. */
function withPlainSlashes(document: Converted): Converted {
  const plain = (pattern: string) => pattern.replace(/\\./g, (escaped) => (escaped === '\\/' ? '/' : escaped));
  return JSON.parse(JSON.stringify(document), (name, value) =>
    name === 'pattern' && typeof value === 'string' ? plain(value) : value,
  );
}

function withOpenResponses(document: Converted): Converted {
  const { schemas } = document.components;
  // The type provider gives this ending to the form of a schema that requests use.
  for (const name of Object.keys(schemas)) if (!name.endsWith('Input')) schemas[name] = openResponse(schemas[name]);
  for (const operation of Object.values<Converted>(document.paths).flatMap(Object.values)) {
    operation.responses = openResponse(operation.responses);
  }
  return document;
}

/**
 * Responses and callbacks gain members and values over time, so a client that validates them must accept unknown ones.
 * An `enum` therefore becomes any string. Its values move into the description, and into `x-known-values`, from which
 * scripts/client-types makes the unions of Sluice's own client.
 */
function openResponse(response: object): object {
  return JSON.parse(JSON.stringify(response), (name, value) => {
    if (name === 'additionalProperties' && value === false) return undefined;
    return Array.isArray(value?.enum) ? openValues(value) : value;
  });
}

function openValues(schema: EnumSchema): object {
  const { enum: values, description, ...rest } = schema;
  const strings = values.filter((value) => typeof value === 'string');
  const isFinal = Object.values(finalValues).some((list) => strings.every((value) => list.includes(value)));
  if (isFinal) return schema;
  const known = `Known values: ${strings.map((value) => `\`${value}\``).join(', ')}`;
  return { ...rest, description: description ? `${description}\n\n${known}` : known, 'x-known-values': values };
}

/** A body that may be null may be left out. @fastify/swagger marks every body as required. */
function withOptionalBodies(document: Converted): Converted {
  for (const { requestBody } of Object.values<Converted>(document.paths).flatMap(Object.values)) {
    const { anyOf = [] } = requestBody?.content['application/json']?.schema ?? {};
    if (anyOf.some(({ type }: Converted) => type === 'null')) requestBody.required = false;
  }
  return document;
}

/**
 * Allows the null that means "not given". The service removes it before it applies the schema of an item. The mark lets
 * scripts/client-types leave it out.
 */
function withAbsentNulls(document: Converted): Converted {
  const orNull = ({ description, ...schema }: Converted) => ({
    description,
    anyOf: [schema, { type: 'null' }],
    'x-not-given': true,
  });
  const { BatchInput: batch, StreamLineInput: line } = document.components.schemas;
  for (const { properties } of [line, batch.properties.defaults, batch.properties.items.items]) {
    for (const name of mapFields) properties[name].additionalProperties = orNull(properties[name].additionalProperties);
    for (const name of absentIfNull) if (name in properties) properties[name] = orNull(properties[name]);
  }
  return document;
}

/**
 * Writes "this or null" as a list of types, such as `["integer", "null"]`. zod writes an `anyOf`, from which NSwag makes
 * an empty class. Where a list does not work, NSwag also reads a `oneOf`. All three forms allow the same values.
 */
function withTypeLists<Document>(document: Document): Document {
  return JSON.parse(JSON.stringify(document), (_name, value: UnionSchema | null) =>
    value?.anyOf?.length === 2 && value.anyOf[1]?.type === 'null' ? mergeNull(value) : value,
  );
}

function mergeNull(union: UnionSchema): object {
  const { anyOf = [], ...outer } = union;
  const inner = anyOf[0]!;
  if (needOneOf.some((keyword) => keyword in inner)) return { oneOf: anyOf, ...outer };
  if (typeof inner.type !== 'string') return union;
  const description = [...new Set([outer.description, inner.description])].filter(Boolean).join('. ');
  return {
    ...inner,
    ...outer,
    type: [inner.type, 'null'],
    ...(description !== '' && { description }),
  };
}

/** Changes to the document that generated clients need, and that change nothing in what the routes accept. */
function suitGenerators(schemas: Schemas): void {
  for (const [schema, member] of unstatedDefaults) delete schemas[schema]!.properties[member]!.default;
  nameTokenParams(schemas);
  nameObjectsInUnions(schemas);
}

/** Three kinds of credentials have `params`, and openapi-python-client refuses to give three unnamed models the same name. */
function nameTokenParams(schemas: Schemas): void {
  for (const { properties } of schemas.CredentialsInput!.oneOf) {
    if (properties.params === undefined) continue;
    const { default: _, ...params } = properties.params;
    Object.assign(schemas, { TokenParamsInput: params });
    properties.params = { $ref: '#/components/schemas/TokenParamsInput' };
  }
}

/**
 * openapi-python-client reads the members of a named union twice. It then meets an unnamed object in a member again, and
 * drops that member. So `fields` in `CredentialsInput`, for example, becomes the schema `CredentialsFieldsInput`.
 */
function nameObjectsInUnions(schemas: Converted): void {
  for (const [union, { oneOf, anyOf }] of Object.entries<Converted>(schemas)) {
    for (const { properties = {} } of oneOf ?? anyOf ?? []) {
      for (const [member, property] of Object.entries<Converted>(properties)) {
        const object = property.items ?? property.anyOf?.[0] ?? property;
        if (object.type !== 'object') continue;
        const word = member.replace(/(?:^|_)(.)/g, (_, letter: string) => letter.toUpperCase());
        const name = union.replace(/(Input)?$/, `${word}${property.items ? 'Item' : ''}$1`);
        const named = { ...object, description: object.description ?? property.description };
        if (!isDeepStrictEqual(schemas[name] ?? named, named)) throw new Error(`two schemas are named ${name}`);
        schemas[name] = named;
        for (const keyword of Object.keys(object)) if (keyword !== 'description') delete object[keyword];
        object.$ref = `#/components/schemas/${name}`;
      }
    }
  }
}
