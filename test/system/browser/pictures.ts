/**
 * Takes a picture of each page, calm and in trouble, at 1440 and 390 pixels, and runs axe on it. The pictures go to the folder
 * `SCREENSHOTS`; the three of the manual go to docs/images. The history of the past hour is made up.
 */
import { execFileSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import root, { type Test } from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { expectError } from '../../support/log.ts';
import { encryptionEnv } from '../../support/oauth-accounts.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

// A subtest, because the root test ends at its first pause once it has a teardown.
root.setTimeout(0);
const t = await new Promise<Test>((resolve) => root.test('the pictures', resolve));
expectError(t, /their lanes? stop/);

/** Pictures of the README have to load quickly. */
const maxPictureBytes = 150_000;

const folder = process.env.SCREENSHOTS ?? t.testdir();
const { database, connectionString } = await createTestDatabase(t);
const api = await useUpstream(t, {
  rules: [
    { path: '/token', answer: { body: '{"access_token":"example","token_type":"Bearer"}' } },
    { path: '/revoked', answer: { status: 400, body: '{"error":"invalid_grant"}' } },
    { path: '/contacts', answer: { status: 401, body: '{"message":"The access token expired"}' } },
    { path: '/mails', skip: 20, answer: { status: 429, headers: [['Retry-After', '1800']] } },
    { path: '/declined', answer: { status: 422, body: '{"message":"Card declined"}' } },
    { path: '/unknown', answer: { status: 404, body: '{"error":"There is no such article"}' } },
    { path: '/slow', answer: { gate: 'slow' } },
  ],
});
const { url, client } = await startService(t, {
  databaseUrl: connectionString,
  env: encryptionEnv,
});
const { page, inspect } = await openBrowser(t, { width: 1440, height: 900 });

for (const name of ['payments', 'billing', 'books', 'crm', 'mail', 'shop']) {
  await client.putUpstream(name, api.url, { accounts: 'optional', timeout_ms: 600_000 });
}
await client.putRateLimit('payments', { limit: 300, per: 600, upstreams: ['payments'] });
await client.putRateLimit('mail-daily', { limit: 10_000, per: 86_400, upstreams: ['mail'] });
await client.putRateLimit('books', { limit: 60, per: 60, upstreams: ['books'], by_partition: true });
const accounts = ['acme', 'harbour', 'meadow'];
for (const account of accounts) await putAccount(account, '/token');
await makeUpHistory();

const orders = await submit('orders-november.csv', 'shop', { '/orders': 40 });
await submit('orders-today', 'shop', { '/orders': 9, '/slow': 3 });
await submit('refunds', 'payments', { '/refunds': 120 });
await submit('ledger-sync', 'books', { '/entries': 30 }, accounts);
await client.waitForBatch(orders.batch_id, 20_000);
await takeAll('calm', 'All is well', orders, {
  run: 'run',
  connect: 'start',
  'new-api': 'new/upstream',
  'new-limit': 'new/limit',
  search: 'search/orders',
});

await client.putRateLimit('billing', { limit: 100, per: 60, upstreams: ['billing'] });
const healthy = await submit('invoices-november', 'billing', { '/invoices': 500 });
await open(`batches/${healthy.batch_id}`);
await page.getByText('200 of 500 jobs').waitFor();
await takeForManual('batch', `batches/${healthy.batch_id}`, 'light');
await takeForManual('batch-dark', `batches/${healthy.batch_id}`, 'dark');
await page.emulateMedia({ colorScheme: 'light' });

await putAccount('zenith', '/revoked');
await submit('stock-sync', 'shop', { '/unknown': 2 });
await submit('newsletter', 'mail', { '/mails': 800 });
await submit('contacts-sync', 'crm', { '/contacts': 60 });
const stopped = await submit('ledger-december', 'books', { '/entries': 40 }, [...accounts, 'zenith']);
const invoices = await submit('invoices-december', 'payments', { '/declined': 24, '/charges': 576 });
await client.call('POST', '/admin/upstreams/shop/pause');
await takeAll('trouble', /Show all \d+ problems/, invoices, {
  'batch-stopped': `batches/${stopped.batch_id}`,
  'api-cooling': 'upstreams/mail',
  'api-accounts': 'upstreams/books?troubled',
  renew: 'upstreams/books?account=zenith&renew',
});

await takeForManual('problems', `batches/${invoices.batch_id}`, 'light');

await page.route('**/{admin,v1}/**', (route) => route.abort());
await take('offline-overview', '');
await take('offline-apis', 'upstreams');
api.release('slow');
t.end();

async function takeAll(mood: string, sign: string | RegExp, batch: typeof orders, more: Record<string, string>) {
  await open('');
  await page.getByText(sign).waitFor();
  for (const [name, address] of Object.entries({
    batches: 'batches',
    batch: `batches/${batch.batch_id}`,
    jobs: 'jobs',
    job: `jobs/${batch.items.at(-1)!.job_id}`,
    limits: 'limits',
    limit: 'limits/payments',
    'dead-letters': 'dead-letters',
    workers: 'workers',
    problems: 'problems',
    apis: 'upstreams',
    api: 'upstreams/books',
    'api-settings': 'upstreams/crm?edit',
    account: 'upstreams/books?account=acme',
    overview: '',
    ...more,
  })) {
    await take(`${mood}-${name}`, address);
  }
}

async function takeForManual(name: string, address: string, colorScheme: 'light' | 'dark'): Promise<void> {
  await page.emulateMedia({ colorScheme });
  await page.setViewportSize({ width: 1280, height: 640 });
  await open(address);
  const path = `docs/images/${name}.png`;
  await page.screenshot({ path });
  execFileSync('pngquant', ['--force', '--ext=.png', '--strip', '--nofs', path]); // cspell:ignore nofs
  t.ok(statSync(path).size < maxPictureBytes, `${name} is small`);
}

async function take(name: string, address: string): Promise<void> {
  await open(address);
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    await page.screenshot({ path: join(folder, `${name}-${width}.png`), fullPage: true });
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), width, `${name} fits ${width} px`);
    await inspect(t, `${name} at ${width} px`);
  }
}

