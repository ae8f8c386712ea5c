/** An operator finishes the incident in Chromium, with nothing but the dashboard and the API's records. */
import { readFile } from 'node:fs/promises';
import t from 'tap';
import { eventually } from '../../support/eventually.ts';
import { openBrowser } from './browser.ts';
import { adminKey, produceIncident } from './incident.ts';

t.test('each held create is decided, and the application gets the new ids', async (t) => {
  t.setTimeout(240_000);
  const { url, api, apps, batches } = await produceIncident(t);
  const { page, sees, inspect, errors } = await openBrowser(t, { width: 1280, height: 1000 });
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const group = (text: string) => page.locator('.problem', { hasText: text });
  const confirm = async (opener: ReturnType<typeof button>, promise: string, result: string) => {
    await opener.click();
    await page.getByRole('dialog').getByText(promise).waitFor();
    for (const box of await page.getByRole('dialog').getByRole('checkbox').all()) await box.check();
    await page.getByRole('dialog').locator('button.main').click();
    await page.getByRole('status').getByText(result).waitFor();
  };
  const retryRest = (jobs: number) =>
    confirm(
      button(`Retry ${jobs} calls without an answer…`),
      `${jobs} held jobs will run`,
      `Retried ${jobs} of ${jobs} jobs.`,
    );
  const decide = async (applied: number, lost: number) => {
    const record = button(`Record that ${applied} calls went through…`);
    await confirm(record, `${applied} jobs will end`, `Recorded ${applied} of ${applied} jobs.`);
    await retryRest(lost);
    await sees('No held call is left');
  };
  await page.addInitScript(`sessionStorage.setItem('sluice-api-key', '${adminKey}')`);

  // One tenant by an export of the API's records.
  await page.goto(`${url}/?tenant=shopsync#/dead-letters`);
  await group('120 jobs').waitFor();
  await group('120 jobs').getByRole('link', { name: 'Decide these calls' }).click();
  const paste = async (text: string) => {
    await page.getByLabel(/^Paste/).fill(text);
    await button('Fill in the answers').click();
  };
  await paste('id,2026\nord_1,5');
  await sees('Row 1 looks like data.');
  await sees('120 calls: 0 with an answer, 0 without, 120 undecided.');
  await page.getByLabel('Header row').fill('1');
  await button('Read again').click();
  await sees('Read 1 record.');
  await button('Start again').click();
  const western = { name: 'export.csv', mimeType: 'text/csv', buffer: Buffer.from('id,name\nx,Zoë\n', 'latin1') };
  await page.getByLabel('Or choose a file').setInputFiles(western);
  await sees('Line 2 is not UTF-8');
  await page.getByLabel('Encoding').selectOption('windows-1252');
  await button('Read again').click();
  await sees('Read 1 record.');
  await button('Start again').click();
  await paste((await (await fetch(`${api.url}/orders.csv`)).text()).replace('reference', 'number'));
  const matchBy = async (column: string) => {
    await page.getByLabel('Field of the calls').selectOption('metadata.reference, for POST /orders at shops');
    await page.getByLabel('Column of the file').selectOption(column);
  };
  await matchBy('number');
  await sees('80 of 120 calls match. The column has another name than the field.');
  await page.getByLabel(/^The export is complete/).check();
  await button('Start again').click();
  await paste(await (await fetch(`${api.url}/orders`)).text());
  await matchBy('reference');
  await sees('120 calls: 80 with an answer, 0 without, 40 undecided.');
  await page.getByLabel(/^The export is complete/).check();
  await sees('120 calls: 80 with an answer, 40 without.');
  await decide(80, 40);

  await page.getByRole('link', { name: 'Dead letters' }).click();
  const again = '35 jobs will run again';
  await confirm(group('35 jobs').getByRole('button', { name: 'Retry failed jobs…' }), again, again);
  t.same(await group('19 overtaken').locator('.buttons').first().getByRole('button').allTextContents(), ['Dismiss…']);
  const gone = '19 jobs will no longer';
  await confirm(group('19 overtaken').getByRole('button', { name: 'Dismiss…' }), gone, gone);
  await group('20 jobs').getByRole('link', { name: 'Decide these calls' }).click();
  await sees('the pack keeps that key');
  await retryRest(20);

  // The other by the downloaded list.
  await page.goto(`${url}/?tenant=outlet#/held`);
  const [download] = await Promise.all([page.waitForEvent('download'), button('Download the list').click()]);
  const [header, ...rows] = (await readFile(await download.path(), 'utf8')).trimEnd().split('\r\n');
  t.match(rows[0], /,shops,shop-25,order-R-1121,Order R-1121,POST \/orders,\d{4}-.*,R-1121,$/);
  const [time, key] = rows[0]!.split(',').slice(6);
  t.equal(await page.getByRole('row', { name: key }).locator('time').getAttribute('datetime'), time);
  const idOf = (row: string) => api.orders.find(({ reference }) => row.includes(`,${reference},`))?.id ?? '#N/A';
  const buffer = Buffer.from([header, ...rows.map((row) => row + idOf(row))].join('\r\n'));
  await page.getByLabel('Or choose a file').setInputFiles({ name: 'held.csv', mimeType: 'text/csv', buffer });
  await page.getByLabel(/^The list is complete/).check();
  await sees('30 calls: 20 with an answer, 10 without.');
  await page.setViewportSize({ width: 390, height: 1400 });
  await inspect(t, 'held calls');
  await decide(20, 10);

  const idsOfApplication: Record<string, unknown> = {};
  for (const [app, batch] of [
    [apps.shopsync, batches.orders],
    [apps.outlet, batches.outletOrders],
  ] as const) {
    await app.waitForBatch(batch);
    const answered = [];
    for await (const { body } of app.answers(batch)) answered.push((body as { id: string }).id);
    await eventually('the feed has each id', async () => {
      const { items } = await app.call<{ items: Result[] }>('GET', '/v1/results', { query: { limit: 1000 } });
      const creates = items.filter(({ state, metadata }) => state === 'succeeded' && metadata !== null);
      for (const { metadata, body } of creates) idsOfApplication[metadata!.reference] = body.id;
      return creates.length === answered.length;
    });
    t.same(
      answered.filter((id) => !api.orders.some((order) => order.id === id)),
      [],
    );
  }
  await apps.shopsync.waitForBatch(batches.pack);
  t.same([api.orders.length, api.events.length], [150, 20], 'nothing was applied twice');
  t.strictSame(idsOfApplication, Object.fromEntries(api.orders.map(({ reference, id }) => [reference, id])));
  await page.goto(`${url}/#/`);
  await sees('All is well');
  t.same(errors, []);
});

interface Result {
  readonly state: string;
  readonly metadata: { readonly reference: string } | null;
  readonly body: { readonly id: string };
}
