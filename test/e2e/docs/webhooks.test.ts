/** The definitions and the code of docs/guides/webhooks.md, against receivers on loopback. */
import { randomBytes } from 'node:crypto';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../src/clients/library/client.ts';
import { Webhook } from '../../../tools/exports/standard-webhooks.ts';
import { useComposedService } from '../../support/composed-service.ts';
import { eventually } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { startRecordingApi } from '../../support/recording-api.ts';
import {
  definitions,
  disableDeadEndpoints,
  EndpointTable,
  removeOldSecret,
  rotateSecret,
  sendMissedEvents,
} from '../../support/webhook-guide.ts';

const newSecret = () => `whsec_${randomBytes(32).toString('base64')}`;

async function setup(t: Test, respond: Parameters<typeof startRecordingApi>[1], changes = {}) {
  const env = { SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') };
  const { url, client } = await useComposedService(t, {}, env, { fresh: true });
  const receiver = await startRecordingApi(t, respond);
  const trial = { base_url: 'http://127.0.0.1:9', allow_private_addresses: true, account_origins: [receiver.url] };
  await client.admin.upstreams.put('webhooks', { ...definitions.upstreams.webhooks, ...trial, ...changes });
  await client.admin.rateLimits.put('endpoint', definitions.rate_limits.endpoint);
  await client.admin.queues.put('webhooks', definitions.queues.webhooks);
  const { key } = await client.admin.apiKeys.create({
    name: 'webhooks',
    tenant: 'webhooks',
    scopes: ['accounts', 'submit', 'read'],
  });
  const sluice = new SluiceClient({ baseUrl: url, apiKey: key });
  const secret = newSecret();
  const putAccount = () =>
    sluice.accounts.put('webhooks', 'shop-1', {
      base_url: receiver.url,
      credentials: { type: 'standard_webhooks', secret },
    });
  await putAccount();
  const send = (...ids: string[]) =>
    sluice.submitBatch({
      defaults: { upstream: 'webhooks', queue: 'webhooks', partition_key: 'shop-1', path: '/hooks' },
      items: ids.map((id) => ({ idempotency_key: id, body: { id } })),
    });
  const reach = (state: string, count: number) =>
    eventually(
      `${count} jobs are ${state}`,
      async () => (await sluice.call('GET', '/v1/jobs', { query: { state } })).items.length === count,
    );
  return { sluice, secret, seen: receiver.seen, putAccount, send, reach };
}

t.test('both secrets verify during a rotation, and only the new one afterwards', async (t) => {
  const { sluice, secret, seen, send, reach } = await setup(t, (response) => response.end());
  const next = newSecret();
  const verify = (by: string) => () => new Webhook(by).verify(seen.at(-1).body, seen.at(-1).headers);
  await rotateSecret(sluice, secret, next);
  await send('during');
  await reach('succeeded', 1);
  t.doesNotThrow(verify(secret));
  t.doesNotThrow(verify(next));
  await removeOldSecret(sluice);
  await send('after');
  await reach('succeeded', 2);
  t.throws(verify(secret), /No matching signature/);
  t.doesNotThrow(verify(next));
});

t.test('a 410 disables the endpoint, and its events arrive after the repair', async (t) => {
  expectError(t, /their lane stops/);
  let status = 410;
  const { sluice, seen, putAccount, send, reach } = await setup(t, (response) => response.writeHead(status).end());
  await send(...Array.from({ length: 20 }, (_, index) => `event-${index}`));
  const endpoints = new EndpointTable();
  await eventually('the endpoint is disabled', async () => {
    await disableDeadEndpoints(sluice, endpoints);
    return endpoints.disabled.has('shop-1');
  });
  await reach('cancelled', 20);
  t.ok(seen.length <= 6, `${seen.length} calls: four at once, and two to confirm`);
  status = 200;
  await putAccount();
  await sendMissedEvents(sluice);
  await reach('succeeded', 20);
  await disableDeadEndpoints(sluice, endpoints);
  t.strictSame(endpoints.troubles, {});
});

t.test('an event that has failed with a 500 arrives after the repair, also if its key has expired', async (t) => {
  let status = 500;
  const oneTry = { key_ttl_s: 1, retry: { for_s: 0, max_attempts: 1 } };
  const { sluice, seen, send, reach } = await setup(t, (response) => response.writeHead(status).end(), oneTry);
  await send('event');
  await reach('failed', 1);
  const expiry = Date.now() + 1000;
  await eventually('the key has expired', () => Date.now() > expiry);
  status = 200;
  await sendMissedEvents(sluice);
  t.equal((await sluice.call('GET', '/v1/jobs', { query: { state: 'failed' } })).items.length, 0);
  await reach('succeeded', 1);
  t.equal(seen.length, 2);
});

t.test('a 200 whose body never ends is delivered again', async (t) => {
  const respond = (response) => (seen.length === 1 ? response.write('o') : response.end('ok'));
  const { seen, send, reach } = await setup(t, respond, { timeout_ms: 2000 });
  await send('event');
  await reach('succeeded', 1);
  t.match(seen.map(({ headers }) => headers['webhook-id']).join(), /^([^,]+)(,\1)+$/);
});
