/** The page of a batch shows the problems of its poll as cards, in Chromium. */
import { readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { loadFinish } from '../../support/advice-program.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { prolongFailures } from '../../support/long-failures.ts';
import { nonsense, nonsenseProxy } from '../../support/nonsense-proxy.ts';
import { containing } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

const refusal = (status: number, message: string) => ({ status, body: JSON.stringify({ message }) });
const long = 'The gateway has lost its way. '.repeat(6);
const hashOf = (row: number) => String(row).padStart(32, 'f');

expectError(t, /their lanes? stop/);

async function setup(t: Test) {
  t.setTimeout(180_000);
  const api = await useUpstream(t, {
    rules: [
      { path: '/postcode', answer: refusal(422, 'The postcode is <b>unknown</b>') },
      { path: '/credit', answer: refusal(402, 'No credit left') },
      { path: '/boom', answer: refusal(500, 'boom') },
      { path: '/north', answer: refusal(500, `${long}Ask in the north`) },
      { path: '/south', answer: refusal(500, `${long}Ask in the south`) },
      { path: '/denied', answer: refusal(401, 'Who are you') },
      { path: '/suspect', answer: { body: '{"ok":false}' } },
    ],
  });
  const { connectionString, database } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  const retry = { base_ms: 3_600_000, cap_ms: 3_600_000 };
  await client.putUpstream('shop', api.url, { idempotency_header: 'Idempotency-Key', retry, outage: null });
  await client.putUpstream('bank', api.url, { idempotency_header: null });
  let rows = 0;
  const items = (count: number, path: string, fields: object = {}) =>
    Array.from({ length: count }, () => ({ idempotency_key: hashOf(++rows), label: `row ${rows}`, path, ...fields }));
  return { url, client, api, database, items, ...(await openBrowser(t, { width: 1100, height: 900 })) };
}

t.test('each problem is a card with buttons, and without routes or JSON', async (t) => {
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
  await sees('25 jobs for shop failed with 422: "The postcode is <b>unknown</b>"');
  await sees('1 job is failing with 500: "boom"');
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
  t.notMatch(text, /\/v1\/|\/admin\/|PUT|[{}]|"replaces"|receipt/);
  t.strictSame(text.match(/[\da-f]{8,}/g), [hashOf(38)], 'only a key that the API got, for a search');
  t.match(text, /the call for “row 37”.*An absence proves nothing before/s);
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
  await page.locator('.problem', { hasText: 'No credit left' }).getByRole('button', { name: 'Dismiss…' }).click();
  await page.getByRole('dialog').waitFor();
  await client.call('POST', '/admin/upstreams/bank/resume');
  await client.waitForBatch(id);
  await page.waitForResponse('**/failures');
  await page.waitForResponse('**/failures');
  await page.getByRole('dialog').getByRole('button', { name: 'Dismiss' }).click();
  await sees('2 jobs were dismissed');
  t.equal((await client.batch(id)).problems!.find(({ kind }) => kind === 'dismissed')!.jobs, 2);
  await sees(/^5 jobs .*failed with 422/);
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

t.test('the lists of a card have only its own jobs and items, also if two titles have the same message', async (t) => {
  const { url, client, items, page, sees, errors } = await setup(t);
  const { batch_id: id } = await client.submit('bank', [
    ...items(4, '/north'),
    ...items(2, '/south'),
    ...items(3, '/good', { run_at: 'soon' }),
    ...items(5, '/good', { priority: 'high' }),
  ]);
  await eventually('the holds', async () => (await client.batch(id)).jobs.held === 6);
  const follow = async (card: string, name: string) => {
    await page.goto(`${url}/#/batches/${id}`);
    await page.locator('.problem', { hasText: card }).getByRole('link', { name }).click();
  };
  await follow('3 items', 'Show the items');
  await page.getByRole('heading', { name: /with the verdict/ }).waitFor();
  await page.getByRole('cell', { name: 'row 7' }).waitFor();
  t.strictSame(await page.locator('tbody td:first-child').allInnerTexts(), ['row 7', 'row 8', 'row 9']);

  await follow('4 jobs are held', 'Decide these calls');
  const calls = () => page.getByText(/^\d calls?: /).innerText();
  t.match(await calls(), /^4 calls/);
  for (const row of [1, 4]) await page.getByLabel(`Answer for row ${row}`).fill('{}');
  await page.getByRole('button', { name: 'Record that 2 calls went through…' }).click();
  await page.getByRole('dialog').locator('button.main').click();
  await sees('2 calls: 0 with an answer');
  const { items: left } = await client.call<{ items: Array<{ job_id: string }> }>('GET', '/v1/jobs?label=row 2');
  await page.waitForURL(new RegExp(left[0]!.job_id));
  await page.reload();
  t.match(await calls(), /^2 calls/, 'the example is decided, and a reload still shows the rest of its group');
  t.same(errors, []);
});

t.test(
  'when only failing jobs are left, the page says so, and one card counts them and names real buttons',
  async (t) => {
    const { url, client, database, items, page, sees } = await setup(t);
    const { batch_id: id } = await client.submit('shop', [...items(2, '/boom'), ...items(28, '/good')]);
    await eventually('all first calls', async () => {
      const { scheduled, succeeded } = (await client.batch(id)).jobs;
      return scheduled === 2 && succeeded === 28;
    });
    await database.query(`update sluice.done_jobs set ended_at = ended_at - interval '1 hour'`);
    await prolongFailures(database);
    await eventually('only failing jobs', async () => (await client.batch(id)).only_failing);
    await page.goto(`${url}/#/batches/${id}`);
    await page.locator('.problem').first().waitFor();
    t.match(await page.locator('.lead').innerText(), /^Each remaining job keeps failing/);
    t.equal(await page.locator('.problem').count(), 1);
    t.match(await page.locator('.problem > div > h2').innerText(), /\b2 jobs\b.*500/);
    t.notMatch(await page.locator('.problem').innerText(), /receipt|"replaces"/);

    await page.getByRole('link', { name: 'Show one job' }).click();
    await page.getByRole('button', { name: 'Replace…' }).click();
    const draft = page.getByLabel('The corrected item');
    await draft.fill((await draft.inputValue()).replace('/boom', '/good'));
    await page.getByRole('dialog').getByRole('button', { name: 'Replace' }).click();
    await sees('Replaced the job.');
  },
);

t.test('with nonsense for each title and advice, the buttons, the exit codes and finish.mjs still work', async (t) => {
  const { url, client, api, items, page, sees, errors } = await setup(t);
  const garbled = await nonsenseProxy(t, url);
  await client.putUpstream('desk', api.url, { rules: [{ status: 401, then: 'stop' }] });
  const [earlier] = items(1, '/good');
  await client.waitForBatch((await client.submit('shop', [earlier!])).batch_id);
  const { batch_id: id } = await client.submit('shop', [
    ...items(7, '/postcode'),
    ...items(6, '/north', { upstream: 'bank' }),
    ...items(5, '/south', { upstream: 'bank' }),
    ...items(4, '/good', { run_at: 'soon' }),
    ...items(3, '/suspect'),
    ...items(2, '/denied', { upstream: 'desk' }),
    { ...earlier!, path: '/other' },
  ]);
  await eventually('all causes', async () => {
    const { jobs, waits_for_person } = await client.batch(id);
    return waits_for_person && jobs.failed === 7 && jobs.held === 11 && jobs.succeeded === 3;
  });
  const readControls = async (origin: string) => {
    await page.goto(`${origin}/#/batches/${id}`);
    await page.getByRole('button', { name: 'Resume' }).waitFor();
    const controls = await page.locator('.problem .buttons > :is(a, button)').all();
    return Promise.all(controls.map(async (each) => [await each.textContent(), await each.getAttribute('href')]));
  };
  const usual = await readControls(url);
  t.strictSame(await readControls(garbled), usual);
  t.strictSame(new Set(await page.locator('.problem > div > h2').allInnerTexts()), new Set([nonsense]));

  for (const args of [
    ['watch', id],
    ['failures', id],
    ['explain', hashOf(9)],
  ]) {
    const run = (origin: string) => startProgram(t, args, { env: { SLUICE_URL: origin } }).ended;
    const [plain, other] = [await run(url), await run(garbled)];
    const commands = ({ stdout, stderr }: typeof plain) => (stdout + stderr).match(/: sluice .*/g);
    t.match(other.stdout + other.stderr, containing(nonsense));
    t.strictSame([other.code, commands(other)], [plain.code, commands(plain)], args[0]!);
  }

  const confirm = async (name: string, result: string) => {
    await page
      .getByRole('button', { name: `${name}…` })
      .first()
      .click();
    await page.getByRole('dialog').getByRole('button', { name }).click();
    await page.getByRole('status').getByText(result).waitFor();
  };
  await confirm('Retry failed jobs', '7 jobs will run again.');
  await confirm('It is harmless', 'Added the rule to shop.');
  await confirm('Judge the answers again', 'Judged the answers again.');
  await page.getByRole('link', { name: 'Decide these calls' }).first().click();
  await sees('6 calls: 0 with an answer');
  t.same(errors, []);

  await eventually('the retries', async () => (await client.batch(id)).jobs.failed === 7);
  api.unscript();
  const finish = loadFinish({
    fetch: (address, options) => fetch(address.replace('http://127.0.0.1:3000', garbled), options),
    pause: async () => void (await client.getBatch(id, { wait: 1 })),
    nowMs: () => Date.now(),
  });
  await finish(id, { tookEffect: () => true, replacedKey: () => undefined, isFixed: () => true, isWanted: () => true });
  t.equal((await client.batch(id)).jobs.succeeded, 23);
});
