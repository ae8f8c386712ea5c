/** The first run and the forms for definitions in Chromium, at a width of 360 px. `SCREENSHOTS=folder` keeps a picture of each. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createTestDatabase } from '../support/database.ts';
import { startService } from '../support/service.ts';
import { useUpstream } from '../support/upstream.ts';
import { openBrowser } from './browser.ts';

const markup = '<img src=x onerror=alert(1)>';

// In CI, other tests use the processors too.
t.setTimeout(300_000);

const { connectionString } = await createTestDatabase(t);
const api = await useUpstream(t, {
  rules: [
    { path: '/refused', answer: { status: 401, body: JSON.stringify({ message: `Wrong token ${markup}` }) } },
    { path: '/me', answer: { status: 200, body: JSON.stringify({ user: markup }) } },
  ],
});
const { url } = await startService(t, {
  databaseUrl: connectionString,
  env: { SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') },
});
const { page, press, sees, inspect, errors } = await openBrowser(t, { width: 360, height: 780 });

const field = (label: string) => page.getByLabel(label, { exact: true });

async function ask(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const json = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const response = await fetch(url + path, { method, ...json });
  return (await response.json()) as Record<string, unknown>;
}

/** Reaches a field by Tab, and replaces its text. A space changes a tick. */
async function type(label: string, text: string): Promise<void> {
  await field(label).waitFor();
  for (let tabs = 0; (await field(label).and(page.locator(':focus')).count()) === 0; tabs += 1) {
    if (tabs > 60) throw new Error(`Tab does not lead to "${label}"`);
    await page.keyboard.press('Tab');
  }
  if (text === ' ') return page.keyboard.press('Space');
  await page.keyboard.press('Control+A');
  await page.keyboard.insertText(text);
}

/** The error of a field, as a screen reader gets it. Waits until the field has the focus. */
async function errorAt(label: string): Promise<string | null> {
  await field(label).and(page.locator('[aria-invalid=true]:focus')).waitFor();
  const [id] = (await field(label).getAttribute('aria-describedby'))!.split(' ');
  return page.locator(`[id="${id}"]`).textContent();
}

async function check(t: Test, place: string): Promise<void> {
  await inspect(t, place);
  t.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), `${place} fits the screen`);
  if (process.env.SCREENSHOTS === undefined) return;
  for (const width of [1280, 360]) {
    await page.setViewportSize({ width, height: 780 });
    await page.screenshot({ path: join(process.env.SCREENSHOTS, `${place}-${width}.png`), fullPage: true });
  }
}

t.test('the first run leads by keyboard past a wrong token to the answer of a test call', async (t) => {
  t.setTimeout(120_000);
  await page.goto(`${url}/#/start`);
  await type('Address', api.url);
  await type('Token', 'wrong-token');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Address'), 'tick “Allow private addresses”');
  await check(t, 'first-step');
  await type('Allow private addresses', ' ');
  await press('Continue');

  await type('Calls', '1.000');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Calls'), 'whole number');
  await check(t, 'second-step');
  await type('Calls', '100');
  await page.keyboard.press('Enter');

  await type('Path', '/refused');
  await page.keyboard.press('Enter');
  await sees('The API answered 401');
  await sees(`Wrong token ${markup}`);
  t.match((await ask('GET', '/v1/jobs')).items, [{ state: 'cancelled' }], 'the refused call cannot go out later');
  await press('Correct the address or the token');
  t.equal(await field('Token').inputValue(), '', 'the page has forgotten the token');
  await type('Token', 'right-token');
  await page.keyboard.press('Enter');
  await field('Calls').waitFor();
  await press('Continue');
  await type('Path', '/me');
  await page.keyboard.press('Enter');
  await sees('The API answered 200');
  t.match(await page.locator('pre').textContent(), markup);
  await check(t, 'third-step');

  t.equal(await page.locator('.result').getByText('Run a table').getAttribute('href'), '#/run?upstream=api');
  t.match(await ask('GET', '/admin/upstreams/api'), { idempotency_header: null, credentials: { type: 'header' } });
  t.match((await ask('GET', '/admin/rate-limits')).items, [{ limit: 100, per: 60, upstreams: ['api'] }]);
});

t.test('no script has failed, and the policy has blocked nothing', async (t) => {
  t.same(
    errors.filter((error) => !/status of 4\d\d/.test(error)),
    [],
  );
});
