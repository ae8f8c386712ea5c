/** The refusal of a newcomer's mistake names its cure. */

import t from 'tap';
import { useIntake } from '../../support/intake.ts';
import { containing } from '../../support/patterns.ts';
import { withKeys } from '../../support/with-keys.ts';

const item = { idempotency_key: 'k', upstream: 'api', path: '/x' };
const base_url = 'https://api.example.test';
const mistakes = [
  ['POST /v1/batches', { items: [{ ...item, payload: {} }] }, 'did you mean "body"?'],
  ['POST /v1/batches', { defaults: { data: {} }, items: [item] }, 'did you mean "body"?'],
  ['POST /v1/batches', { method: 'PUT', items: [item] }, 'it belongs inside "defaults"'],
  ['POST /v1/batches', { defaults: { name: 'a' }, items: [item] }, 'it belongs outside "defaults"'],
  ['POST /v1/batches', [item], '{"items": […]}'],
  ['POST /v1/batches', item, '{"items": […]}'],
  ['PUT /admin/upstreams/b', { base_url, for_s: 60 }, 'it belongs inside "retry"'],
  ['PUT /admin/upstreams/b', { base_url, retry: { timeout_ms: 60 } }, 'it belongs outside "retry"'],
  ['PUT /admin/upstreams/b', { base_url, timeout_ms: '5s' }, 'a number of milliseconds'],
  ['PUT /admin/upstreams/b', { base_url, retry: { for_s: '1d' } }, 'a number of seconds'],
  ['PUT /admin/rate-limits/b', { limit: 5, per: '1m', upstreams: ['api'] }, 'a number of seconds, such as 60'],
  ['GET /v1/jobs?status=failed', undefined, 'state=failed'],
  ['GET /admin/dead-letter?status=failed', undefined, 'state=failed'],
  ['GET /v1/batches/01a229d4-e669-74ea-9104-965b77a9264f/answers?status=failed', undefined, 'state=failed'],
  ['PUT /admin/rate-limits/b', { limit: 5, duration: 1000, upstreams: ['api'] }, '"per", in seconds?'],
  ['POST /v1/batches', { path: '/x', items: [item] }, '(it belongs inside "defaults")'],
  ['PUT /admin/upstreams/b', { base_url, tls: {}, cert: 'c' }, 'it belongs inside "tls"'],
  ['POST /jobs/cancel', {}, 'did you mean /v1/jobs/cancel?'],
  ['GET /v1/batch/17', undefined, 'did you mean /v1/batches/{batch_id}?'],
  ['GET /batches', undefined, 'did you mean /v1/batches?'],
  ['GET /v1/jobs/order-1', undefined, 'GET /v1/jobs?idempotency_key=KEY'],
  ['GET /admin/rate-windows/none', undefined, 'GET /admin/rate-windows lists all'],
  ['GET /v1/rate_limits/b', undefined, 'did you mean /admin/rate-limits/{name}?'],
  ['GET /v1/nothing', undefined, 'there is no such path; /docs lists all requests'],
  ['PUT /v1/batches', {}, 'it takes GET, HEAD, POST; /docs lists all requests'],
  ['POST /admin/upstreams', { name: 'b', base_url }, 'did you mean PUT /admin/upstreams/{name}?'],
  ['POST /v1/upstreams', { name: 'b', base_url }, 'did you mean PUT /admin/upstreams/{name}?'],
  ['POST /admin/rate-limits', {}, 'did you mean PUT /admin/rate-limits/{name}?'],
  ['PUT /admin/rate-windows/b', {}, 'did you mean PUT /admin/rate-limits/{name}?'],
  ['POST /v1/jobs', item, 'did you mean POST /v1/batches?'],
  ['GET /v1/batches/17/results', undefined, 'did you mean GET /v1/batches/{batch_id}/answers?'],
  ['GET /v1/batches/17/status', undefined, 'did you mean GET /v1/batches/{batch_id}?'],
  ['DELETE /v1/batches/17', undefined, 'did you mean POST /v1/batches/{batch_id}/cancel?'],
  ['GET /admin/rate-limits/b/usage', undefined, 'did you mean GET /admin/rate-windows/{limit}?'],
  ['PUT /admin/upstreams/b', { base_url, rate_limit: 5 }, 'PUT /admin/rate-limits/{name}'],
  ['PUT /admin/upstreams/b', { base_url, rate: 5 }, 'PUT /admin/rate-limits/{name}'],
  ['PUT /admin/upstreams/b', { base_url, retries: 5 }, 'Sluice retries for a day'],
  ['PUT /admin/upstreams/b', { base_url, retry: { maxRetries: 5 } }, '"max_attempts", which also counts the first'],
  ['PUT /admin/upstreams/b', { base_url, apiKey: 'k' }, 'use "credentials"'],
  ['PUT /admin/upstreams/b', { base_url, fuse: { statuses: [401] } }, '(delete it; it needs no rule in its place)'],
  [
    'PUT /admin/upstreams/b',
    { base_url, fuse: { statuses: [402, 403] } },
    'add {"status": [402, 403], "then": "stop"}, {"status": 401, "then": "fail"} at the end of "rules"',
  ],
  [
    'PUT /admin/upstreams/b',
    { base_url, fuse: { statuses: [200, 403, 404, 429] }, success_statuses: [200, 404], retry_statuses: [401] },
    'add {"status": [403], "then": "stop"} at the end of "rules"',
  ],
  ['PUT /admin/upstreams/b', { base_url, timeout: 5 }, 'did you mean "timeout_ms"?'],
  ['PUT /admin/rate-limits/b', { max: 5, duration: 1000, upstreams: ['api'] }, '"max" (did you mean "limit"?)'],
  ['PUT /admin/rate-limits/b', { per_minute: 5, upstreams: ['api'] }, '"limit": 100, "per": 60'],
  ['POST /v1/batches', { items: [{ ...item, params: {} }] }, 'put a query into "path"'],
  ['POST /v1/batches', { items: [{ ...item, host: 'a' }] }, 'the address belongs to the upstream'],
  ['POST /v1/batches', { items: [{ upstream: 'api', url: base_url }] }, `"path", which follows the upstream's`],
  ['POST /v1/batches', { items: [{ ...item, delay: 5 }] }, '"run_at", a time'],
  ['POST /v1/batches', { items: [{ ...item, colour: 5 }] }, '/docs lists the fields of an item'],
  ['POST /v1/batches', { items: [item], webhook: base_url }, '"callback": {'],
];

