/** What a recording holds from 1.2.0 on: a job that waits for its lookup, an open operation and a sealed pack. */
import type { Rule } from '../../../src/testing/practice-api/answers.ts';
import type { TestClient } from '../client.ts';

/** The queue of these jobs, which is paused in the recording. */
export const openQueue = 'open';

export const openItems = [
  { idempotency_key: 'looked-up', upstream: 'searched', path: '/orders', body: { ref: 'r1' } },
  { idempotency_key: 'followed', upstream: 'following', path: '/exports' },
  ...[1, 2].map((n) => ({ idempotency_key: `sealed-${n}`, upstream: 'packed', path: '/bulk', body: [n] })),
];

/** The API while the release runs. */
export const rulesThatKeepOpen: readonly Rule[] = [
  { path: '/orders*', answer: { status: 502 } },
  { path: '/exports', answer: { status: 202, body: '{"id":"t1"}' } },
  { path: '/tasks/t1', answer: { body: '{"status":"running"}' } },
  { path: '/bulk', answer: { status: 502 } },
];

/** The API after the upgrade. */
export const rulesThatFinish: readonly Rule[] = [
  { path: '/orders?ref=r1', answer: { body: '[{"ref":"r1"}]' } },
  { path: '/tasks/t1', answer: { body: '{"status":"done"}' } },
];

export async function declareOpenWork(admin: TestClient, url: string): Promise<void> {
  await admin.call('PUT', `/admin/queues/${openQueue}`, { body: {} });
  const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders?ref={key}', list: '' }];
  await admin.putUpstream('searched', url, { idempotency_header: null, outage: null, lookups });
  const follow = { get: '/tasks/{/id}', rules: [{ body: { '/status': 'done' }, then: 'success' }] };
  await admin.putUpstream('following', url, { rules: [{ status: 202, then: 'follow', follow }] });
  const packs = [{ method: 'POST', path: '/bulk', items: '', max_items: 2, unlisted: 'success' }];
  await admin.putUpstream('packed', url, { outage: null, packs });
}
