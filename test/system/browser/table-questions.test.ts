/** The page that runs a table asks what only its user knows: the id of a row, and whether to give up an earlier call. */
import t, { type Test } from 'tap';
import { eventually } from '../../support/eventually.ts';
import { useOperator } from './operator.ts';

async function useRunPage(t: Test) {
  const operator = await useOperator(t);
  const { url, client, api, page, button, field } = operator;
  await client.putUpstream('crm', api.url);
  await page.goto(`${url}/#/run`);
  return {
    ...operator,
    preview: () => button('Preview the calls').click(),
    async upload(name: string, text: string) {
      await page.locator('input[type=file]').setInputFiles({ name, mimeType: 'text/csv', buffer: Buffer.from(text) });
      await field('The first rows').waitFor();
    },
    /** Returns the id of the batch. */
    async send(name: string) {
      await button(name).click();
      return (await page.getByText('Follow the batch').getAttribute('href'))!.split('/').at(-1)!;
    },
    arrived: () => api.log.requests.map(({ path, body }) => `${path} ${body}`).sort(),
  };
}

t.test('two months of equal rents get ids, and each is paid once', async (t) => {
  const { client, page, button, field, sees, inspect, errors, preview, upload, send, arrived } = await useRunPage(t);
  const question = page.getByRole('group', { name: 'Key columns' });
  const rentsOf = (month: string) => `month,payee,amount\n${month},Ada,400\n${month},Bob,400\n`;
  const answer = async (month: string) => {
    await upload(`${month}.csv`, rentsOf(month));
    await preview();
    await sees('Each POST needs an id');
    t.equal(await page.locator('.run :checked:not(option)').count(), 0, 'nothing is preselected');
    t.equal(await page.getByText('3. Check and send').count(), 0);
    await question.getByLabel('month', { exact: true }).check();
    await question.getByLabel('payee (unique in this file)').check();
    await preview();
  };

  await upload('2027-01.csv', rentsOf('2027-01'));
  await field('Path').fill('/payments');
  await field('Body').fill('{"to": "{payee}", "amount": "{amount:number}"}');
  await answer('2027-01');
  await sees('For monthly rents, "payee" is no id');
  await sees('It skips a new payment that equals an earlier one');
  await inspect(t, 'the question for the id');
  await client.waitForEnd(await send('Send 2 calls'));

  await answer('2027-02');
  await sees('Rows 2, 3: the same POST was sent under another id');
  t.ok(await button('Continue without a call').isDisabled(), 'the question needs an answer');
  await button('They are new rows').click();
  await client.waitForEnd(await send('Send 2 calls'));

  await upload('2027-02.csv', rentsOf('2027-02'));
  t.ok(await question.getByLabel('month').isVisible(), 'a new version of the file shows the id that it keeps');
  await preview();
  await sees('2 rows: 2 unchanged, 0 changed, 0 new; 0 calls');
  t.strictSame(
    arrived(),
    ['Ada', 'Ada', 'Bob', 'Bob'].map((to) => `/payments {"to":"${to}","amount":400}`),
  );
  t.same(errors, []);
});

t.test('wrong prices that wait or have failed are replaced only on request', async (t) => {
  const { client, api, page, field, sees, inspect, errors, preview, upload, send, arrived } = await useRunPage(t);
  const replace = page.getByLabel('Replace earlier calls');
  api.script({ path: '/products/1', answer: { status: 422 } });
  await upload('prices.csv', 'id,price\n1,1000\n');
  await field('Method').selectOption('PATCH');
  await field('Path').fill('/products/{id}');
  await preview();
  await client.waitForEnd(await send('Send 1 call'));
  api.script({ path: '/products/1', answer: { body: '{}' } });

  await client.call('PUT', '/admin/rate-limits/crm', { body: { upstreams: ['crm'], limit: 1, per: 3600 } });
  const usesQuota = await client.submit('crm', [{ idempotency_key: 'first', method: 'GET', path: '/quota' }]);
  await client.waitForEnd(usesQuota.batch_id);
  await upload('prices.csv', 'id,price\n2,2000\n3,30\n');
  await preview();
  await sees('3. Check and send');
  t.equal(await replace.count(), 0, 'new rows have nothing to replace');
  const wrong = await send('Send 2 calls');

  const corrected = 'id,price\n1,10\n2,20\n3,30\n';
  const previewAndReplace = async () => {
    await upload('prices.csv', corrected);
    await preview();
    await sees('Rows 2, 3: changed, and the earlier call still waits or has failed');
    t.notOk(await replace.isChecked(), 'only the user ticks it, and for one file');
    await replace.click();
    await page.getByRole('checkbox', { name: 'Replace earlier calls', checked: true }).waitFor();
    t.equal((await client.getBatch(wrong)).jobs.cancelled, 0, 'a preview cancels nothing');
  };
  await previewAndReplace();
  await previewAndReplace();
  await inspect(t, 'the offer to replace');
  const right = await send('Send 3 calls');
  await client.call('DELETE', '/admin/rate-limits/crm');
  await eventually('the right prices', async () => (await client.getBatch(right)).jobs.succeeded === 3);
  t.strictSame(
    arrived().filter((call) => call.startsWith('/products')),
    ['1 {"price":"10"}', '1 {"price":"1000"}', '2 {"price":"20"}', '3 {"price":"30"}'].map((end) => `/products/${end}`),
  );

  await upload('stores.csv', 'store,id,price\nnorth,4,1\nsouth,4,2\n');
  await page.getByText('More settings').click();
  await field('Headers').fill('X-Store: {store}');
  await preview();
  await page.getByRole('button', { name: 'Go to Ordering key' }).click();
  await page.keyboard.type('{store}/products/{id}');
  await preview();
  await client.waitForEnd(await send('Send 2 calls'));
  t.same(errors, []);
});
