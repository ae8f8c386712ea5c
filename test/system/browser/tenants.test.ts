/** An operator gives an application its key, and later handles that tenant's failures in Chromium and on the command line. */
import t from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

const adminKey = 'key-of-the-person-on-call';

t.test('an operator creates a key, retries the failures of its tenant, and revokes it', async (t) => {
  t.setTimeout(300_000);
  const { connectionString } = await createTestDatabase(t);
  const answer = { status: 422, body: '{"message":"Card declined"}' };
  const upstream = await useUpstream(t, { rules: [{ path: '/orders', answer }] });
  const { url, client } = await startService(t, {
    databaseUrl: connectionString,
    env: { SLUICE_ADMIN_KEY: adminKey },
  });
  await client.putUpstream('shop', upstream.url, { tenants: ['*'], gateway: true, rewrite_urls: false });
  const { page, sees, inspect, errors } = await openBrowser(t, { width: 390, height: 844 });
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const tenantSwitch = page.getByRole('combobox', { name: 'Tenant' });

  await page.goto(`${url}/#/keys`);
  await page.getByLabel('Key', { exact: true }).fill(adminKey);
  await button('Continue').click();
  await sees('No API key yet.');
  t.equal(await tenantSwitch.count(), 0, 'one tenant needs no switch');
  await page.getByLabel('Name', { exact: true }).fill('importer');
  await page.getByLabel('Tenant of the key').fill('acme');
  await button('Create the key').click();
  const acme = new SluiceClient({ baseUrl: url, apiKey: await page.getByLabel(/^Copy the key/).inputValue() });
  t.match(await acme.me(), strictly({ name: 'importer', tenant: 'acme', scopes: ['submit', 'read'] }));
  await tenantSwitch.waitFor();
  await button('Done').click();
  await inspect(t, 'API keys');

  const items = ['a', 'b'].map((idempotency_key) => ({
    idempotency_key,
    upstream: 'shop',
    path: '/orders',
    partition_key: 'north',
  }));
  const { batch_id, items: verdicts } = await acme.submitBatch({ items });
  const sluice = (...args: string[]) =>
    startProgram(t, [...args, '--url', url], { env: { SLUICE_API_KEY: adminKey } }).ended;
  const shortId = `#${batch_id.slice(-8)}`;
  t.equal((await sluice('failures', shortId)).code, 4, 'the default tenant has no such batch');
  const watched = await sluice('watch', shortId, '--tenant', 'acme');
  t.match(watched.stdout, new RegExp(`sluice retry ${batch_id} --like \\S+ --in-doubt false --tenant acme`));
  const counted = await sluice(
    'retry',
    shortId,
    '--tenant',
    'acme',
    '--like',
    verdicts[0]!.job_id!.slice(-8),
    '--dry-run',
  );
  t.equal(counted.stdout, '2 jobs to retry\n');

  await page.goto(`${url}/#/batches`);
  await sees('Another tenant has some: acme.');
  await page.getByRole('link', { name: 'Overview' }).click();
  await page
    .locator('.problem', { hasText: /2 jobs.*Card declined/ })
    .getByRole('link', { name: 'Details' })
    .click();
  await page.waitForURL(/\?tenant=acme#\/dead-letters/);
  await sees('2 jobs: Card declined');
  await tenantSwitch.selectOption('default');
  await sees('Another tenant has some: acme.');
  await page.getByRole('link', { name: 'acme', exact: true }).click();
  await sees('2 jobs: Card declined');
  await tenantSwitch.selectOption('default');
  await sees('Another tenant has some: acme.');
  await page.getByLabel('Find a name').pressSequentially('north\n');
  await page.getByRole('link', { name: 'north in the tenant acme' }).click();
  await page.waitForURL(`${url}/?tenant=acme#/jobs?partition_key=north`);
  await sees('POST /orders · b');
  await tenantSwitch.selectOption('default');
  await sees('Another tenant has some: acme.');
  await page.getByRole('link', { name: 'Overview' }).click();
  upstream.script({ path: '/orders', answer: {} });
  await button('Retry failed jobs…').click();
  await button('Retry failed jobs').click();
  await eventually('the retried jobs succeed', async () => (await acme.getBatch(batch_id)).jobs.succeeded === 2);

  const operator = (tenant: string) => new SluiceClient({ baseUrl: url, apiKey: adminKey, tenant });
  await client.call('PUT', '/admin/upstreams/shop/accounts/store', { body: { tenant: 'acme' } });
  const liveCall = (tenant: string) => operator(tenant).fetch('shop', { partitionKey: 'store' })('/orders');
  t.ok((await liveCall('acme')).ok, 'a live call uses the account of the named tenant');
  t.equal((await liveCall('default')).headers.get('sluice-error'), 'unknown_account');

  await page.getByRole('link', { name: 'API keys' }).click();
  await button('Revoke…').click();
  await button('Revoke').click();
  await sees('No API key yet.');
  await t.rejects(acme.me(), { name: 'SluiceError', status: 401 });
  t.same(errors, [], 'the console shows no error');
});
