/**
 * Computes the *outbound key*: the idempotency key that Sluice sends to an API, so that the API recognises a repeat.
 * For the default tenant, the item's key `order-17` goes out as it is. Another tenant may use `order-17` too, so its
 * key becomes `sluice-` and a hash of tenant and key. A pack has a key of its own.
 *
 * Invariant: every attempt of a job or a pack has the same key, and no two tenants share one.
 */

import { createHash } from 'node:crypto';
import { v4 as uuidV4 } from 'uuid';
import { defaultTenant } from '../../../system/access.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob, KeySource } from '../../model/jobs/job.ts';

export const derivedPrefix = 'sluice-';

/**
 * The key before `key_format` applies. This is the job's key, unless it has unsafe characters or could equal a
 * derived key or the key of another tenant. In these cases, it is a hash of tenant and key. It changes only if a person
 * asks for a fresh key.
 * @param freshKeys how many times a person has asked for a fresh key
 */
export function outboundKey({
  tenant,
  key,
  keySource,
  freshKeys = 0,
}: {
  readonly tenant: string;
  readonly key: string;
  readonly keySource: KeySource;
  readonly freshKeys?: number;
}): string {
  const bare = /^[\x21-\x7e]{1,255}$/.test(key) && (keySource === 'derived' || !key.startsWith(derivedPrefix));
  if (tenant === defaultTenant && bare && freshKeys === 0) return key;
  return hashedKey(tenant, key, freshKeys);
}

/**
 * The key as the id in a webhook signature. A dot separates the signed parts there, so a key with a dot is hashed. Only
 * a plain key of the default tenant can contain one.
 */
export function withoutDot(outbound: string): string {
  return outbound.includes('.') ? hashedKey(defaultTenant, outbound, 0) : outbound;
}

function hashedKey(tenant: string, key: string, freshKeys: number): string {
  // With the lengths, so that two different pairs never give the same text.
  const pair = `${Buffer.byteLength(tenant)}:${tenant}${Buffer.byteLength(key)}:${key}`;
  const named = freshKeys === 0 ? pair : `${pair}${freshKeys}`;
  return `${derivedPrefix}${createHash('sha256').update(named, 'utf8').digest('hex')}`;
}

type KeyedCall = Pick<ClaimedJob, 'tenant' | 'idempotencyKey' | 'keySource' | 'freshKeys'> & {
  readonly pack?: { readonly id: string } | null | undefined;
};

/** The key of a job's call. A pack has a key of its own. */
export function outboundKeyOf({ pack, tenant, idempotencyKey: key, keySource, freshKeys }: KeyedCall): string {
  return pack ? `${derivedPrefix}pack-${pack.id}` : outboundKey({ tenant, key, keySource, freshKeys });
}

/** The value of the upstream's idempotency header. A `uuid` is the first 16 bytes of the key's SHA-256, as version 4. */
export function headerKeyOf(call: KeyedCall, { key_format }: Pick<Upstream, 'key_format'>): string {
  const key = outboundKeyOf(call);
  return key_format === 'uuid' ? uuidV4({ random: createHash('sha256').update(key).digest().subarray(0, 16) }) : key;
}
