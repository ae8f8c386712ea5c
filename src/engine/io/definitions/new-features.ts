/**
 * The fields and values of definitions that an earlier release cannot read. It reads `retry`, `outage` and rules strictly, so one
 * unknown member stops its claims. It ignores an unknown field at the top, and would send calls without it.
 * So a new field is optional in its schema, and is stored and shown only while it is in use.
 */

import {
  type Release,
  release1_1,
  release1_2,
  release1_3,
  release1_4,
  release1_12,
  takeOverFor,
} from '../../../db/take-over.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { valuesAt } from '../../../system/json/json-pointer.ts';
import { pathSecretsIn } from '../../decisions/credentials/path-secrets.ts';
import type { FiledKind } from '../../decisions/definitions/difference.ts';
import { queryPrefix } from '../../model/definitions/lookup.ts';

export interface NewFeature {
  readonly kind: FiledKind | 'api_keys';
  /** A segment `*` stands for any index. */
  readonly pointer: string;
  /** The new value of an old field. Absent: the field itself is new. */
  readonly value?: string;
  /** A new part of the text in an old field. */
  readonly part?: string;
  readonly since: Release;
}

/** test/unit/releases/api.test.ts fails if the API gains a field or a value that is not here. */
export const newFeatures: readonly NewFeature[] = [
  { kind: 'upstreams', pointer: '/retry/for_s', since: release1_1 },
  { kind: 'upstreams', pointer: '/outage/probe_path', since: release1_1 },
  { kind: 'upstreams', pointer: '/rules/*/then', value: 'unavailable', since: release1_1 },
  { kind: 'upstreams', pointer: '/rules/*/contains', since: release1_1 },
  { kind: 'upstreams', pointer: '/reconcile/applied_when/*/contains', since: release1_1 },
  { kind: 'upstreams', pointer: '/reconcile/absent_when/*/contains', since: release1_1 },
  { kind: 'upstreams', pointer: '/packs', since: release1_1 },
  { kind: 'upstreams', pointer: '/account_origins', since: release1_1 },
  { kind: 'api_keys', pointer: '/scopes/*', value: 'accounts', since: release1_1 },
  { kind: 'rate_limits', pointer: '/per_item', since: release1_1 },
  ...newCredentials(
    'aws_sigv4',
    ['access_key_id', 'secret_access_key', 'session_token', 'region', 'service'],
    release1_1,
  ),
  ...newCredentials('standard_webhooks', ['secret'], release1_1),
  { kind: 'api_keys', pointer: '/scopes/*', value: 'erase', since: release1_2 },
  { kind: 'upstreams', pointer: '/rules/*/then', value: 'follow', since: release1_2 },
  { kind: 'upstreams', pointer: '/rules/*/follow', since: release1_2 },
  { kind: 'upstreams', pointer: '/lookups', since: release1_2 },
  { kind: 'upstreams', pointer: '/packs/*/without_key', since: release1_2 },
  { kind: 'upstreams', pointer: '/packs/*/results/*/request_key', since: release1_2 },
  { kind: 'upstreams', pointer: '/packs/*/results/*/echoes', since: release1_2 },
  { kind: 'upstreams', pointer: '/packs/*/results/*/then', value: 'split', since: release1_2 },
  { kind: 'upstreams', pointer: '/packs/*/results/*/rules/*/then', value: 'split', since: release1_2 },
  { kind: 'upstreams', pointer: '/credentials/previous_secret', since: release1_2 },
  { kind: 'accounts', pointer: '/credentials/previous_secret', since: release1_2 },
  { kind: 'upstreams', pointer: '/rules/*/follow/rules/*/then', value: 'retry', since: release1_3 },
  { kind: 'upstreams', pointer: '/lookups/*/rules', since: release1_3 },
  { kind: 'upstreams', pointer: '/lookups/*/get', part: `{${queryPrefix}`, since: release1_3 },
  { kind: 'upstreams', pointer: '/rules/*/method', since: release1_4 },
  { kind: 'upstreams', pointer: '/key_format', since: release1_4 },
  { kind: 'rate_limits', pointer: '/counts_throttles', since: release1_4 },
  { kind: 'upstreams', pointer: '/tenants', since: release1_12 },
];

/** A new type of credentials, with the fields that no older type has. */
function newCredentials(type: string, fields: readonly string[], since: Release): NewFeature[] {
  return (['upstreams', 'accounts'] as const).flatMap((kind) => [
    { kind, pointer: '/credentials/type', value: type, since },
    ...fields.map((field) => ({ kind, pointer: `/credentials/${field}`, since })),
  ]);
}

/** Call it before a definition is stored anywhere. Throws as `takeOverFor` does. */
export async function allowNewFeatures(
  client: TransactionClient,
  kind: NewFeature['kind'],
  definition: unknown,
): Promise<void> {
  for (const { pointer, value, part, since } of newFeatures.filter((feature) => feature.kind === kind)) {
    const given = valuesAt(definition, pointer).filter((each) => each !== undefined);
    const isUsed = given.some((each) => (part === undefined ? (value ?? each) === each : String(each).includes(part)));
    const text = value ?? part;
    if (isUsed) await takeOverFor(client, text === undefined ? pointer : `"${text}" at ${pointer}`, since);
  }
}

/** Release 1.0.0 would send the name of the secret. Throws as `takeOverFor` does. @param secrets the names in SLUICE_SECRETS */
export async function allowPathSecrets(
  client: TransactionClient,
  definition: object,
  secrets: ReadonlySet<string>,
): Promise<void> {
  if (!('base_url' in definition) || pathSecretsIn(String(definition.base_url), secrets).length === 0) return;
  await takeOverFor(client, 'a secret in base_url', release1_1);
}
