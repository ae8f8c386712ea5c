/** The counts above the list of jobs. */
import t from 'tap';
import { useOperator } from './operator.ts';

t.test('the jobs of one tenant do not stand below the counts of all tenants', async (t) => {
  const { url, client, api, submit, page, sees } = await useOperator(t);
  await client.putUpstream('crm', api.url, { tenants: ['*'], paused: true });
  await submit('default', 2);
  await page.goto(`${url}/#/jobs`);
  await page.locator('.figures').getByRole('link', { name: '2' }).waitFor();

  await client.admin.apiKeys.create({ name: 'acme', tenant: 'acme', scopes: ['submit'] });
  await submit('acme', 5);
  await page.goto(url);
  await page.getByRole('row', { name: 'acme 5 0' }).getByRole('link', { name: '5' }).click();
  await sees('POST /acme');
  // This sentence waits for the overview, as the counts would.
  await sees('Another tenant has some');
  t.strictSame(await page.locator('.figures dd').allTextContents(), []);
});
