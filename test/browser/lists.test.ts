/** Filters, the search and the chart of a limit in Chromium, at 360 px. `SCREENSHOTS=folder` keeps pictures of the pages. */
import { join } from 'node:path';
import t from 'tap';
import { createTestDatabase } from '../support/database.ts';
import { startService } from '../support/service.ts';
import { useUpstream } from '../support/upstream.ts';
import { openBrowser } from './browser.ts';

// In CI, other tests use the processors too.
t.setTimeout(300_000);

const hostile = '<img src=x onerror=alert(1)>.csv';

t.test('a person filters lists, finds names and sees that a quota was kept', async (t) => {
  t.setTimeout(300_000);
  const { connectionString } = await createTestDatabase(t);
  const upstream = await useUpstream(t, {
    rules: [
      { path: '/declined', answer: { status: 422, body: '{"message":"Card declined"}' } },
      { path: '/unknown', answer: { status: 404, body: '{"message":"No such article"}' } },
      { path: '/mails', skip: 50, answer: { status: 429, headers: [['Retry-After', '1800']] } },
    ],
  });
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  for (const name of ['shop', 'stock', 'mail']) await client.putUpstream(name, upstream.url);
  await client.putRateLimit('mail-quota', { limit: 10, per: 1, upstreams: ['mail'] });
  const submit = (name: string, to: string, path: string, count: number) => {
    const items = Array.from({ length: count }, (_, nth) => ({ idempotency_key: `${path.slice(1)}-${nth}`, path }));
    return client.submit(to, items, { name });
  };
  await submit('newsletter.xlsx', 'mail', '/mails', 200);
  const orders = await submit('orders-may.csv', 'shop', '/orders', 5);
  await submit('orders-june.csv', 'shop', '/declined', 3);
  await submit(hostile, 'stock', '/unknown', 2);

  const { page, errors, press, sees, inspect } = await openBrowser(t, { width: 360, height: 780 });
  const check = async (name: string) => {
    await inspect(t, name);
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, `${name} fits`);
    const folder = process.env.SCREENSHOTS;
    for (const width of folder === undefined ? [] : [1280, 360]) {
      await page.setViewportSize({ width, height: 780 });
      await page.screenshot({ path: join(folder!, `${name}-${width}.png`), fullPage: true });
    }
  };
  const lists = async (...names: string[]) => {
    const shown = `[...document.querySelectorAll('td:first-child > a')].map((a) => a.textContent).sort().join()`;
    const expected = JSON.stringify(names.sort().join());
    const fits = () => page.evaluate<boolean>(`${shown} === ${expected}`);
    for (let tries = 0; tries < 300 && !(await fits()); tries += 1) await page.waitForTimeout(50);
    t.equal(JSON.stringify(await page.evaluate(shown)), expected);
  };
  const search = async (text: string) => {
    await page.locator('main').focus();
    await page.keyboard.press('/');
    await page.keyboard.type(text);
    await page.keyboard.press('Enter');
  };

  await page.goto(`${url}/#/batches`);
  await lists('newsletter.xlsx', 'orders-may.csv', 'orders-june.csv', hostile);
  await check('batches');
  await page.getByLabel('State').press('w');
  await lists('orders-june.csv', hostile);
  await page.getByLabel('Name or id', { exact: true }).pressSequentially('ORDERS\n');
  await lists('orders-june.csv');
  await page.reload();
  await lists('orders-june.csv');
  t.equal(await page.getByLabel('State').inputValue(), 'with_failures', 'the filters are in the address');

  await page.goto(`${url}/#/jobs?state=failed&upstream=stock`);
  await lists('unknown-0', 'unknown-1');
  await check('jobs');
  await page.goto(`${url}/#/dead-letters?status=422`);
  await lists('declined-0', 'declined-1', 'declined-2');
  await sees('Card declined');
  t.equal(await page.getByText('No such article').count(), 0, 'the groups follow the filter');
  await check('dead-letters');

  const jobId = orders.items[0]!.job_id!;
  const single = [
    [`#${orders.batch_id.slice(-8)}`, `batches/${orders.batch_id}`],
    [jobId.slice(-8), `jobs/${jobId}`],
    ['-MAY', `batches/${orders.batch_id}`],
    ['orders-0', `jobs/${jobId}`],
    ['quota', 'limits/mail-quota'],
    [jobId, `jobs/${jobId}`],
  ] as const;
  for (const [text, address] of single) {
    await search(text);
    await page.waitForURL(`${url}/#/${address}`);
  }
  await search('nobody');
  await sees('Nothing has the name, id or key “nobody”.');
  await search('mail');
  await lists('mail', 'mail-quota');
  await check('search');

  await press('mail-quota');
  await sees(/The limit was kept\. The fullest period had \d+ starts, of 10 allowed\. The upstream throttled/);
  await page.locator('.plot .throttle').first().waitFor();
  const above = await page.evaluate(`[...document.querySelectorAll('.plot .starts')].filter(
    (bar) => bar.y.baseVal.value < document.querySelector('.plot .limit').y1.baseVal.value).length`);
  t.equal(above, 0, 'no bar rises above the line');
  await check('limit');
  await press('Show as a table');
  await page
    .getByRole('cell', { name: /throttles?, cooldown/ })
    .first()
    .waitFor();
  t.same(errors, []);
});
