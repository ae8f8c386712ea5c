/** An item cannot replace a header or the credentials of its upstream or account, so its sender must learn of that. */
import t, { type Test } from 'tap';
import { defaults, useIntake } from '../../../support/intake.ts';

const bearer = { type: 'bearer', token: 'of-operator' };
const apiKey = { type: 'header', name: 'X-Api-Key', value: 'of-operator' };

async function setup(t: Test, upstream: object, account?: object) {
  const s = await useIntake(t);
  const base = { base_url: 'https://api.example.test', idempotency_header: null, accounts: 'optional' };
  t.ok((await s.request('PUT', '/admin/upstreams/api', { ...base, ...upstream })).status < 300);
  if (account) t.ok((await s.request('PUT', '/admin/upstreams/api/accounts/shop', account)).status < 300);
  const send = async (query: string, type: string, body: object, key: string) => {
    const headers = { 'content-type': type, 'idempotency-key': key };
    const payload = `${JSON.stringify(body)}\n`;
    const reply = await s.app.app.inject({ method: 'POST', url: `/v1/batches${query}`, headers, payload });
    return JSON.parse(reply.body.trim().split('\n').at(-1)!).warnings;
  };
  /** Of a dry run, a batch and its replay, and a stream and its replay. */
  return async (fields: object) => {
    const item = (idempotency_key: string) => ({ ...defaults, idempotency_key, partition_key: 'shop', ...fields });
    const batch = (query = '') => send(query, 'application/json', { items: [item('a')] }, 'batch');
    const stream = () => send('', 'application/x-ndjson', item('b'), 'stream');
    return [await batch('?dry_run=true'), await batch(), await batch(), await stream(), await stream()];
  };
}

for (const [name, header, upstream, account] of [
  ['credentials', 'authorization', { credentials: bearer }],
  ['credentials with their own header', 'x-api-key', { credentials: apiKey }],
  ["the upstream's headers", 'x-store', { headers: { 'X-Store': 'one' } }],
  ["the account's headers", 'x-store', {}, { headers: { 'X-Store': 'one' } }],
  ["the account's credentials", 'authorization', { credentials: apiKey }, { credentials: bearer }],
] as const) {
  t.test(`each kind of submission warns if ${name} override an item's header`, async (t) => {
    const warningsOf = await setup(t, upstream, account);
    for (const warnings of await warningsOf({ headers: { [header.toUpperCase()]: 'of-item' } })) {
      t.equal(warnings?.length, 1);
      t.match(warnings?.[0], new RegExp(`their own ${header} header`));
      t.notMatch(warnings?.[0], /of-item|of-operator/);
    }
  });
}

for (const [name, fields, upstream, account] of [
  ['the upstream has no credentials', {}, {}],
  ['the credentials use another header', {}, { credentials: apiKey }],
  ["the account's credentials use another header", {}, { credentials: bearer }, { credentials: apiKey }],
  ['the item is rejected', { queue: 'unknown' }, { credentials: bearer }],
] as const) {
  t.test(`none warns if ${name}`, async (t) => {
    const warningsOf = await setup(t, upstream, account);
    t.strictSame((await warningsOf({ headers: { authorization: 'of-item' }, ...fields })).filter(Boolean), []);
  });
}