async function open(address: string): Promise<void> {
  await page.goto(`${url}/#/${address}`);
  await page.waitForTimeout(500);
  await page.getByText('Loading …').first().waitFor({ state: 'detached' });
}

async function putAccount(key: string, tokenPath: string): Promise<void> {
  const grant = { type: 'oauth2_refresh_token', client_id: 'app', refresh_token: 'example' };
  const body = { credentials: { ...grant, token_url: api.url + tokenPath } };
  await client.call('PUT', `/admin/upstreams/books/accounts/${key}`, { body });
}

/** @param calls their number by path */
function submit(name: string, upstream: string, calls: Record<string, number>, keys: readonly string[] = []) {
  const paths = Object.entries(calls).flatMap(([path, count]) => Array<string>(count).fill(path));
  const items = paths.map((path, index) => ({
    idempotency_key: `${name}-${index + 1}`,
    path,
    ...(keys.length > 0 && { partition_key: keys[index % keys.length]! }),
  }));
  return client.submit(upstream, items, { name });
}

async function makeUpHistory(): Promise<void> {
  await database.query(
    `insert into sluice.history (seconds, at, upstream, successes, failures, throttles, backlog)
     select 60, date_trunc('minute', now()) - back * interval '1 minute', name,
            scale * (190 + 70 * sin(back / 6.0) + 25 * sin(back * 1.7)), scale * 20 * (back % 23 = 9)::int,
            scale * 45 * (back between 31 and 33)::int, scale * greatest(0, 90 * (back % 24 - 4))
       from generate_series(1, 59) back, (values ('', 1), ('books', 0.2), ('mail', 0.3)) api (name, scale)
         on conflict do nothing`,
  );
}
