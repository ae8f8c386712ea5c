/** What a team's key, with the scopes `submit` and `read`, can settle, and how an operator finds what a key has submitted. */
import t, { type Test } from 'tap';
import type { BatchAnswer } from '../../../support/client.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { strictly } from '../../../support/patterns.ts';
import { type TenantClient, tenantClient, withKey } from '../../../support/tenants.ts';

const adminKey = 'key-of-the-operator';

interface Listed {
  readonly items: { readonly batch_id: string; readonly api_key_id: string | null }[];
  readonly next_cursor: string | null;
}

async function setup(t: Test) {
  const intake = await useIntake(t, { app: { adminKey } });
  const admin = withKey(intake.app, adminKey);
  const body = { name: 'campaigns', scopes: ['submit', 'read'] };
  const { id, key } = (await admin.send<{ id: string; key: string }>('POST', '/admin/api-keys', { body })).body;
  return { intake, admin, id, team: withKey(intake.app, key) };
}

async function submit(client: TenantClient, key: string): Promise<string> {
  const body = { defaults, items: [{ idempotency_key: key }] };
  return (await client.send<BatchAnswer>('POST', '/v1/batches', { body })).body.batch_id;
}

t.test('a key that may submit may put a receipt, and one that only reads may not', async (t) => {
  const { intake, team } = await setup(t);
  const reader = await tenantClient(intake, 'default', ['read']);
  const stranger = await tenantClient(intake, 'other', ['submit', 'read']);
  for (const [key, url] of [
    ['a', '/v1/receipts?key=a'],
    ['b', '/v1/receipts/b'],
  ] as const) {
    await submit(team, key);
    t.match(await reader.send('PUT', url), strictly({ status: 403, body: { detail: /receipts or submit/ } }));
    t.equal((await stranger.send('PUT', url)).status, 404);
    t.match(await team.send('PUT', url), strictly({ status: 200, body: { state: 'succeeded', evidence: 'receipt' } }));
  }
});

t.test('batches name the key that submitted them, and are found by it after its deletion', async (t) => {
  const { intake, admin, id, team } = await setup(t);
  const other = await tenantClient(intake, 'default', ['submit']);
  // Submitted together, so that they can share a statement.
  const [own, , ofAdmin] = await Promise.all([submit(team, 'a'), submit(other, 'b'), submit(admin, 'c')]);
  await intake.app.app.inject({
    method: 'POST',
    url: `/v1/batches?upstream=${defaults.upstream}&path=/streamed`,
    headers: { authorization: `Bearer ${team.key}`, 'content-type': 'application/x-ndjson' },
    payload: '{"idempotency_key":"d"}\n',
  });
  t.equal((await admin.send('DELETE', `/admin/api-keys/${id}`)).status, 204);

  const list = (query: string) => admin.send<Listed>('GET', `/v1/batches?${query}`);
  const first = (await list(`api_key_id=${id}&limit=1`)).body;
  const second = (await list(`api_key_id=${id}&limit=1&cursor=${first.next_cursor}`)).body;
  t.match(first.items, strictly([{ api_key_id: id }]), 'the stream');
  t.match(second, strictly({ items: [{ batch_id: own, api_key_id: id }], next_cursor: null }));
  t.match((await admin.send('GET', `/v1/batches/${own}`)).body, strictly({ api_key_id: id }));
  t.equal((await list(`api_key_id=${id.toUpperCase()}&state=unfinished`)).body.items.length, 2);
  t.match((await list('api_key_id=bootstrap')).body.items, strictly([{ batch_id: ofAdmin }]));
  t.match(await list('api_key_id=campaigns'), strictly({ status: 400 }), 'a name is no id');
});
