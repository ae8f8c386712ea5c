/** The refusal of a newcomer's mistake names its cure. */
import t from 'tap';
import { useIntake } from '../../support/intake.ts';
import { containing } from '../../support/patterns.ts';

const item = { idempotency_key: 'k', upstream: 'api', path: '/x' };
const base_url = 'https://api.example.test';
const mistakes = [
  ['POST /v1/batches', { items: [{ ...item, payload: {} }] }, 'did you mean "body"?'],
  ['POST /v1/batches', { defaults: { data: {} }, items: [item] }, 'did you mean "body"?'],
  ['POST /v1/batches', { method: 'PUT', items: [item] }, 'it belongs inside "defaults"'],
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
  ['GET /v1/rate_limits/b', undefined, 'did you mean /admin/rate-limits/{name}?'],
  ['GET /v1/nothing', undefined, 'there is no such path"'],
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
    ['PUT /admin/upstreams/b', { base_url, path: '/x' }],
    ['PUT /admin/upstreams/b', { base_url, rules: [{ status: 500, then: 'retry', for_s: 60 }] }],
    ['POST /v1/batches', { items: [item], events: ['ended'] }],
  ]) {
    const [method, url] = request.split(' ');
    const response = await intake.app.app.inject({ method, url, payload });
    t.match(response.json().detail, /there is no field "\w+"$/);
  }
});
