/** A page that has nothing to show, or only a part, says why, in Chromium. */
import t from 'tap';
import { adminKey } from '../../support/composed-service.ts';
import { eventually } from '../../support/eventually.ts';
import { useOperator } from './operator.ts';

t.test('the audit of a changed limit names the time since which it has counted', async (t) => {
  const { url, client, api, submit, page, button, sees } = await useOperator(t);
  await client.putUpstream('crm', api.url);
  const path = '/admin/rate-limits/quota';
  await client.call('PUT', path, { body: { upstreams: ['crm'], limit: 100, per: 3600 } });
  await client.waitForBatch((await submit('default', 5)).batch_id);
  const section = page.locator('section', { hasText: 'Audit' });
  await page.goto(`${url}/#/limits/quota`);
  await button('Check the send times').click();
  await sees(/at most 5 starts.*kept/i);

  const { updated_at } = await client.call<{ updated_at: string }>('PATCH', path, { body: { limit: 2 } });
  await page.reload();
  await button('Check the send times').click();
  await sees('The audit is complete.');
  t.notMatch(await section.innerText(), /kept|of the last hour/, 'it has counted no call');
  t.equal(await section.locator(`time[datetime="${updated_at}"]`).count(), 1);
});

t.test('a wrong key gets a message, and the right one then opens the page', async (t) => {
  const { url, page, button, field, sees, inspect } = await useOperator(t);
  await page.goto(url);
  await button('Use another API key').click();
  t.equal(await page.getByText('The key was refused').count(), 0);
  for (const wrong of ['a-wrong-key', 'a-wrong-key', '“a-wrong-key”']) {
    await field('Key').fill(wrong);
    await button('Continue').click();
    await page
      .getByRole('alert')
      .getByText(/the key is not known|no key has/)
      .waitFor();
  }
  await inspect(t, 'a refused key');
  await field('Key').fill(adminKey);
  await button('Continue').click();
  await sees('No API is set up yet');
});

t.test('jobs that an exclusion holds show that cause on the overview and among the held calls', async (t) => {
  const { url, client, api, as, submit, page, sees, inspect } = await useOperator(t);
  await client.putUpstream('crm', api.url, { tenants: ['*'], paused: true });
  const { batch_id } = await submit('ads', 2);
  await client.call('PATCH', '/admin/upstreams/crm', { body: { tenants: ['hr'], paused: false } });
  await eventually('the holds', async () => (await as('ads').getBatch(batch_id)).jobs.held === 2);

  await page.goto(`${url}/?tenant=ads`);
  await sees('2 jobs for crm need your decision. The cause: tenant not allowed.');
  await page.goto(`${url}/?tenant=ads#/jobs?state=held`);
  await page.getByRole('link', { name: 'Decide the held calls' }).click();
  await sees(/2 held jobs|No held call is left/);
  const text = await page.locator('main').innerText();
  t.match(text, /2 held jobs: crm does not allow this tenant/);
  t.notMatch(text, 'No held call is left');
  await inspect(t, 'the held jobs of an excluded tenant');
  await page.getByRole('link', { name: 'these jobs' }).click();
  await sees('POST /ads · key-1');
});
