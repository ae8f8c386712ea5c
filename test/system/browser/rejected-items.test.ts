/** The download and the search tell of items that have no job. */
import t from 'tap';
import { useOperator } from './operator.ts';

t.test('the download of answers says which items it lacks', async (t) => {
  const { url, client, api, page, button } = await useOperator(t);
  await client.putUpstream('crm', api.url);
  const items = Array.from({ length: 10 }, (_, n) => ({ idempotency_key: `k${n}`, ...(n < 3 && { run_at: 'soon' }) }));
  const { batch_id } = await client.submit('crm', items);
  await page.goto(`${url}/#/batches/${batch_id}`);
  await button('Download answers').click();
  t.match(await page.getByText(/^Saved the answers/).textContent(), /have no line: 3 rejected\.$/);
});

t.test('the search finds an edit that was not accepted, beside the old job', async (t) => {
  const { url, client, api, page, button, field, sees } = await useOperator(t);
  await client.putUpstream('crm', api.url);
  const search = async (text: string) => {
    await page.goto(`${url}/#/search/${text}`);
    await page.getByRole('heading', { name: `Search for “${text}”` }).waitFor();
    return page.getByRole('table', { name: 'Results' }).textContent();
  };
  const run = async (rows: string, send: RegExp) => {
    await page.goto(`${url}/#/run?upstream=crm`);
    const file = { name: 'people.csv', buffer: Buffer.from(`id,name\n${rows}`), mimeType: 'text/csv' };
    await page.getByLabel(/Choose (a|another) file/).setInputFiles(file);
    await field('Path').fill('/people');
    if (!(await page.getByText('Key columns').isVisible())) await page.getByText('More settings').click();
    await field('id').check();
    await button('Preview the calls').click();
    await page.getByRole('button', { name: send }).click();
    await page.getByRole('link', { name: 'Follow the batch' }).click();
    await sees(/100\s%/);
  };
  await run('p-1,Ada\np-2,Bob\n', /^Send 2 calls/);
  await run('p-1,Ada L.\np-2,Bob\np-3,Cy\n', /^Send 1 call/);
  t.match(await search('p-1'), /Rejected in the batch #\w{8}: .*the call before the edit has succeeded/);
  t.notMatch(await search('p-2'), 'Rejected');

  await client.submit('crm', [{ idempotency_key: 'order-1' }, { idempotency_key: 'order-2', run_at: 'soon' }]);
  await client.submit('crm', [{ idempotency_key: 'order-1', body: { edited: true } }, { idempotency_key: 'order-2' }]);
  t.match(await search('order-1'), /In conflict in the batch #\w{8}/);
  t.notMatch(await search('order-2'), 'Rejected', 'a later job has corrected the item');
});
