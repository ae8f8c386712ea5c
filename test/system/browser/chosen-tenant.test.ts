/** The dashboard stays in the tenant that its user has chosen, and names it wherever that matters, in Chromium. */
import t from 'tap';
import { eventually } from '../../support/eventually.ts';
import { useOperator } from './operator.ts';

const table = { name: 'staff.csv', mimeType: 'text/csv', buffer: Buffer.from('id,salary\n1,100\n2,200\n') };

t.test('an operator without batches runs a table in their own tenant, and finds the other', async (t) => {
  const { url, client, api, as, submit, page, button, field, sees, errors } = await useOperator(t);
  await client.putUpstream('crm', api.url, { tenants: ['*'] });
  await client.admin.apiKeys.create({ name: 'ads', tenant: 'ads', scopes: ['read'] });
  await submit('ads', 1, { partition_key: 'north' });
  const batchesOf = async (tenant: string) =>
    (await as(tenant).call<{ items: unknown[] }>('GET', '/v1/batches')).items.length;

  for (const list of ['', '#/batches', '#/jobs']) {
    await page.goto(`${url}/${list}`);
    await page.reload();
    await sees('Another tenant has some: ads.');
    t.equal(page.url(), `${url}/${list}`, 'the page names the tenant that has work, and stays');
  }
  await page.getByLabel('Find a name').pressSequentially('north\n');
  await page.getByRole('link', { name: 'north in the tenant ads' }).waitFor();
  t.equal(new URL(page.url()).search, '', 'the only match of a search does not open in another tenant');

  await page.goto(`${url}/#/run?upstream=crm`);
  await page.getByLabel(/Choose a file/).setInputFiles(table);
  await field('Path').fill('/staff');
  await button('Preview the calls').click();
  await field('id (unique in this file)').check();
  await button('Preview the calls').click();
  await button('Send 2 calls').waitFor();
  t.equal(await page.getByText(/^for the tenant/).count(), 0, 'the key’s own tenant needs no note');
  await button('Send 2 calls').click();
  await sees('Follow the batch');
  t.strictSame([await batchesOf('default'), await batchesOf('ads')], [1, 1]);
  t.same(errors, []);
});

t.test('each button that sends or changes the jobs of another tenant has its name beside it', async (t) => {
  const { url, client, api, as, submit, page, button, field, inspect, errors } = await useOperator(t);
  api.script({ path: '/ads', answer: { status: 422 } });
  await client.putUpstream('crm', api.url, { tenants: ['*'] });
  await client.putUpstream('mail', api.url, { tenants: ['*'], paused: true });
  const failed = await submit('ads', 2);
  const waiting = await as('ads').submitBatch({
    items: ['a', 'b'].map((idempotency_key) => ({ idempotency_key, upstream: 'mail', path: '/mail' })),
  });
  await eventually('the failures', async () => (await as('ads').getBatch(failed.batch_id)).jobs.failed === 2);
  const notesBeside = async (name: string) => {
    await button(name).first().waitFor();
    const notes = button(name)
      .first()
      .locator('..')
      .getByText(/^for the tenant/);
    return notes.filter({ visible: true }).allTextContents();
  };

  for (const [address, name] of [
    ['#/dead-letters', 'Dismiss…'],
    ['#/jobs', 'Retry all matching failed jobs…'],
    [`#/jobs/${failed.items[0]!.job_id}`, 'Dismiss'],
    [`#/batches/${waiting.batch_id}`, 'Cancel the batch…'],
    ['#/upstreams/crm?edit', 'Send the test call'],
  ] as const) {
    await page.goto(`${url}/?tenant=ads${address}`);
    t.strictSame(await notesBeside(name), ['for the tenant ads'], name);
  }
  await page.goto(`${url}/?tenant=ads#/upstreams/mail`);
  t.strictSame(await notesBeside('Resume'), [], 'a resume concerns all tenants');

  await page.goto(`${url}/?tenant=ads#/run?upstream=crm`);
  await page.getByLabel(/Choose a file/).setInputFiles(table);
  await field('Path').fill('/staff');
  await button('Preview the calls').click();
  await field('id (unique in this file)').check();
  await button('Preview the calls').click();
  t.strictSame(await notesBeside('Send 2 calls'), ['for the tenant ads']);
  await inspect(t, 'the last step for another tenant');

  await page.goto(`${url}/?tenant=hr`);
  t.strictSame(await notesBeside('Retry failed jobs…'), ['for the tenant ads'], 'a problem has its own tenant');
  await button('Retry failed jobs…').click();
  t.strictSame(await notesBeside('Retry failed jobs'), ['for the tenant ads'], 'so has its dialog');
  t.same(errors, []);
});

t.test('a link to the work of another tenant hints at it, and names it only to an operator', async (t) => {
  const { url, client, api, submit, page, button, field, sees, inspect } = await useOperator(t);
  await client.putUpstream('crm', api.url, { tenants: ['*'] });
  const { key } = await client.admin.apiKeys.create({ name: 'hr', tenant: 'hr', scopes: ['read'] });
  const { batch_id, items } = await submit('ads', 2);

  for (const address of [`#/batches/${batch_id}`, `#/jobs/${items[0]!.job_id}`]) {
    await page.goto(`${url}/${address}`);
    await sees(/The tenant default has no such (batch|job)/);
    await page.getByRole('link', { name: 'ads', exact: true }).click();
    await sees('key-0');
    t.equal(page.url(), `${url}/?tenant=ads${address}`);
  }

  await button('Use another API key').click();
  await field('Key').fill(key);
  await button('Continue').click();
  await page.locator('header').getByText('Tenant hr').waitFor();
  const textAt = async (id: string) => {
    await page.goto(`${url}/#/batches/${id}`);
    await page.reload();
    await sees('The tenant hr has no such batch');
    return page.locator('main').innerText();
  };
  const text = await textAt(batch_id);
  t.match(text, /may belong to another tenant/);
  await inspect(t, 'a missing batch');
  t.equal(text, await textAt('00000000-0000-7000-8000-000000000000'), 'the key does not learn that the batch exists');
});

t.test('a tenant finds a row by its key, and gets no link to a page that its key cannot open', async (t) => {
  const { url, client, api, as, page, sees } = await useOperator(t);
  await client.putUpstream('billing', api.url, { tenants: ['*'] });
  await client.putRateLimit('slow', { limit: 1, per: 3600, upstreams: ['billing'] });
  const { key } = await client.admin.apiKeys.create({ name: 'hr', tenant: 'hr', scopes: ['submit', 'read'] });
  const { batch_id } = await as('hr').submitBatch({
    defaults: { upstream: 'billing', path: '/invoices' },
    items: ['H-6', 'H-60', 'OH-6'].map((ref, n) => ({ idempotency_key: `row-${n}`, label: `row ${n + 2}: ${ref}` })),
  });
  await page.addInitScript(`sessionStorage['sluice-api-key'] = '${key}'`);
  const forOperators = page.locator('a[href^="#/upstreams"], a[href^="#/limits"]');

  await page.goto(`${url}/#/batches/${batch_id}`);
  await sees('limited by slow');
  t.same(await forOperators.allTextContents(), []);
  await page.getByRole('link', { name: 'row 2: H-6' }).click();
  await sees('Job id');
  t.same(await forOperators.allTextContents(), []);

  await page.getByLabel('Find a name').pressSequentially('H-6\n');
  await sees(/^Nothing|^API and account$/);
  t.same(await page.locator('td:first-child > a').allTextContents(), ['row 2: H-6']);
});
