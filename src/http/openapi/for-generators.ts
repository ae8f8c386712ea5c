/** Changes to the document that generated clients need, and that change nothing in what the routes accept. */

interface Schema {
  readonly properties: Record<string, Record<string, unknown>>;
  readonly oneOf: readonly Schema[];
}
type Schemas = Record<string, Schema>;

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

export function suitGenerators(schemas: Schemas): void {
  for (const [schema, member] of unstatedDefaults) delete schemas[schema]!.properties[member]!.default;
  nameTokenParams(schemas);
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
