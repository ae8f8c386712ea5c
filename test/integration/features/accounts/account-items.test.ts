/** Items that name accounts, in a batch, a dry run and a stream. */
import t from 'tap';
import { accountsOf } from '../../../support/accounts.ts';
import type { VerdictItem } from '../../../support/client.ts';
import { codesOf, defaults, type Item, useIntake } from '../../../support/intake.ts';
import { strictly } from '../../../support/patterns.ts';
import { tenantClient } from '../../../support/tenants.ts';

const adminKey = 'the-key-of-the-operator';

t.test('items that name accounts', async (t) => {
  const intake = await useIntake(t, { app: { adminKey, signsCallbacks: true } });
  await intake.putUpstream('api', { tenants: ['default', 'acme'], accounts: 'optional' });
  const accounts = accountsOf(intake.app, adminKey);
  const acme = await tenantClient(intake, 'acme');
  await intake.putLimit('each', { limit: 10, per: 1, by_partition: true, upstreams: ['api'] });
  await accounts.put('plain', { tenant: 'acme' });
  await accounts.put('small', { tenant: 'acme', limits: { each: { limit: 2 } } });
  await accounts.put('large', { tenant: 'acme', limits: { each: { limit: 50 } } });
  await accounts.put('form', { tenant: 'acme', headers: { 'Content-Type': 'application/x-www-form-urlencoded' } });
  await accounts.put('foreign', { limits: { each: { limit: 2 } } });

  let keys = 0;
  const keyed = (items: readonly Item[]) => items.map((item) => ({ ...item, idempotency_key: `key-${keys++}` }));
  const batch = (query: string) => async (items: readonly Item[]) =>
    (
      await acme.send<{ items: VerdictItem[] }>('POST', `/v1/batches${query}`, {
        body: { defaults, items: keyed(items) },
      })
    ).body.items;
  const ways = {
    'a batch': batch(''),
    'a dry run': batch('?dry_run=true'),
    async 'a stream'(items: readonly Item[]) {
      const lines = keyed(items).map((item) => `${JSON.stringify({ ...defaults, ...item })}\n`);
      const headers = { 'content-type': 'application/x-ndjson' };
      const { body } = await acme.send<string>('POST', '/v1/batches', { body: lines.join(''), headers });
      return body
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as VerdictItem)
        .filter((line) => 'verdict' in line);
    },
  };

  for (const [way, submit] of Object.entries(ways)) {
    const codes = async (items: Item[]) => (await submit(items)).map((item) => codesOf(item).sort().join());

    await t.test(`in ${way}, only the account of another tenant is unknown while accounts are optional`, async (t) => {
      await intake.putUpstream('api', { accounts: 'optional' });
      const items = [
        { partition_key: 'plain' },
        { partition_key: 'missing' },
        {},
        { partition_key: 'foreign', cost: 3 },
      ];
      t.same(await codes(items), ['', '', '', 'unknown_account']);
    });

    await t.test(`in ${way}, a required account that is missing gets the words of a foreign one`, async (t) => {
      await intake.putUpstream('api', { accounts: 'required' });
      const items = [
        { partition_key: 'plain' },
        {},
        { partition_key: 'missing', path: 'no slash' },
        { partition_key: 7 },
      ];
      t.same(await codes(items), ['', 'unknown_account', 'invalid_path,unknown_account', 'invalid']);
      const words = async (key: string) =>
        JSON.stringify((await submit([{ partition_key: key }]))[0]!.errors).replace(key, '');
      t.equal(await words('foreign'), await words('missing'));
    });

    await t.test(
      `in ${way}, costs and bodies are judged by the size and the content type of the account`,
      async (t) => {
        for (const [key, cost] of Object.entries({ small: 2, plain: 10, large: 50 })) {
          const items = [cost, cost + 1].map((each) => ({ partition_key: key, cost: each }));
          t.same(await codes(items), ['', 'cost_exceeds_limit'], key);
        }
        t.same(await codes(['plain', 'form'].map((key) => ({ partition_key: key, body: [1] }))), ['', 'invalid']);
      },
    );
  }

  await t.test('a callback to an upstream that requires an account is refused with the batch', async (t) => {
    await intake.putUpstream('api', { accounts: 'required' });
    const body = { defaults, items: keyed([{ partition_key: 'plain' }]), callback: { upstream: 'api', path: '/done' } };
    t.match(
      (await acme.send('POST', '/v1/batches', { body })).body,
      strictly({
        status: 400,
        errors: [{ code: 'unknown_account' }],
      }),
    );
  });
});
