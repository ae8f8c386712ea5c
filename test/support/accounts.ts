/** Requests about the accounts of the upstream `api`, through an app in the test's process. */
import type { TestApp } from './app.ts';
import type { Problem } from './intake.ts';

export type AccountAnswer = Problem & Record<string, unknown>;

export const headerCredentials = (value: string) => ({ type: 'header', name: 'authorization', value });

export function accountsOf({ app }: TestApp, adminKey?: string) {
  const headers = adminKey === undefined ? {} : { authorization: `Bearer ${adminKey}` };
  const send = async <T>(method: 'GET' | 'POST' | 'PUT' | 'DELETE', url: string, { body }: { body?: unknown } = {}) => {
    const payload = typeof body === 'string' ? body : JSON.stringify(body ?? {});
    const answer = await app.inject({
      method,
      url,
      headers: { ...headers, 'content-type': 'application/json' },
      ...(method === 'GET' ? {} : { payload }),
    });
    return { status: answer.statusCode, body: JSON.parse(answer.body || 'null') as T };
  };
  const path = (partitionKey: string) => `/admin/upstreams/api/accounts/${encodeURIComponent(partitionKey)}`;
  return {
    put: (partitionKey: string, body: unknown = {}) => send<AccountAnswer>('PUT', path(partitionKey), { body }),
    get: (partitionKey: string) => send<AccountAnswer>('GET', path(partitionKey)),
    delete: (partitionKey: string) => send<AccountAnswer>('DELETE', path(partitionKey)),
    send,
  };
}
