/** An operator, whose own tenant is empty, removes one customer of an application in Chromium. */
import t from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { adminKey, useComposedService } from '../../support/composed-service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

t.test('a tile leads to its jobs, and the list changes only the filtered ones', async (t) => {
  t.setTimeout(300_000);
  const { url, client } = await useComposedService(t);
  await client.putUpstream('shops', (await useUpstream(t)).url, { tenants: ['acme'], paused: true });
  const { key } = await client.admin.apiKeys.create({ name: 'app', tenant: 'acme', scopes: ['submit', 'read'] });
  const app = new SluiceClient({ baseUrl: url, apiKey: key });
  const { items } = await app.submitBatch({
    defaults: { upstream: 'shops', path: '/orders' },
    items: ['north', 'north', 'south'].map((partition_key, n) => ({ idempotency_key: `order-${n}`, partition_key })),
  });
  const { page, sees, inspect, errors } = await openBrowser(t, { width: 390, height: 844 });
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  await page.addInitScript(`sessionStorage.setItem('sluice-api-key', '${adminKey}')`);

  await page.goto(url);
  await sees('Latest batches of the tenant default');
  await page.locator('.figures').getByRole('link', { name: '3', exact: true }).click();
  await page.locator('main:focus').getByRole('link', { name: 'acme', exact: true }).click();
  await sees('POST /orders · order-2');
  t.equal(page.url(), `${url}/?tenant=acme#/jobs?state=ready`);

  await page.getByRole('link', { name: 'north' }).first().click();
  await button('Cancel all matching jobs…').click();
  await sees('2 ready jobs will be cancelled');
  await button('Cancel all matching jobs').click();
  await sees('Cancelled 2 of 2 jobs.');

  await page.getByRole('combobox', { name: 'State' }).selectOption('cancelled');
  await button('Retry all matching cancelled jobs…').click();
  await sees('will run again');
  await button('Retry all matching cancelled jobs').click();
  await sees('Retried 2 of 2 jobs.');
  await page.goBack();

  await button('Erase all matching jobs…').click();
  await sees('2 ready jobs will be erased');
  t.ok(await button('Erase all matching jobs').isDisabled());
  await page.getByLabel('I understand').check();
  await inspect(t, 'the question before an erasure');
  await button('Erase all matching jobs').click();
  await sees('Erased 2 of 2 jobs.');
  await page.getByRole('link', { name: 'POST (erased) · order-0' }).click();
  await sees('Its request and answers were removed');
  t.equal(await page.locator('.heading').getByRole('button').count(), 0);

  const { state, path } = await app.getJob(items[2]!.job_id!);
  t.strictSame([state, path], ['ready', '/orders'], 'the other customer keeps its job');
  t.same(errors, []);
});
