/** A job whose account is gone never falls back on the address or the credentials of the upstream. */
import t, { type Test } from 'tap';
import { retentionRound } from '../../../../src/features/retention/retention.ts';
import { headerCredentials } from '../../../support/accounts.ts';
import { strictly } from '../../../support/patterns.ts';
import { recordingServer, useVault } from '../../../support/vault-api.ts';

const accountPath = '/admin/upstreams/api/accounts/shop';
const operator = { credentials: headerCredentials('Bearer operator') };

/** The account `shop` has one failed job. */
async function setup(t: Test, upstream: object = {}) {
  const own = await recordingServer(t);
  const shop = await recordingServer(t, () => ({ status: shop.calls.length === 1 ? 422 : 200 }));
  const api = await useVault(t, own.url);
  const account = { base_url: shop.url, credentials: headerCredentials('Bearer shop') };
  await api.putApi({ ...operator, ...upstream });
  await api.putAccount('shop', account);
  await api.work();
  const [id] = (await api.add(['shop'])) as [string];
  await api.reach('failed', [id]);
  const retry = () => api.send('POST', `/v1/jobs/${id}/retry`);
  return { api, own, shop, account, id, retry };
}

type Stage = Awaited<ReturnType<typeof setup>>;
const remove = ({ api }: Stage) => api.send('DELETE', accountPath);
const ways: Array<[string, (stage: Stage) => Promise<unknown>, object?]> = [
  ['is deleted', remove],
  [
    'is deleted after accounts have become optional',
    (stage) => stage.api.putApi({ accounts: 'optional' }).then(() => remove(stage)),
    { accounts: 'required' },
  ],
  [
    'goes to another tenant and is deleted',
    (stage) => stage.api.putAccount('shop', { tenant: 'other', credentials: null }).then(() => remove(stage)),
  ],
  [
    'goes with its upstream, which is created again',
    ({ api }) =>
      api.send('DELETE', '/admin/upstreams/api').then(() => api.putApi({ ...operator, accounts: 'optional' })),
  ],
];

for (const [what, leave, upstream] of ways) {
  t.test(`if an account ${what}, its retried job is held until the account is back`, async (t) => {
    const stage = await setup(t, upstream);
    const { api, own, shop, account, id, retry } = stage;
    await leave(stage);
    for (let round = 0; round < 2; round += 1) {
      await retry();
      await api.reach('held', [id]);
      t.match(await api.job(id), strictly({ reason: 'unknown_account' }));
    }
    await api.putAccount('shop', account);
    await retry();
    await api.reach('succeeded', [id]);
    t.same([own.calls, shop.calls.length], [[], 2]);
  });
}

t.test('a redrive holds the job too, and later items with its partition key use the upstream', async (t) => {
  const stage = await setup(t);
  const { api, own, id } = stage;
  await remove(stage);
  await api.send('POST', '/admin/dead-letter/redrive', { filter: { upstream: 'api' } });
  await api.reach('held', [id]);
  await api.reach('succeeded', await api.add(['shop']));
  t.match(own.calls, strictly({ length: 1, 0: { headers: { authorization: 'Bearer operator' } } }));
});

t.test('a job with an unknown outcome makes no lookup to the upstream', async (t) => {
  const own = await recordingServer(t);
  const shop = await recordingServer(t, ({ url }) => ({ status: url === '/shop' ? 500 : 503 }));
  const api = await useVault(t, own.url);
  await api.putApi({
    on_unknown: 'hold',
    lookups: [{ method: 'POST', path: '/shop', key: '/ref', get: '/{key}' }],
    retry: { base_ms: 1, cap_ms: 1, for_s: 0 },
    outage: null,
  });
  await api.putAccount('shop', { base_url: shop.url });
  await api.work();
  const [id] = (await api.add(['shop'], { body: { ref: 'a' } })) as [string];
  await api.reach('held', [id]);
  await api.send('POST', `/v1/jobs/${id}/cancel`);
  await api.send('DELETE', accountPath);
  await api.send('POST', `/v1/jobs/${id}/retry`);
  await api.reach('held', [id]);
  t.same([(await api.job(id)).reason, own.calls], ['unknown_account', []]);
});

t.test('retention forgets a deletion once no job is older', async (t) => {
  const stage = await setup(t);
  const { api } = stage;
  const keysAfterDeleting = async (key: string) => {
    await api.putAccount(key, {});
    await api.send('DELETE', `/admin/upstreams/api/accounts/${key}`);
    for await (const _ of retentionRound(api.database, { retentionDays: 30, keyRetentionDays: 7 }, 100));
    const rows = await api.database.query<{ key: string }>(
      'select partition_key as key from sluice.deleted_accounts order by 1',
    );
    return rows.map(({ key }) => key);
  };
  await remove(stage);
  await api.database.query(`update sluice.deleted_accounts set deleted_at = now() - interval '8 days'`);
  await api.database.query(`update sluice.jobs set created_at = now() - interval '9 days'`);
  t.same(await keysAfterDeleting('a'), ['a', 'shop']);
  await api.database.query(`update sluice.jobs set created_at = now() - interval '6 days'`);
  t.same(await keysAfterDeleting('b'), ['a', 'b']);
});
