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
