/** The feed of results without a worker: a test submits items, ends their jobs and reads pages. */
import type { Test } from 'tap';
import type { AppDependencies } from '../../src/app.ts';
import type { ResultPage } from '../../src/clients/library/index.ts';
import { createTestApp } from './app.ts';
import { useClaims } from './claims.ts';
import type { BatchAnswer } from './client.ts';
import type { TestDatabaseOptions } from './database.ts';
import { defaults } from './intake.ts';

export async function useFeed(t: Test, options: TestDatabaseOptions = {}, overrides: Partial<AppDependencies> = {}) {
  const claims = await useClaims(t, { max: 1, ...options });
  const app = await createTestApp(t, claims.database, overrides);
  await claims.putUpstream('api');
  const send = async <T>(method: 'GET' | 'POST' | 'PUT', url: string, payload?: object): Promise<T> => {
    const response = await app.app.inject({ method, url, ...(payload && { payload }) });
    if (response.statusCode >= 300) throw new Error(`${response.statusCode} ${response.body}`);
    return response.json<T>();
  };
  const submit = (keys: readonly string[], fields: object = {}) =>
    send<BatchAnswer>('POST', '/v1/batches', {
      defaults,
      items: keys.map((key) => ({ idempotency_key: key, ...fields })),
    });
  const read = (query = '') => send<ResultPage>('GET', `/v1/results?${query}`);
  let position = '';
  return {
    ...claims,
    app,
    send,
    submit,
    read,
    /** Submits items, and lets all ready jobs succeed. */
    async succeed(keys: readonly string[], fields: object = {}): Promise<BatchAnswer> {
      const batch = await submit(keys, fields);
      await claims.settle(await claims.claimAll(500));
      return batch;
    },
    /** The results since the last call, each as its key and state. */
    async news(): Promise<string[]> {
      const { items, next_cursor } = await read(position);
      position = `cursor=${next_cursor}`;
      return items.map(({ idempotency_key, state }) => `${idempotency_key} ${state}`);
    },
  };
}

export function keysOf({ items }: ResultPage): string[] {
  return items.map(({ idempotency_key }) => idempotency_key);
}
