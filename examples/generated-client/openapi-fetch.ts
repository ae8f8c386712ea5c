/** Submits a batch through openapi-fetch. docs/reference/client.md has the command that generates `api.d.ts`. */
import createClient from 'openapi-fetch';
import type { paths } from './api.js';

// Without the media types, a response is a union with the lines of a stream, which hides most fields.
const sluice = createClient<paths, 'application/json' | 'application/problem+json'>({
  baseUrl: 'http://127.0.0.1:3000',
});

function dataOf<T>({ data, error }: { data?: T; error?: { detail: string } }): T {
  if (data === undefined) throw new Error(error?.detail);
  return data;
}

const params = { path: { name: 'practice' } };
dataOf(
  await sluice.PUT('/admin/upstreams/{name}', {
    params,
    // For an API without idempotency keys, write `idempotency_header: null`.
    body: {
      base_url: 'http://127.0.0.1:4000',
      idempotency_header: 'Idempotency-Key',
      key_ttl_s: 86400,
      allow_private_addresses: true,
    },
  }),
);
dataOf(
  await sluice.PUT('/admin/rate-limits/{name}', { params, body: { limit: 100, per: 60, upstreams: ['practice'] } }),
);

const { batch_id } = dataOf(
  await sluice.POST('/v1/batches', {
    body: {
      defaults: { upstream: 'practice', method: 'POST', path: '/charges' },
      items: [
        { idempotency_key: 'order-1', body: { amount: 5 } },
        { idempotency_key: 'order-2', body: { amount: 7 } },
      ],
    },
  }),
);
if (batch_id === null) throw new Error('only a dry run has no id');

const poll = () => sluice.GET('/v1/batches/{batch_id}', { params: { path: { batch_id }, query: { wait: 10 } } });
let batch = dataOf(await poll());
while (batch.conclusion === null) {
  await new Promise((resolve) => setTimeout(resolve, 1000));
  batch = dataOf(await poll());
}
if (batch.conclusion === 'success') console.log('all went well');
else console.log(batch.condition.cause, batch.advice);

const inspected = dataOf(await sluice.GET('/admin/rate-windows/{limit}', { params: { path: { limit: 'practice' } } }));
// A limit with `by_partition` has a list of windows.
const windows = 'items' in inspected ? inspected.items : [inspected];
for (const { used, capacity } of windows) console.log(`${used} of ${capacity} used`);
