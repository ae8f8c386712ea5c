/** Where the admin API keeps definitions, and the requests that several forms share. */
import { ignoreNotFound } from '../../library/not-found.ts';
import { call } from '../api.ts';
import { InvalidInput } from './form.tsx';

export const upstreams = '/admin/upstreams';
export const rateLimits = '/admin/rate-limits';

export function pathOf(collection: string, name: string): string {
  return `${collection}/${encodeURIComponent(name)}`;
}

export function accountsOf(upstream: string): string {
  return `${pathOf(upstreams, upstream)}/accounts`;
}

/** Throws InvalidInput for a name that a browser cannot send in a path. The service checks all other names. */
export function checkName(name: string, pointer: string): void {
  if (name === '') throw new InvalidInput({ pointer, message: 'is required' });
  if (/^\.\.?$/.test(name)) throw new InvalidInput({ pointer, message: 'must not be “.” or “..”' });
}

export async function exists(path: string): Promise<boolean> {
  return (await call('GET', path).catch(ignoreNotFound)) !== undefined;
}

export interface Saved {
  readonly updated_at: string;
  readonly warnings?: readonly string[];
}
