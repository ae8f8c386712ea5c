/** The page of a batch shows the problems of its poll as cards, in Chromium. */
import { readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

const refusal = (status: number, message: string) => ({ status, body: JSON.stringify({ message }) });
const hashOf = (row: number) => String(row).padStart(32, 'f');

async function setup(t: Test) {
  t.setTimeout(180_000);
  const api = await useUpstream(t, {
    rules: [
      { path: '/postcode', answer: refusal(422, 'The postcode is <b>unknown</b>') },
      { path: '/credit', answer: refusal(402, 'No credit left') },
      { path: '/boom', answer: refusal(500, 'boom') },
      { path: '/suspect', answer: { body: '{"ok":false}' } },
    ],
  });
  const { url, client } = await startService(t, { databaseUrl: (await createTestDatabase(t)).connectionString });
  const retry = { base_ms: 3_600_000, cap_ms: 3_600_000 };
  await client.putUpstream('shop', api.url, { idempotency_header: 'Idempotency-Key', retry, outage: null });
  await client.putUpstream('bank', api.url, { idempotency_header: null });
  let rows = 0;
  const items = (count: number, path: string, fields: object = {}) =>
    Array.from({ length: count }, () => ({ idempotency_key: hashOf(++rows), label: `row ${rows}`, path, ...fields }));
  return { url, client, items, ...(await openBrowser(t, { width: 1100, height: 900 })) };
}

t.test('each problem is a card with buttons, and without routes, hashes or JSON', async (t) => {
  const { url, client, items, page, sees, inspect, errors } = await setup(t);
  const { batch_id: id } = await client.submit('shop', [
    ...items(25, '/postcode'),
    ...items(8, '/good', { run_at: 'soon' }),
    ...items(3, '/suspect'),
    ...items(1, '/boom', { upstream: 'bank' }),
    ...items(1, '/boom'),
  ]);
  await eventually('all first calls', async () => {
    const { failed, held, scheduled, succeeded } = (await client.batch(id)).jobs;
    return failed === 25 && held === 1 && scheduled === 1 && succeeded === 3;
  });
  await page.goto(`${url}/#/batches/${id}`);
  await sees('25 jobs failed with 422: “The postcode is <b>unknown</b>”');
  await sees('1 job is failing with 500: “boom”');
  const cards = await page.locator('.problem').all();
  const buttons = await Promise.all(cards.map((card) => card.locator('button:visible, a.button').allTextContents()));
  t.strictSame(buttons, [
    ['Retry failed jobs…', 'Dismiss…', 'Show one job'],
    ['Show the items'],
    ['Add the rule…', 'It is harmless…', 'Show one job'],
    ['Decide these calls', 'Dismiss…', 'Show the job'],
    ['It went through…', 'Show the job'],
  ]);
  const text = await page.locator('.problems').innerText();
  t.notMatch(text, /\/v1\/|\/admin\/|PUT|[{}]|":|[\da-f]{8}/);
  t.match(text, /whether the call for .*row 37.*An absence proves nothing before/s);
  t.match(text, /such as 2026-12-01T09:00:00Z/, 'a quoted time is not converted');
  await inspect(t, 'the problems');
  await page.setViewportSize({ width: 360, height: 780 });
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, 'nothing sticks out on a phone');

  await page.getByRole('button', { name: 'Cancel the batch…' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel the batch' }).click();
  await sees('2 jobs were cancelled');
  const [file] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Download answers' }).click(),
  ]);
  t.match(readFileSync(await file.path(), 'utf8'), /the call may have taken effect; its last try got 500: boom/);
  t.same(errors, []);
});

t.test('a dialog stays open while the counts and the order of the cards change', async (t) => {
  const { url, client, items, page, sees } = await setup(t);
  const later = { upstream: 'bank' };
  await client.call('POST', '/admin/upstreams/bank/pause');
  const { batch_id: id } = await client.submit('shop', [...items(2, '/credit'), ...items(5, '/postcode', later)]);
  await page.goto(`${url}/#/batches/${id}`);
  await page.locator('.problem', { hasText: '2 jobs failed' }).getByRole('button', { name: 'Dismiss…' }).click();
  await page.getByRole('dialog').waitFor();
  await client.call('POST', '/admin/upstreams/bank/resume');
  await client.waitForBatch(id);
  await page.waitForResponse('**/failures');
  await page.waitForResponse('**/failures');
  await page.getByRole('dialog').getByRole('button', { name: 'Dismiss' }).click();
  await sees('2 jobs were dismissed');
  t.equal((await client.batch(id)).problems!.find(({ kind }) => kind === 'dismissed')!.jobs, 2);
  await sees('5 jobs failed with 422');
});

t.test('on the other pages, a growing card keeps its dialog and the focus', async (t) => {
  const { url, client, items, page, sees } = await setup(t);
  let failed = 0;
  const fail = async () => {
    await client.waitForBatch((await client.submit('shop', items(2, '/postcode'))).batch_id);
    failed += 2;
  };
  const retry = page.getByRole('button', { name: 'Retry failed jobs…' });
  await fail();
  for (const [address, polled] of [
    ['', '**/admin/overview'],
    ['dead-letters', '**/dead-letter/groups'],
  ] as const) {
    await page.goto(`${url}/#/${address}`);
    await page.locator('main:has(h1)').getByText(`${failed} jobs`).first().waitFor();
    await retry.click();
    await page.getByRole('dialog').waitFor();
    await fail();
    await page.waitForResponse(async (response) => new RegExp(`"jobs":${failed}\\b`).test(await response.text()));
    await page.waitForRequest(polled);
    t.equal(await page.locator('dialog:modal').count(), 1, `the dialog at #/${address}`);
    await page.keyboard.press('Escape');
    await sees(new RegExp(`^${failed} jobs(:| for)`));
    t.equal(await retry.and(page.locator(':focus')).count(), 1, `the focus at #/${address}`);
  }
});
