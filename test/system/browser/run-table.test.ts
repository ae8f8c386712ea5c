/**
 * From an empty service to a downloaded table with answers, in Chromium, at a width of 360 px and by keyboard alone. Then a
 * tenant runs a table several times.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import type { Page } from '../../../tools/exports/playwright.ts';
import { createTestDatabase } from '../../support/database.ts';
import { droppingProxy } from '../../support/dropping-proxy.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { containing } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { startService } from '../../support/service.ts';
import { all, read, textRow, workbook } from '../../support/table-samples.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

const adminKey = 'key-of-the-person-with-a-table';
const hostile = '<img src=x onerror=alert(1)>';
const rows = ['Customers of December', '', 'id;name;credit', '007;Müller;1,234', `8;${hostile};2,500`, '9;=1+1;3,000'];
const csv = { name: `${hostile}.csv`, buffer: Buffer.from(`${rows.join('\r\n')}\r\n`, 'latin1') };
const [path, body] = ['/customers/{id}', '{"name": "{name}", "credit": "{credit:number}"}'];

// In CI, other tests use the processors too.

t.test('a person without a terminal runs a table', async (t) => {
  t.setTimeout(300_000);
  const { connectionString } = await createTestDatabase(t);
  const upstream = await useUpstream(t, {
    rules: [
      { path: '/customers/9', answer: { status: 422, body: JSON.stringify({ message: `No ${hostile}` }) } },
      { path: '/customers/*', answer: { body: '{"id":12345678901234567890,"note":"=<b>"}' } },
    ],
  });
  const { url, client } = await startService(t, {
    databaseUrl: connectionString,
    env: { SLUICE_ADMIN_KEY: adminKey },
  });
  const { page, press, sees, inspect, errors } = await openBrowser(t, { width: 360, height: 780 });
  const calls = () => upstream.log.requests.filter((request) => request.path.startsWith('/customers'));
  const scripts: string[] = [];
  page.context().on('request', (request) => scripts.push(request.url()));

  // With a lasting listener, Chromium intercepts the dialog before any key is pressed.
  page.on('filechooser', () => undefined);

  const tabTo = async (label: string | RegExp) => {
    const control = page.getByLabel(label, { exact: true });
    await control.waitFor({ state: 'attached' });
    for (let tabs = 0; !(await control.evaluate((each) => each.matches(':focus'))); tabs += 1) {
      if (tabs === 100) throw new Error(`Tab does not lead to ${label}`);
      await page.keyboard.press('Tab');
    }
  };
  const type = async (label: string, text: string) => {
    await tabTo(label);
    await page.keyboard.press('ControlOrMeta+A');
    await page.keyboard.type(text);
  };
  const choose = async (file: { name: string; buffer: Buffer }) => {
    await tabTo(/Choose (a|another) file/);
    const [chooser] = await Promise.all([page.waitForEvent('filechooser'), page.keyboard.press('Enter')]);
    await chooser.setFiles({ ...file, mimeType: 'application/octet-stream' });
  };
  const send = async (button: string) => {
    await press('Preview the calls');
    await sees('3. Check and send');
    await press(button);
  };
  const nameId = async () => {
    await press('Preview the calls');
    await tabTo('id (unique in this file)');
    await page.keyboard.press('Space');
  };
  const download = async (from: Page) => {
    const button = from.getByRole('button', { name: 'Download the table' });
    const [file] = await Promise.all([from.waitForEvent('download'), button.press('Enter')]);
    return { name: file.suggestedFilename(), bytes: readFileSync(await file.path()) };
  };
  const look = async (place: string) => {
    await inspect(t, place);
    t.equal(await page.locator('main img').count(), 0, 'markup is text');
    t.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), 'nothing sticks out');
  };

  await page.goto(url);
  await type('Key', `${adminKey}\n`);
  await sees('Set up an API');
  await press('Set up an API');
  await type('Address', upstream.url);
  await tabTo('Allow private addresses');
  await page.keyboard.press('Space');
  await press('Continue');
  await type('Calls', '600\n');
  await sees('Choose a call that changes nothing');
  await press('Send the test call');
  await sees('The API answered 200');
  await press('Run a table', 'The API answered');
  await sees('Drop a CSV or xlsx file here');
  t.notMatch(scripts.join(), 'table-worker', 'the reader has not been loaded yet');

  await choose(csv);
  await sees(/^Line 4 is not UTF-8.*name its “Encoding”\.$/);
  await press('Go to Encoding');
  await page.keyboard.type('Western');
  await sees('CSV, separated by semicolon, with 3 columns in row 3.');
  await sees('Müller');
  await type('Path', path);
  await type('Body', body);
  await type('Columns from the answer', 'new_id=/id\nnote=/note');
  await press('Preview the calls');
  await sees(/row 4.*credit.*“Decimal mark”|credit.*row 4.*“Decimal mark”/i);
  await look('an ambiguous number');
  await press('Go to Decimal mark');
  await page.keyboard.type('comma');
  await nameId();
  await press('Preview the calls');
  await sees('3 rows: 0 unchanged, 0 changed, 3 new; 3 calls');
  await sees(/^Expected time: .*This preview has sent nothing/);
  await sees('{"name":"Müller","credit":1.234}');
  await look('the preview');
  t.same(calls(), []);

  await press('Send 3 calls');
  await sees('Sluice is making 3 calls');
  await press('Follow the batch');
  await sees('3 of 3 jobs');
  await sees(`No ${hostile}`);
  t.equal(await page.locator('h1').textContent(), csv.name);
  await look('the batch');
  const batchAddress = page.url();

  const expected = [
    `\ufeff${rows[0]}`,
    rows[1],
    `${rows[2]};state;status;message;new_id;note`,
    `${rows[3]};succeeded;200;;12345678901234567890;'=<b>`,
    `${rows[4]};succeeded;200;;12345678901234567890;'=<b>`,
    `${rows[5]};failed;422;No ${hostile};;`,
    '',
  ].join('\r\n');

  await t.test('another browser downloads the table in its own dialect', async (t) => {
    const other = await page.context().browser()!.newPage();
    await other.goto(batchAddress);
    await other.getByLabel('Key', { exact: true }).pressSequentially(`${adminKey}\n`);
    const { name, bytes } = await download(other);
    t.match(name, /-answers\.csv$/);
    t.equal(bytes.toString(), expected);
    await other.close();
  });

  await t.test('a second upload sends nothing, says so, and leads to the same batch', async (t) => {
    await press('Run a table');
    await choose(csv);
    await sees('Müller');
    await send('Continue without a call');
    await sees('Nothing new was sent');
    await sees('3 rows had a call already');
    await sees(`1 job failed with 422: "No ${hostile}"`);
    await look('a second upload');
    await press('Follow the batch');
    t.equal(page.url(), batchAddress);
    t.equal(calls().length, 3);
  });

  await t.test('the command line gives the rows the same keys, and writes the same table', async (t) => {
    const folder = t.testdir();
    writeFileSync(join(folder, 'in.csv'), csv.buffer);
    const options = ['--upstream', 'api', '--path', path, '--body', body, '--decimal', 'comma', '--out', 'out.csv'];
    const args = [
      'run',
      'in.csv',
      '--encoding',
      'windows-1252',
      '--url',
      url,
      ...options,
      '--key-column',
      'id',
      '--add',
      'new_id=/id',
      '--add',
      'note=/note',
    ];
    await startProgram(t, args, { cwd: folder, env: { SLUICE_API_KEY: adminKey } }).ended;
    t.equal(readFileSync(join(folder, 'out.csv'), 'utf8'), expected);
    t.equal(calls().length, 3);
  });

  await t.test('a dropped workbook comes back as a workbook, and only its new row is sent', async (t) => {
    const sheet = textRow('id', 'name', 'credit') + textRow('007', 'Müller', '1,234') + textRow('10', 'New', '5');
    const bytes = [...(await workbook({ Customers: sheet }))];
    await press('Run a table');
    await sees('1. The table');
    await page.evaluate(`{
      const dataTransfer = new DataTransfer();
      dataTransfer.items.add(new File([new Uint8Array([${bytes}])], 'book.xlsx'));
      document.querySelector('.drop').dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true }));
    }`);
    await sees('Sheet “Customers”, with 3 columns in row 1.');
    await nameId();
    await send('Send 1 call');
    await sees('Sluice is making 1 call');
    await press('Follow the batch');
    await sees('2 of 2 jobs');
    const saved = await download(page);
    t.equal(saved.name, 'book-answers.xlsx');
    t.match(
      JSON.stringify(await read(saved.bytes)),
      containing('"10","New","5","succeeded","200","","12345678901234567890"'),
    );
    t.equal(calls().length, 4);
  });

  await t.test('a tenant corrects a table and its result, and the API gets the calls of each plan', async (t) => {
    t.setTimeout(200_000);
    const { key } = await client.call<{ key: string }>('POST', '/admin/api-keys', {
      body: { name: 'acme', tenant: 'acme', scopes: ['submit', 'read'] },
    });
    await client.call('PATCH', '/admin/upstreams/api', { body: { tenants: ['default', 'acme'] } });
    const field = (label: string) => page.getByLabel(label, { exact: true });
    const click = (name: string) => page.locator('a, button').getByText(name, { exact: true }).click();
    const upload = async (content: string | Buffer) => {
      const file = { name: 'tiers', mimeType: 'application/octet-stream', buffer: Buffer.from(content) };
      await page.locator('input[type=file]').setInputFiles(file);
      // These rows push the form down, and a click at that moment would miss its button.
      await field('The first rows').waitFor();
    };
    const arrived = () => upstream.log.requests.filter((request) => request.path.startsWith('/tiers/'));
    const ended = async () => {
      const batchId = (await page.getByText('Follow the batch').getAttribute('href'))!.split('/').at(-1)!;
      await eventually('the end of the batch', async () => (await tenant.getBatch(batchId)).status === 'completed');
    };
    /** @param ids the rows that the plan is expected to send */
    const run = async (table: string, plan: string, ids: readonly string[], before?: () => Promise<void>) => {
      const [earlier, paths] = [arrived().length, ids.map((id) => `/tiers/${id}`)];
      await click('Run a table');
      await upload(table);
      await click('Preview the calls');
      await sees('3. Check and send');
      await before?.();
      t.equal(await page.locator('.run .plan').textContent(), plan);
      t.same((await page.locator('.run pre').textContent())!.match(/\/tiers\/\S+/g), paths, 'the examples');
      await click(`Send ${ids.length} ${ids.length === 1 ? 'call' : 'calls'}`);
      await sees(`Sluice is making ${ids.length} call`);
      await ended();
      const sent = arrived().slice(earlier);
      t.same(sent.map((request) => request.path).sort(), paths, 'the calls');
      const model = new Map<string, object>();
      for (const { path, body } of arrived()) model.set(path, { ...model.get(path), ...JSON.parse(body) });
      const [, ...cells] = await read(table);
      t.strictSame(model, new Map(cells.map(([id, tier]) => [`/tiers/${id}`, { tier }])), 'the API has every cell');
    };
    const result = async () => {
      await click('Follow the batch');
      return (await download(page)).bytes.toString();
    };
    const tenant = new SluiceClient({ baseUrl: url, apiKey: key });

    await click('Run a table');
    await sees('book.xlsx');
    await click('Use another API key');
    await field('Key').pressSequentially(`${key}\n`);
    await sees('Drop a CSV or xlsx file here');
    t.same(await page.locator('nav a').allTextContents(), ['Run a table', 'Batches', 'Jobs']);
    const firstRequest = scripts.length;
    await click('Batches');
    await sees('No batch yet');
    await page.goto(`${url}/#/upstreams/api`);
    await sees('It needs the scope admin');
    await page.goto(`${url}/#/`);
    await upload('id,tier\n1,gold\n');
    t.equal(await field('Path').inputValue(), '', 'the settings of the other key are gone');
    await field('Method').selectOption('PATCH');
    await field('Path').fill('/tiers/{id}');
    await field('Upstream').fill('apj');
    await click('Preview the calls');
    await sees('Go to Upstream');
    await field('Upstream').fill('api');

    await run('id,tier\n1,gold\n2,gold\n3,gold\n', '3 rows: 0 unchanged, 0 changed, 3 new; 3 calls', ['1', '2', '3']);
    await run('id,tier\n1,gold\n2,silver\n3,iron\n', '3 rows: 1 unchanged, 2 changed, 0 new; 2 calls', ['2', '3']);
    const reverted = 'id,tier\n1,gold\n2,gold\n3,iron\n4,#N/A\n';
    await run(reverted, '4 rows: 2 unchanged, 1 changed, 1 new; 2 calls', ['2', '4'], async () => {
      await sees('Row 5: a call uses an error value');
      t.ok(await page.getByText('Send 2 calls').isDisabled(), 'an objection needs an answer');
      await field('Send these rows as they are').check();
    });
    const corrected = (await result()).replace('#N/A', 'tin');
    await run(corrected, '4 rows: 3 unchanged, 1 changed, 0 new; 1 call', ['4']);
    t.equal(await result(), corrected, 'the columns of a result are updated in place');

    const sheet =
      textRow('id', 'tier') + textRow('5', 'lead').replace('<row', '<row hidden="1"') + textRow('6', 'zinc');
    await click('Run a table');
    await upload(await workbook({ Tiers: sheet }));
    await field('Method').selectOption('POST');
    await field('Path').fill('/members');
    await click('Preview the calls');
    await sees('Each POST needs an id');
    await page.getByLabel(/^Merge equal rows/).check();
    await click('Preview the calls');
    await page.getByRole('button', { name: 'Send only the visible rows' }).click();
    await click('Send 1 call');
    await ended();
    await click('Follow the batch');
    const states = (await read((await download(page)).bytes)).map((cells) => cells[2]);
    t.strictSame(states, ['state', '', 'succeeded'], 'a hidden row gets no answer');

    await click('Run a table');
    await upload('id,tier,note\n6,zinc,\n7,#N/A,new\n');
    await click('Preview the calls');
    await sees('Row 2: an earlier POST differs only by gained or lost columns');
    await look('the questions');
    await page.getByRole('button', { name: 'They are the same rows' }).click();
    await sees('2 rows: 1 unchanged, 0 changed, 1 new; 1 call');

    const regions = textRow('id', 'tier', 'note') + textRow('8', 'tin', 'NULL') + textRow('9', '', 'x');
    await upload(await workbook({ Tiers: regions }, { after: '<mergeCells><mergeCell ref="B2:B3"/></mergeCells>' }));
    await click('Preview the calls');
    await page.getByRole('button', { name: 'Repeat the value in each cell' }).click();
    await sees('"id":"9","tier":"tin"');
    await page.getByRole('button', { name: 'They are empty cells' }).click();
    await sees('"id":"8","tier":"tin","note":""');
    t.ok(await page.getByText('Send 2 calls').isEnabled(), 'both objections are settled');

    await upload('repo,tier,note\na/b,tin,\nc/d,tin,\n');
    await field('Path').fill('/repos/{repo:path}');
    if (!(await field('Empty cells').isVisible())) await page.getByText('More settings').click();
    await field('Empty cells').selectOption('omit');
    await field('Only the first calls').fill('1');
    await click('Preview the calls');
    await click('Send 1 call');
    await ended();
    const repos = upstream.log.requests.filter((request) => request.path.startsWith('/repos/'));
    t.same(
      repos.map((request) => `${request.path} ${request.body}`),
      ['/repos/a/b {"tier":"tin"}'],
    );
    await upload('repo,tier,note\na/b,gold,\n');
    await page.getByLabel('POSTs update records').check();
    await click('Preview the calls');
    await sees('1 row: 0 unchanged, 1 changed, 0 new; 1 call');

    await upload('id,tier\n101,tin\n');
    await page.getByLabel('POSTs update records').uncheck();
    await field('Path').fill('/people');
    await field('Only the first calls').fill('');
    await page.getByLabel(/^Merge equal rows/).uncheck();
    await field('id').check();
    await click('Preview the calls');
    await click('Send 1 call');
    await ended();
    await upload('id,tier\n101.0,tin\n102.0,zinc\n');
    await click('Preview the calls');
    await sees('"101.0" for "101". If these are the same rows, restore the earlier spelling');
    await sees('2 rows: 0 unchanged, 0 changed, 2 new; 1 call');
    await field('Go on without these rows').check();
    await page.getByRole('button', { name: 'They are new rows' }).click();
    await sees('2 rows: 0 unchanged, 0 changed, 2 new; 2 calls');

    await upload('id,tier\n1,tin\n2,\n');
    await field('Method').selectOption('DELETE');
    await field('Path').fill('/people?tier={tier}');
    await click('Preview the calls');
    await sees('Row 3: not sent, because all cells in the query are empty');
    await sees('2 rows: 0 unchanged, 0 changed, 2 new; 1 call');
    await page.getByRole('button', { name: 'Send them with an empty query' }).click();
    await sees('2 rows: 0 unchanged, 0 changed, 2 new; 2 calls');

    await field('Method').selectOption('PATCH');
    await field('Path').fill('/people/{id}');
    await field('Empty cells').selectOption('');
    await click('Preview the calls');
    await sees('Row 3: a call has an empty cell');
    t.ok(await page.getByText('Send 2 calls').isDisabled(), 'an empty cell needs an answer');
    await page.getByRole('button', { name: 'Send null' }).click();
    await sees('"tier":null');

    await field('Method').selectOption('POST');
    await field('Path').fill('/payments');
    await page.getByLabel(/^Merge equal rows/).check();
    await click('Preview the calls');
    await click('Send 2 calls');
    await ended();
    await upload('id,tier\n1,tin\n3,zinc\n');
    await click('Preview the calls');
    await sees('2 rows: 1 unchanged, 0 changed, 1 new; 1 call');
    await click('Send 1 call');
    await ended();

    await field('Path').fill('/invoices');
    await upload('id,tier\n1,12.50\n');
    await click('Preview the calls');
    await click('Send 1 call');
    await ended();
    await upload('id,tier\n1,12.5\n2,7\n');
    await click('Preview the calls');
    await sees('2 rows: 0 unchanged, 1 changed, 1 new; 1 call');
    await page.getByRole('button', { name: 'They are the same rows' }).click();
    await sees('2 rows: 1 unchanged, 0 changed, 1 new; 1 call');
    t.equal(upstream.log.requests.filter((request) => request.path === '/payments').length, 3);
    t.same(
      scripts.slice(firstRequest).filter((address) => address.includes('/admin/')),
      [],
    );
  });

  await t.test(
    'rows that a proxy drops are an error, get no answer of another row, and are then sent once',
    async (t) => {
      const proxy = await droppingProxy(t, url, { lines: [2] });
      const other = await page.context().browser()!.newPage();
      other.setDefaultTimeout(hangMs);
      const click = (name: string) => other.locator('a, button').getByText(name, { exact: true }).click();
      const ids = ['a', 'b', 'c', 'd', 'e'];
      const file = { name: 'lost.csv', mimeType: 'text/csv', buffer: Buffer.from(`id\n${ids.join('\n')}\n`) };
      await other.goto(proxy.url);
      await other.getByLabel('Key', { exact: true }).pressSequentially(`${adminKey}\n`);
      await other.locator('nav').getByText('Run a table').click();
      await other.locator('input[type=file]').setInputFiles(file);
      await other.getByLabel('The first rows', { exact: true }).waitFor();
      await other.getByLabel('Path', { exact: true }).fill('/lost/{id}');
      await click('Preview the calls');
      await other.getByLabel('id (unique in this file)').check();
      await click('Preview the calls');
      await click('Send 5 calls');
      await other.getByText('The last row before the gap is row 3.').waitFor();
      const short = (await all(client.listBatches({ search: file.name })))[0]!.batch_id;
      // The preview counts a row that still waits as a call.
      await eventually('the stored rows', async () => (await client.getBatch(short)).jobs.succeeded === 4);

      await click('Preview the calls');
      await click('Send 1 call');
      const whole = (await other.getByText('Follow the batch').getAttribute('href'))!.split('/').at(-1)!;
      await client.waitForEnd(whole);
      const arrived = upstream.log.requests.map(({ path }) => path).filter((path) => path.startsWith('/lost/'));
      t.strictSame(
        arrived.sort(),
        ids.map((id) => `/lost/${id}`),
      );
      t.strictSame(
        proxy.submissions.map(({ prefer }) => prefer),
        ['respond-after-request', 'respond-after-request'],
      );
      t.not(proxy.submissions[0]!['idempotency-key'], proxy.submissions[1]!['idempotency-key']);

      await other.goto(`${proxy.url}/#/batches/${short}`);
      await click('Download the table');
      await other.getByText('The batch lacks rows after row 3').waitFor();
      await other.close();
    },
  );

  const sales = [
    'ref,name,amount,password',
    'SALE-2027-01,Ada,10.50,hunter1',
    'SALE-2027-02,Ada,20,hunter2',
    'SALE-2027-03,Grace,30,hunter3',
  ].join('\n');

  /** Previews a POST of each row to an API without keys, which answers 502. */
  const previewSales = async (t: Test, path: string, keyColumn: string, body = '') => {
    upstream.script({ path, answer: { status: 502 } });
    const name = path.slice(1);
    await client.putUpstream(name, upstream.url, { idempotency_header: null, outage: null });
    const other = await page.context().browser()!.newPage();
    t.teardown(() => other.close());
    other.setDefaultTimeout(hangMs);
    await other.addInitScript(`sessionStorage['sluice-api-key'] = '${adminKey}'`);
    const click = (name: string) => other.getByText(name, { exact: true }).first().click();
    await other.goto(`${url}/#/run?upstream=${name}`);
    await other
      .locator('input[type=file]')
      .setInputFiles({ name: `${name}.csv`, mimeType: 'text/csv', buffer: Buffer.from(sales) });
    await other.getByLabel('The first rows', { exact: true }).waitFor();
    await other.getByLabel('Path', { exact: true }).fill(path);
    await other.getByLabel('Body', { exact: true }).fill(body);
    await click('More settings');
    await other.getByLabel(keyColumn || /^Merge equal rows/, { exact: true }).check();
    await click('Preview the calls');
    await other.getByText('Send 3 calls').waitFor();
    const sendAndHold = async () => {
      await click('Send 3 calls');
      const id = (await other.getByText('Follow the batch').getAttribute('href'))!.split('/').at(-1)!;
      await eventually('the holds', async () => (await client.getBatch(id)).jobs.held === 3);
      await other.goto(`${url}/#/held?batch_id=${id}`);
      await other.getByText('3 calls: 0 with an answer, 3 without.').waitFor();
      return id;
    };
    const shows = (text: string | RegExp) => other.getByText(text).first().waitFor();
    const confirm = async (button: string, result: string) => {
      await click(button);
      await other.getByRole('dialog').waitFor();
      for (const box of await other.getByRole('dialog').getByRole('checkbox').all()) await box.check();
      await other.getByRole('dialog').locator('button.main').click();
      await shows(result);
    };
    const matchBy = async (name: string) => {
      await other.getByLabel('Field of the calls').selectOption(`body.${name}, for POST ${path} at ${path.slice(1)}`);
      await other.getByLabel('Column of the file').selectOption(name);
    };
    const give = async (text: string, result: string, by?: string) => {
      await other.getByLabel(/^Paste/).fill(text);
      await click('Fill in the answers');
      await other.getByRole('button', { name: 'Fill in the answers', disabled: false }).waitFor();
      if (by) await matchBy(by);
      await shows(result);
    };
    return { other, click, sendAndHold, shows, confirm, give, matchBy };
  };

  await t.test('neither the download nor the table that was sent decides a held row', async (t) => {
    const { other, click, sendAndHold, give, matchBy } = await previewSales(
      t,
      '/bills',
      'ref',
      '{"ref":"{ref}","to":"{name}"}',
    );
    const id = await sendAndHold();
    await other.goto(`${url}/#/batches/${id}`);
    const result = (await download(other)).bytes.toString();
    await other.getByRole('link', { name: 'Decide these calls' }).click();
    const saveAgain = (table: string) => {
      const [header, ...rows] = table.trim().replace('10.50', '10.5').replaceAll(',', ';').split(/\r?\n/);
      return [header, ...rows.reverse()].join('\r\n');
    };
    for (const change of [String, saveAgain]) {
      await give(change(result), 'This table has Sluice’s own states');
      await give(change(sales), 'This looks like the file that was sent');
    }
    t.equal(await other.getByText(/^Record that/).count(), 0);
    const withStatus = sales.replaceAll(/$/gm, ',paid').replace('paid', 'status');
    for (const edited of [sales.split('\n', 3).join('\n'), 'ref,status\nSALE-2027-01,502', withStatus]) {
      await give(edited, 'Choose a field');
      t.equal(await other.getByText(/^Record that/).count(), 0, 'the page chooses no matching');
      if (edited !== withStatus) await click('Start again');
    }
    await matchBy('ref');
    await click('Record that 3 calls went through…');
    const dialog = other.getByRole('dialog');
    await dialog.getByText('Has the API produced your file?').waitFor();
    t.match(await dialog.innerText(), /cannot be undone/);
    t.ok(await dialog.locator('button.main').isDisabled());
    await dialog.getByText('Keep as it is').click();

    await other.setViewportSize({ width: 360, height: 780 });
    const hash = other.getByText(/^row-[\da-f#]+$/).first();
    t.ok((await hash.boundingBox())!.height < 25, 'on a phone, a hash takes one line');
    t.match(
      await other.evaluate(`getComputedStyle(document.querySelector('td:has(input)'), '::before').content`),
      /Answer of the API/,
    );
  });

  await t.test('an export decides the held rows by their key column, also after a retry', async (t) => {
    const { other, click, sendAndHold, shows, confirm, give } = await previewSales(t, '/sales', 'ref');
    const id = await sendAndHold();
    const records = 'id,ref,name\nold,SALE-2027-99,Alan\nsale_a,SALE-2027-01,Ada\nsale_b,SALE-2027-03,Grace\n';
    await give(`${records}x,sale 2027/02,Ada`, 'because a value is similar', 'ref');
    await click('Start again');
    await shows('Retry 3 calls without an answer…');
    await give(records, '3 calls: 2 with an answer, 0 without, 1 undecided.', 'ref');
    await other.getByLabel(/^The export is complete/).check();
    await confirm('Retry 1 call without an answer…', 'Retried 1 of 1 job.');
    await shows('The export is older than this call.');
    await give(`${records}sale_c,SALE-2027-02,Ada`, '3 calls: 3 with an answer, 0 without.', 'ref');
    await confirm('Record that 3 calls went through…', 'Recorded 3 of 3 jobs.');
    await client.waitForEnd(id);
    t.strictSame(
      (await all(client.answers(id))).map(({ body }) => (body as { id: string }).id),
      ['sale_a', 'sale_c', 'sale_b'],
    );
    t.equal(upstream.log.requests.filter(({ path }) => path === '/sales').length, 4);
  });

  await t.test('without a key column, any sent column can match, unless another row has the value', async (t) => {
    const { other, sendAndHold, shows, confirm, give, matchBy } = await previewSales(t, '/tips', '');
    const id = await sendAndHold();
    const [first] = await all(client.batchItems(id));
    await client.call('PUT', `/v1/receipts?key=${encodeURIComponent(first.idempotency_key)}`, { body: {} });
    await shows('2 calls: 0 with an answer');
    await give('id,name,amount\ntip_a,Ada,10.50\ntip_c,Grace,30', '1 of 2 calls match.', 'name');
    await shows('Grace → {"id":"tip_c"');
    await shows('2 calls: 1 with an answer, 0 without, 1 undecided.');
    t.equal(await other.getByLabel(/^The export is complete/).count(), 0, 'the second Ada is not absent either');
    await matchBy('amount');
    await other.getByLabel(/^The export is complete/).check();
    await shows('2 calls: 1 with an answer, 1 without.');
    await confirm('Record that 1 call went through…', 'Recorded 1 of 1 job.');
    t.equal((await client.getBatch(id)).jobs.held, 1);
  });

  await t.test('an edited held row leads to the decision in the page, and is then not sent twice', async (t) => {
    const { other, click, sendAndHold, shows, confirm } = await previewSales(t, '/refunds', 'ref');
    const id = await sendAndHold();
    const previewEdit = async () => {
      await other.goto(`${url}/#/run`);
      const buffer = Buffer.from(sales.replace('Grace', 'Hopper'));
      await other.locator('input[type=file]').setInputFiles({ name: 'edited.csv', mimeType: 'text/csv', buffer });
      await shows('Hopper');
      if (!(await other.getByText('Key columns').isVisible())) await click('More settings');
      await other.getByLabel('ref', { exact: true }).check();
      await click('Preview the calls');
      return other.getByText(/not sent, because/).innerText();
    };
    const way = 'Choose “Decide these calls” in the earlier batch';
    t.match(await previewEdit(), containing(way));
    await click('Continue without a call');
    t.match(await other.locator('.problem', { hasText: 'Show the items' }).innerText(), containing(way));

    await other.goto(`${url}/#/batches/${id}`);
    await other.getByRole('link', { name: 'Decide these calls' }).click();
    await other
      .getByLabel(/^Answer for/)
      .last()
      .fill('{}');
    await confirm('Record that 1 call went through…', 'Recorded 1 of 1 job.');
    t.match(await previewEdit(), /the call before the edit has succeeded/);
  });

  await t.test('without a key column, the list of held calls shows what each row has sent', async (t) => {
    const { other, click, sendAndHold, shows } = await previewSales(t, '/gifts', '');
    await sendAndHold();
    await shows('ref: SALE-2027-02, name: Ada, amount: 20');
    t.notMatch(await other.locator('main').innerText(), 'hunter');
    const [download] = await Promise.all([other.waitForEvent('download'), click('Download the list')]);
    const [header, , second] = readFileSync(await download.path(), 'utf8').split('\r\n');
    t.match(header, /,body\.ref,body\.name,body\.amount,answer$/);
    t.match(second, /,SALE-2027-02,Ada,20,$/);
  });

  await t.test('a second upload counts the cancelled rows apart, and leads to their retry', async (t) => {
    const { other, click, shows, confirm } = await previewSales(t, '/fees', '');
    upstream.script({ path: '/fees', answer: { body: '{}' } });
    await client.call('PUT', '/admin/rate-limits/fees', {
      body: { upstreams: ['fees'], limit: 1, per: 3600 },
    });
    await click('Send 3 calls');
    await click('Follow the batch');
    await shows('1 of 3 jobs');
    await click('Cancel the batch…');
    await shows('2 jobs will not start. Running calls finish. You can retry the cancelled jobs later.');
    await other.getByRole('dialog').locator('button.main').click();
    await shows('2 of 3 jobs cancelled.');
    await click('Run a table');
    await click('Preview the calls');
    await click('Continue without a call');
    await shows('1 row had a call already');
    await shows('To send 2 such rows, retry below.');
    await client.call('DELETE', '/admin/rate-limits/fees');
    await confirm('Retry cancelled jobs…', '2 jobs will run again');
    await eventually('the rest', () => upstream.log.requests.filter(({ path }) => path === '/fees').length === 3);
  });

  await t.test('after a cut network at Send, the page keeps the file and sends it', async (t) => {
    const { other, click, sendAndHold, shows } = await previewSales(t, '/loans', '');
    await other.context().setOffline(true);
    await click('Send 3 calls');
    await shows('No call is made twice.');
    t.notMatch(await other.locator('main').innerText(), /reload/i);
    await other.context().setOffline(false);
    await sendAndHold();
  });

  t.same(errors, []);
});
