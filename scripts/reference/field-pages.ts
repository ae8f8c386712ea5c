/** The pages of fields: which schemas they show, and where the manual says more about a field. */

import openApi from '../../openapi/openapi.json' with { type: 'json' };
import configFile from '../../sluice.schema.json' with { type: 'json' };
import { type FieldNotes, fieldTables, listCases, type Schema } from './field-tables.ts';
import { code } from './markdown.ts';

const condition = { table: 'rules.body' };

const upstreamNotes: FieldNotes = {
  headers: { page: 'configuration.md#secrets' },
  idempotency_header: { page: 'unknown-outcomes.md' },
  key_format: { page: 'idempotency-keys.md' },
  key_ttl_s: { default: 'required with an `idempotency_header`', page: 'unknown-outcomes.md' },
  idle_timeout_ms: { page: 'answers.md' },
  live_streams: { page: 'live-calls.md' },
  retry: { page: 'retries.md' },
  cooldown_s: { page: 'retries.md' },
  rules: { page: 'responses.md' },
  'rules.follow': { page: 'following.md' },
  'rules.follow.rules.body': condition,
  packs: { page: 'packs.md' },
  'packs.results.rules.body': condition,
  on_unknown: { page: 'responses.md' },
  outage: { default: 'on', page: 'retries.md' },
  lookups: { page: 'lookups.md' },
  'lookups.body': condition,
  'lookups.rules.body': condition,
  pace: { page: 'pace.md' },
  rate_headers: { page: 'pace.md' },
  answers: { page: 'answers.md' },
  tls: { page: 'connections.md' },
  proxy: { page: 'connections.md' },
  gateway: { page: '../guides/live-calls.md' },
  rewrite_urls: { default: 'required with `gateway`', page: 'live-calls.md' },
  routes: { page: 'live-calls.md' },
  tenants: { page: 'access.md' },
  accounts: { page: 'accounts.md' },
  account_secrets: { page: 'accounts.md' },
  account_origins: { page: 'accounts.md' },
  credentials: { table: 'credentials', page: 'credentials.md' },
};

const rateLimitNotes: FieldNotes = {
  per: { default: 'required unless `limit` is null' },
  live_reserve: { page: '../guides/live-calls.md' },
  cost_from: { page: 'costs.md' },
  settle_from: { page: 'costs.md' },
  per_item: { page: 'packs.md' },
  counts_throttles: { page: 'limits.md' },
  by_partition: { page: 'limits.md' },
  scope: { page: 'limits.md' },
};

const batchNotes: FieldNotes = {
  derive_keys: { page: 'batches.md' },
  callback: { page: 'callbacks.md' },
  defaults: { table: 'item' },
  items: { table: 'item' },
};

const itemNotes: FieldNotes = {
  idempotency_key: { default: 'required', page: 'batches.md' },
  upstream: { default: 'required' },
  path: { default: 'required' },
  body: { page: 'batches.md' },
  partition_key: { page: '../guides/accounts.md' },
  ordering_key: { page: 'order.md' },
  supersede: { page: 'order.md' },
  costs: { page: 'costs.md' },
  replaces: { page: 'jobs.md' },
};

export function definitionsPage(): string[] {
  const { upstreams, rate_limits, queues, accounts } = configFile.properties;
  const upstream = upstreams.additionalProperties as Schema;
  const credentials = listCases(upstream.properties!.credentials!).filter((each) => each.properties !== undefined);
  return [
    '# Fields of definitions',
    'This page lists each field of an [upstream](#upstream), its [credentials](#credentials), a [rate limit](#rate-limit), ' +
      'a [queue](#queue) and an [account](#account). [Configuration](configuration.md) shows where to write them. ' +
      'A field without a default in its row is optional.',
    '## Upstream',
    ...fieldTables(upstream, upstreamNotes),
    '## Credentials',
    'The field `type` chooses one of these tables.',
    ...credentials.flatMap(({ properties: { type, ...properties } = {}, required = [] }) => [
      `### ${code(String(type!.const))}`,
      `${type!.description}.`,
      ...fieldTables({ properties, required }),
    ]),
    '## Rate limit',
    ...fieldTables(rate_limits.additionalProperties as Schema, rateLimitNotes),
    '## Queue',
    ...fieldTables(queues.additionalProperties as Schema),
    '## Account',
    ...fieldTables(accounts.additionalProperties.additionalProperties as Schema, {
      credentials: { table: 'credentials' },
    }),
  ];
}

export function itemsPage(): string[] {
  const { BatchInput, StreamLineInput } = openApi.components.schemas;
  return [
    '# Fields of a batch and its items',
    'This page lists each field of the body of `POST /v1/batches`. [Batches](batches.md) explains verdicts, keys and polls. ' +
      'A field without a default in its row is optional.',
    '## Batch',
    ...fieldTables(BatchInput as Schema, batchNotes),
    '## Item',
    'A line of a [stream](streams.md) has the same fields.',
    ...fieldTables(StreamLineInput as Schema, itemNotes),
  ];
}
