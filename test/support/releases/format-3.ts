/** What a recording holds from data format 3 on, and the environment that opens it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Rule } from '../../../src/testing/practice-api/answers.ts';
import type { TestClient } from '../client.ts';
import { adminKey, openedFields } from './recordings.ts';

/** Partition keys at the upstream `shops`. The first has no account. */
export const accountKeys = ['none', 'header', 'secret', 'basic', 'oauth'] as const;
export const fileBytes = Buffer.from('id;größe\r\n1;5\r\n', 'latin1');
export const format3Reads = ['/admin/upstreams/shops/accounts', '/admin/upstreams/filed/accounts'];

const withAccounts = { accounts: 'optional', account_secrets: ['SHOP_TOKEN', 'TOKEN_URL'] };
const secret = (name: string) => `\${${name}}`;
const header = (value: string) => ({ type: 'header', name: 'authorization', value });

/** The token endpoint, which rotates the refresh token. */
export function tokenRule(nth: number): Rule {
  const tokens = { access_token: `access-token-${nth}`, refresh_token: `refresh-token-${nth}`, expires_in: 3600 };
  return { path: '/token', answer: { body: JSON.stringify(tokens) } };
}

const reporting = (path: string, left: number): Rule => ({
  path,
  answer: {
    headers: [
      ['x-ratelimit-remaining', String(left)],
      ['x-ratelimit-reset', '3600'],
    ],
  },
});

export const format3Rules: readonly Rule[] = [
  tokenRule(1),
  reporting('/short', 3),
  reporting('/used-up', 0),
  { path: '/500', answer: { status: 500 } },
  { path: '/paced', skip: 3, times: 9, answer: { status: 429 } },
];

/** Also writes the config file into `folder`. @param filedLimit the size of its two rate limits */
export function format3Env(release: string, folder: string, url: string, filedLimit = 5): Record<string, string> {
  const limit = { limit: filedLimit, per: 60, upstreams: ['filed'] };
  // The files of the recordings before 1.12.0 lacked this header, so their entry gains it in the upgrade.
  const filed = { base_url: url, allow_private_addresses: true, idempotency_header: 'Idempotency-Key' };
  const file = {
    upstreams: { filed: { ...filed, ...openedFields(release, { ...withAccounts, key_ttl_s: 86_400 }) } },
    rate_limits: { 'as-filed': limit, changed: limit },
    accounts: { filed: { shop: { credentials: header(secret('SHOP_TOKEN')) } } },
  };
  writeFileSync(join(folder, 'sluice.json'), JSON.stringify(file));
  return {
    SLUICE_CONFIG: join(folder, 'sluice.json'),
    SLUICE_ENCRYPTION_KEYS: Buffer.alloc(32).toString('base64'),
    SLUICE_SECRETS: 'SHOP_TOKEN,TOKEN_URL',
    SHOP_TOKEN: 'value-of-a-secret',
    // The address inside encrypted credentials could not be replaced later.
    TOKEN_URL: `${url}/token`,
  };
}

export async function declareFormat3(release: string, admin: TestClient, url: string): Promise<void> {
  await admin.putRateLimit('changed', { limit: 99, per: 60, upstreams: ['filed'] });
  await admin.putUpstream('paced', url);
  await admin.putUpstream('down', url, { outage: { failures: 3 } });
  for (const name of ['short', 'used-up']) await admin.putUpstream(name, url, { rate_headers: 'delta' });
  await admin.call('PUT', '/admin/queues/later', { body: { paused: true } });
  await admin.call('PUT', '/admin/queues/down', { body: {} });

  await admin.putUpstream('shops', url, {
    credentials: header('token-of-the-upstream'),
    ...openedFields(release, { ...withAccounts, tenants: ['default', 'acme'] }),
  });
  await admin.putRateLimit('per-shop', { limit: 10, per: 3600, by_partition: true, upstreams: ['shops'] });
  const client = { token_url: secret('TOKEN_URL'), client_id: 'client', client_secret: 'secret-of-the-client' };
  const accounts = {
    header: {
      base_url: `${url}/own`,
      credentials: header('token-of-the-account'),
      limits: { 'per-shop': { limit: 20 } },
    },
    secret: { headers: { authorization: secret('SHOP_TOKEN') } },
    basic: { credentials: { type: 'basic', username: 'user', password: 'password-of-the-account' } },
    oauth: { credentials: { type: 'oauth2_refresh_token', ...client, refresh_token: 'refresh-token-0' } },
    foreign: { tenant: 'acme' },
  };
  for (const [key, body] of Object.entries(accounts)) {
    await admin.call('PUT', `/admin/upstreams/shops/accounts/${key}`, { body });
  }
}

export async function storeFile({ baseUrl }: TestClient, batchId: string): Promise<void> {
  const { status } = await fetch(`${baseUrl}/v1/batches/${batchId}/file?name=sizes.csv&add=new_id%3D/id`, {
    method: 'PUT',
    headers: { authorization: `Bearer ${adminKey}`, 'content-type': 'application/octet-stream' },
    body: fileBytes,
  });
  if (status !== 200) throw new Error(`the PUT of the file answered ${status}`);
}
