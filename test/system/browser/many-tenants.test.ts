/** An operator of a shared service finds the tenant that floods it, and says which tenants may call an API, in Chromium. */
import t from 'tap';
import { eventually } from '../../support/eventually.ts';
import { useOperator } from './operator.ts';

t.test('among 100 tenants, each number of the overview leads to a list that names those with such jobs', async (t) => {
  const { url, client, api, as, submit, page, button, sees, inspect, errors } = await useOperator(t);
  await client.putUpstream('crm', api.url, { tenants: ['*'], paused: true });
  await client.putUpstream('mail', api.url);
  const table = page.getByRole('table', { name: 'Tenants with the most waiting jobs' });
  const figure = (name: string) => page.locator('.figures > div', { hasText: name }).getByRole('link');
  const open = async (hash = '') => {
    await page.goto(`${url}/?tenant=team-00${hash}`);
    await page.getByRole('combobox', { name: 'Tenant' }).waitFor();
  };
  await submit('default', 1);
  await page.goto(url);
  await figure('Waiting').getByText('1', { exact: true }).waitFor();
  t.equal(await table.count(), 0, 'the default tenant alone needs no list');

  for (let n = 0; n < 100; n += 1) {
    const tenant = `team-${String(n).padStart(2, '0')}`;
    await client.admin.apiKeys.create({ name: tenant, tenant, scopes: ['submit'] });
  }
  await submit('team-99', 30);
  await submit('team-98', 4, { run_at: new Date(Date.now() + 86_400_000).toISOString() });
  const { items } = await submit('team-97', 1);
  await as('team-97').call('POST', `/v1/jobs/${items[0]!.job_id}/cancel`);

  const choose = async (tenant: string, filter: string) => {
    await page.waitForURL(`${url}/?tenant=team-00#/jobs?${filter}`);
    await page.locator('strong').getByRole('link', { name: tenant }).click();
    await sees(`POST /${tenant}`);
    t.equal(page.url(), `${url}/?tenant=${tenant}#/jobs?${filter}`);
  };
  await open();
  await figure('Waiting').getByText('31').click();
  await choose('team-99', 'state=ready');
  await open();
  await page.getByRole('table', { name: 'APIs' }).getByRole('link', { name: '31' }).click();
  await choose('team-99', 'upstream=crm&state=ready');
  // The overview does not name this tenant.
  await open('#/jobs?state=cancelled');
  await button('Search them').click();
  await choose('team-97', 'state=cancelled');

  await open();
  await table.getByRole('row', { name: 'team-98 0 4' }).waitFor();
  t.strictSame(await table.getByRole('link').allTextContents(), ['team-99', '30', 'team-98', '4', 'default', '1']);
  await inspect(t, 'the list of tenants');
  await table.getByRole('link', { name: '4', exact: true }).click();
  await sees('POST /team-98');
  t.equal(page.url(), `${url}/?tenant=team-98#/jobs?state=scheduled`);

  await open('#/upstreams/mail');
  await button('Pause…').click();
  await sees('This pause concerns all tenants that use mail.');
  await button('Pause').click();
  await sees(/Paused mail. Warning: .*all tenants/);
  t.same(errors, []);
});

t.test('the form of an API shows its tenants, and admits all only on request', async (t) => {
  const { url, client, api, tenantsOf, page, button, field, sees, inspect } = await useOperator(t);
  await client.putUpstream('crm', api.url);
  const names = field('Allowed tenants');
  const save = async () => {
    for (const box of await page.getByLabel(/^Shut out/).all()) await box.check();
    await button('Save').click();
    await sees('Saved crm.');
    await page.reload();
    await names.waitFor();
  };
  /** New credentials make the form save with a PUT, and not with a PATCH. */
  const enterToken = async () => {
    await field('Credentials').selectOption('bearer');
    await field('Token').fill('a-token');
  };
  await page.goto(`${url}/#/upstreams/crm?edit`);
  t.equal(await names.inputValue(), 'default');
  await names.fill('');
  await save();
  t.strictSame(await tenantsOf('crm'), []);

  await page.getByText('More settings').click();
  await field('Other fields, as JSON').fill('{}');
  await enterToken();
  await save();
  t.strictSame(await tenantsOf('crm'), [], 'a PUT keeps an empty list');

  await names.fill('payroll, Human Resources');
  await button('Save').click();
  await sees('Entry 2: must have 1 to 63 lower case letters');
  await names.fill('payroll, hr hr');
  await save();
  t.strictSame(await tenantsOf('crm'), ['payroll', 'hr']);
  t.equal(await names.inputValue(), 'payroll hr');
  await button('Send the test call').click();
  await page
    .getByRole('alert')
    .getByText(/default.*crm|crm.*default/)
    .waitFor();
  await inspect(t, 'the form with tenants');

  await names.fill('*');
  await save();
  t.strictSame(await tenantsOf('crm'), ['*']);

  await field('Time limit of a call, in milliseconds').fill('9000');
  await client.call('PATCH', '/admin/upstreams/crm', { body: { tenants: ['hr'], credentials: null } });
  await save();
  t.strictSame(await tenantsOf('crm'), ['hr'], 'a list that another operator has set stays');
});

t.test('a correction in the first run keeps the tenants', async (t) => {
  const { url, client, api, tenantsOf, page, button, field } = await useOperator(t);
  await page.goto(`${url}/#/start`);
  await field('Address').fill(api.url);
  await field('Name').fill('crm');
  await field('Allow private addresses').check();
  await button('Continue').click();
  await button('Back').waitFor();
  await client.call('PATCH', '/admin/upstreams/crm', { body: { tenants: [] } });
  await button('Back').click();
  await button('Continue').click();
  await button('Back').waitFor();
  t.strictSame(await tenantsOf('crm'), []);
});

t.test('the held job of an excluded tenant says why, and continues once the tenant is allowed', async (t) => {
  const { url, client, api, as, submit, page, button, sees } = await useOperator(t);
  await client.putUpstream('crm', api.url, { tenants: ['*'], paused: true });
  const jobId = (await submit('ads', 1)).items[0]!.job_id!;
  const reaches = (state: string) => eventually(state, async () => (await as('ads').getJob(jobId)).state === state);
  await client.call('PATCH', '/admin/upstreams/crm', { body: { tenants: ['hr'], paused: false } });
  await reaches('held');
  await page.goto(`${url}/?tenant=ads#/dead-letters`);
  await sees('crm, tenant not allowed.');
  await page.goto(`${url}/?tenant=ads#/jobs/${jobId}`);
  await sees(': tenant not allowed');
  await button('Retry').waitFor();
  t.equal(await button('It went through…').count(), 0, 'no call has left');
  await client.call('PATCH', '/admin/upstreams/crm', { body: { tenants: ['ads'] } });
  await button('Retry').click();
  await reaches('succeeded');
});
