/** Which upstreams count as the same account of the same API. */

import { randomBytes } from 'node:crypto';
import t from 'tap';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import { useIntake } from '../../../support/intake.ts';
import { withKeys } from '../../../support/with-keys.ts';

t.test('an alias has the same address, headers and credentials', async (t) => {
  const intake = await useIntake(t, { app: { vault: new Vault([randomBytes(32)]) } });
  const withToken = (value: string) => ({ credentials: { type: 'header', name: 'authorization', value } });
  const definitions = {
    slash: { base_url: 'https://api.example.test/', timeout_ms: 9_000 },
    host: { base_url: 'https://other.example.test' },
    header: { headers: { 'x-tenant': 'b' } },
    one: withToken('Bearer first-token'),
    same: withToken('Bearer first-token'),
    two: withToken('Bearer second-token'),
  };
  for (const [name, more] of Object.entries(definitions)) {
    const payload = { ...withKeys, base_url: 'https://api.example.test', ...more };
    t.equal((await intake.app.app.inject({ method: 'PUT', url: `/admin/upstreams/${name}`, payload })).statusCode, 201);
  }
  const ask = (name: string) => intake.get(`/v1/upstreams/${name}/aliases`);
  t.same((await ask('api')).body.aliases, ['slash']);
  t.same((await ask('one')).body.aliases, ['same']);
  t.same((await ask('two')).body.aliases, []);
  const [api, slash, host] = await Promise.all(
    ['api', 'slash', 'host'].map(async (name) => (await ask(name)).body.address_digest),
  );
  t.equal(slash, api, 'a slash at the end is no other address');
  t.not(host, api);
  t.equal((await ask('deleted')).status, 404);
});
