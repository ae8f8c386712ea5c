/** The migration of `tenants`, `accounts` and `account_secrets`, and the faults of accounts that 1.x has stored. */
import { randomBytes, randomUUID } from 'node:crypto';
import type pg from 'pg';
import t from 'tap';
import { Vault } from '../../../src/engine/decisions/credentials/vault.ts';
import { patchAccount } from '../../../src/features/accounts/manage-accounts.ts';
import { getDefinition, patchDefinition } from '../../../src/features/definitions/manage-definitions.ts';
import { definitionDependencies } from '../../support/definitions.ts';
import { testLogger } from '../../support/log.ts';
import { storedBy1x, upgradedFrom1x } from '../../support/releases/database-of-1x.ts';

function rowsOf(client: pg.Client) {
  return {
    upstream: (name: string, definition: object = storedBy1x()) =>
      client.query('insert into sluice.upstreams (name, definition) values ($1, $2)', [name, definition]),
    lanes: (upstream: string, tenants: readonly string[]) =>
      client.query(
        `with g as (insert into sluice.lane_groups (queue, upstream) values ('default', $1) returning id)
         insert into sluice.lanes (group_id, tenant, partition_key) select id, unnest($2::text[]), '' from g`,
        [upstream, tenants],
      ),
    /** Their lanes are gone, as a minute after their last calls. */
    jobs: (upstream: string, tenants: readonly string[]) =>
      client.query(
        `insert into sluice.jobs (id, tenant, batch_id, lane_id, rank, seq, queue, upstream, idempotency_key, key_source, method, path)
         select gen_random_uuid(), unnest($2::text[]), gen_random_uuid(), 0, 0, 0, 'default', $1, 'key', 'given', 'POST', '/'`,
        [upstream, tenants],
      ),
    account: (upstream: string, key: string, tenant = 'default', baseUrl: string | null = null) =>
      client.query('insert into sluice.accounts (upstream, partition_key, tenant, base_url) values ($1, $2, $3, $4)', [
        upstream,
        key,
        tenant,
        baseUrl,
      ]),
    async batch(tenant: string) {
      const id = randomUUID();
      await client.query(
        `insert into sluice.batches (id, tenant, total, accepted, duplicate, conflict, rejected) values ($1, $2, 0, 0, 0, 0, 0)`,
        [id, tenant],
      );
      return id;
    },
  };
}

const numbered = (count: number) => Array.from({ length: count }, (_, at) => `t${1000 + at}`);

t.test('an upstream admits `default` and the tenants that have used it', async (t) => {
  const expected = {
    unused: ['default'],
    jobs: ['default', 'ads', 'hr'],
    idle: ['default', 'nightly', 'web'],
    live: ['default', 'acme'],
    routing: ['default', 'acme'],
    routed: ['default'],
    shops: ['default', 'app'],
    receiver: ['default', 'acts', 'ends'],
    full: ['default', ...numbered(999)],
    crowded: ['*'],
    named: ['hr'],
    closed: [],
  };
  const lines: string[] = [];
  const logger = testLogger('warn', { write: (line) => void lines.push(JSON.parse(line).msg) });
  const fill = async (client: pg.Client) => {
    const { upstream, lanes, jobs, account, batch } = rowsOf(client);
    const stated = { named: { tenants: ['hr'] }, closed: { tenants: [] } };
    for (const name of Object.keys(expected)) await upstream(name, storedBy1x(stated[name]));
    await lanes('jobs', ['hr', 'default', 'ads']);
    await jobs('idle', ['nightly', 'nightly', 'web/live']);
    await lanes('live', ['acme/live', 'default/live']);
    await lanes('routed', ['acme/routing/live']);
    await lanes('full', numbered(999));
    await lanes('crowded', numbered(1000));
    await lanes('named', ['ads']);
    await lanes('deleted', ['ads']);
    await account('shops', 'shop', 'app');
    await client.query(
      `insert into sluice.batch_ends (batch_id, upstream, path, events) values ($1, 'receiver', '/', '{ended}')`,
      [await batch('ends')],
    );
    await client.query(`insert into sluice.action_callbacks (batch_id, upstream, path) values ($1, 'receiver', '/')`, [
      await batch('acts'),
    ]);
  };
  const deps = definitionDependencies(await upgradedFrom1x(t, fill, logger));
  for (const [name, tenants] of Object.entries(expected)) {
    t.strictSame((await getDefinition(deps, 'upstreams', name)).definition.tenants, tenants, name);
  }
  const logged = lines.map((line) => /^the upstream (\S+) now has "tenants"/.exec(line)?.[1]);
  t.strictSame(logged.sort(), ['crowded', 'full', 'idle', 'jobs', 'live', 'receiver', 'routing', 'shops']);
  t.match(lines.join('\n'), /the upstream jobs now has "tenants": \["default", "ads", "hr"\]/);
});

t.test('only an upstream with accounts keeps the old defaults of `accounts` and `account_secrets`', async (t) => {
  const absent = { accounts: undefined, account_secrets: undefined };
  const stated = { accounts: 'required', account_secrets: ['API_KEY'] };
  // The empty key is the row of the upstream's own credentials.
  const cases = {
    alone: [{}, '', [null, []]],
    shops: [{}, 'shop', ['optional', ['*']]],
    'old-alone': [absent, '', [null, []]],
    'old-shops': [absent, 'shop', ['optional', ['*']]],
    'stated-alone': [stated, '', ['required', ['API_KEY']]],
    'stated-shops': [stated, 'shop', ['required', ['API_KEY']]],
    required: [{ accounts: 'required' }, '', ['required', []]],
    empty: [{ account_secrets: [] }, 'shop', ['optional', []]],
  } as const;
  const database = await upgradedFrom1x(t, async (client) => {
    for (const [name, [fields, key]] of Object.entries(cases)) {
      await rowsOf(client).upstream(name, storedBy1x(fields));
      await rowsOf(client).account(name, key);
    }
  });
  for (const [name, [, , expected]] of Object.entries(cases)) {
    const { definition, unreadable } = await getDefinition(definitionDependencies(database), 'upstreams', name);
    t.strictSame([definition.accounts, definition.account_secrets, unreadable], [...expected, null], name);
  }
});

t.test("an account that already gets its upstream's token blocks no change that adds nothing", async (t) => {
  const database = await upgradedFrom1x(t, async (client) => {
    await rowsOf(client).upstream('api', storedBy1x({ headers: { Authorization: 'Bearer old', 'x-key': 'written' } }));
    await rowsOf(client).account('api', 'shop', 'default', 'https://shop.example.test');
  });
  const deps = { ...definitionDependencies(database), vault: new Vault([randomBytes(32)]) };
  const patch = (body: object) => patchDefinition(deps, 'upstreams', 'api', body);
  const patchShop = (body: object) => patchAccount(deps, { upstream: 'api', partitionKey: 'shop' }, body);
  await t.resolves(patch({ headers: { Authorization: 'Bearer new', 'x-key': '${API_KEY}' } }));
  await t.resolves(patch({ base_url: 'https://new.example.test', accounts: 'required' }));
  await t.resolves(patchShop({ base_url: 'https://shop.example.test/v2', headers: { 'x-shop': '1' } }));
  await t.rejects(patch({ headers: { 'x-other': '${API_KEY}' } }), /would get the header x-other/);
  await t.rejects(patchShop({ base_url: 'https://third.example.test' }), /would get the header authorization/);
});