t.test('each refusal names the cure', async (t) => {
  const intake = await useIntake(t);
  await intake.putUpstream('api');
  for (const [request, payload, cure] of mistakes) {
    const [method, url] = request.split(' ');
    const { body } = await intake.app.app.inject({ method, url, payload });
    t.match(body.replaceAll('\\"', '"'), containing(cure), `${request} ${JSON.stringify(payload)}`);
  }
});

t.test('a refusal gives no hint that would mislead', async (t) => {
  const intake = await useIntake(t);
  for (const [request, payload] of [
    ['GET /v1/jobs?id=17', undefined],
    ['PUT /admin/upstreams/b', { ...withKeys, base_url, path: '/x' }],
    ['PUT /admin/upstreams/b', { ...withKeys, base_url, rules: [{ status: 500, then: 'retry', for_s: 60 }] }],
    ['PUT /admin/rate-limits/b', { limit: 5, per: 1, max: 5, upstreams: ['api'] }],
    ['POST /v1/batches', { items: [item], events: ['ended'] }],
  ]) {
    const [method, url] = request.split(' ');
    const response = await intake.app.app.inject({ method, url, payload });
    t.match(response.json().detail, /there is no field "\w+"\. \/docs lists the fields$/);
  }
});

t.test(
  'a body that curl -d has sent with the wrong type, or without its line breaks, gets the right options',
  async (t) => {
    const intake = await useIntake(t);
    const line = JSON.stringify(item);
    const form = 'application/x-www-form-urlencoded';
    for (const [request, type, payload, status, cure] of [
      ['PUT /admin/upstreams/b', form, '{}', 415, /-H 'Content-Type: application\/json'"/],
      ['POST /v1/batches', form, line, 415, /application\/json'.*application\/x-ndjson' and --data-binary/],
      ['POST /v1/batches', 'application/json', `${line}\n${line}`, 400, /application\/x-ndjson' and --data-binary/],
      ['POST /v1/batches', 'application/x-ndjson', line + line, 202, /curl -d @FILE removes the line breaks/],
      ['POST /v1/batches', 'application/x-ndjson', `{"items":[${line}]}`, 202, /send a batch as application\/json/],
      ['POST /v1/batches', 'application/json', `{"items":[${line}${line}]}`, 400, /not expected here"/],
      ['POST /v1/batches', 'application/json', 'batch.json', 400, /only after an @/],
    ]) {
      const [method, url] = request.split(' ');
      const response = await intake.app.app.inject({ method, url, payload, headers: { 'content-type': type } });
      t.equal(response.statusCode, status);
      t.ok(cure.test(response.body), response.body);
    }
  },
);
