/**
 * The text of an API key: `sluice_`, then the key's id (16 bytes) and its secret (32 random bytes) as one base64url
 * word of 64 characters. The prefix lets secret scanners find leaked keys. Sluice looks up a key by its public id, and
 * then compares the hash in constant time.
 *
 * Sluice stores a plain SHA-256. Slow, salted hashes are for passwords, which can be guessed; 256 random bits cannot,
 * and NIST SP 800-63B (5.1.2.2) asks for no more than an approved hash for a secret of 112 bits or more.
 */
import { createHash, timingSafeEqual } from 'node:crypto';

const idBytes = 16;
export const secretBytes = 32;

const prefix = 'sluice_';
const pattern = /^sluice_[A-Za-z0-9_-]{64}$/;

/** @param id a UUID */
export function apiKeyText(id: string, secret: Buffer): string {
  return `${prefix}${Buffer.concat([Buffer.from(id.replaceAll('-', ''), 'hex'), secret]).toString('base64url')}`;
}

/** The id (a UUID) in a text that looks like a key of ours; null: it does not. */
export function idOfApiKey(text: string): string | null {
  if (!pattern.test(text)) return null;
  const hex = Buffer.from(text.slice(prefix.length), 'base64url').subarray(0, idBytes).toString('hex');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

/** The SHA-256 of a key. Hashes have equal length, so they can be compared in constant time. */
export function hashOfKey(text: string): Buffer {
  return createHash('sha256').update(text, 'utf8').digest();
}

/** Compares in constant time. */
export function isSameHash(a: Buffer, b: Buffer): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}
