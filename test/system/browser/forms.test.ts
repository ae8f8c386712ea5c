/** The first run and the forms for definitions in Chromium, at a width of 360 px. */

import { generateKeyPairSync, randomBytes } from 'node:crypto';
import t, { type Test } from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { following } from '../../support/operations.ts';
import { containing, strictly } from '../../support/patterns.ts';
import { startService } from '../../support/service.ts';
import { thisFile } from '../../support/this-file.ts';
import { useUpstream } from '../../support/upstream.ts';
import { recordingServer } from '../../support/vault-api.ts';
import { withKeys } from '../../support/with-keys.ts';
import { openBrowser } from './browser.ts';

expectError(t, /their lanes? stop/);

const markup = '<img src=x onerror=alert(1)>';

// In CI, other tests use the processors too.

const { connectionString } = await createTestDatabase(thisFile);
const api = await useUpstream(thisFile, {
  rules: [
    { path: '/refused', answer: { status: 401, body: JSON.stringify({ message: `Wrong token ${markup}` }) } },
    { path: '/busy', answer: { status: 429, headers: [['Retry-After', '600']] } },
    { path: '/orders', answer: { status: 502 } },
    { path: '/documents', answer: { status: 202, body: '{"id":0}' } },
    { path: '/tasks/0', answer: { status: 200, body: '{"status":"busy"}' } },
    { path: '/me', answer: { status: 200, body: JSON.stringify({ user: markup }) } },
  ],
});
const { url } = await startService(thisFile, {
  databaseUrl: connectionString,
  env: { SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') },
});
const { page, press, sees, inspect, errors } = await openBrowser(thisFile, { width: 360, height: 780 });

// Some tests leave a form without saving it.
page.on('dialog', (dialog) => (dialog.type() === 'alert' ? t.fail('markup has run') : dialog.accept()));

const field = (label: string) => page.getByLabel(label, { exact: true });

const authorizations = () => api.log.requests.map(({ headers }) => headers.authorization);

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
}

t.test('the first run leads by keyboard past a wrong token to the answer of a test call', async (t) => {
  t.setTimeout(120_000);
  await page.goto(`${url}/#/start`);
  await type('Address', api.url);
  await type('Token', 'wrong-token');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Address'), containing('tick “Allow private addresses”'));
  await check(t, 'first-step');
  await type('Allow private addresses', ' ');
  await press('Continue');

  await type('I do not know the quota', ' ');
  await press('Continue');

  await type('Path', '/refused');
  await page.keyboard.press('Enter');
  await sees('The API answered 401');
  await sees(`Wrong token ${markup}`);
  t.match(
    (await ask('GET', '/v1/jobs')).items,
    strictly([{ state: 'cancelled' }]),
    'the refused call cannot go out later',
  );
  t.same((await ask('GET', '/admin/rate-limits')).items, []);
  t.match(await ask('GET', '/admin/upstreams/api'), strictly({ pace: 'auto', rate_headers: 'auto' }));
  await press('Correct the address or the token');
  t.equal(await field('Token').inputValue(), '', 'the page has forgotten the token');
  await type('Token', 'right-token');
  await page.keyboard.press('Enter');
  await type('I do not know the quota', ' ');
  await type('Calls', '1.000');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Calls'), containing('whole number'));
  await check(t, 'second-step');
  await type('Calls', '100');
  await page.keyboard.press('Enter');
  await type('Path', '/me');
  await page.keyboard.press('Enter');
  await sees('The API answered 200');
  t.match(await page.locator('pre').textContent(), containing(markup));
  await check(t, 'third-step');

  t.same(authorizations(), ['Bearer wrong-token', 'Bearer right-token']);
  t.equal(await page.locator('.result').getByText('Run a table').getAttribute('href'), '#/run?upstream=api');
  t.match(
    await ask('GET', '/admin/upstreams/api'),
    strictly({ idempotency_header: null, pace: 'even', credentials: { type: 'bearer' } }),
  );
  t.match((await ask('GET', '/admin/rate-limits')).items, strictly([{ limit: 100, per: 60, upstreams: ['api'] }]));
});

t.test('a preset gets its token as credentials, and never replaces a definition', async (t) => {
  await page.reload();
  await field('API').selectOption('shopify');
  await field('Token').fill('shop-token');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Address'), containing('is an example'));
  await field('API').selectOption('anthropic');
  t.equal(await field('Token').inputValue(), '', 'the token of one API does not go to another');
  await field('Address').fill(api.url);
  await field('Allow private addresses').check();
  await field('Token').fill('a$&b');
  await field('Name').fill('api');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Name'), containing('exists already'));
  await check(t, 'preset');
  await field('Repeat a call whose answer was lost').uncheck();
  await field('Name').fill('model');
  await page.keyboard.press('Enter');
  await field('Spread the calls evenly').uncheck();
  await field('model-requests, per minute').fill('50');
  await page.keyboard.press('Enter');
  for (const [path, status] of [
    ['/refused', 401],
    ['/me', 200],
    ['/busy', 429],
  ] as const) {
    await field('Path').fill(path);
    await page.keyboard.press('Enter');
    await sees(`The API answered ${status}`);
  }
  t.match(
    ((await ask('GET', '/v1/jobs')) as { items: unknown[] }).items[0],
    strictly({ path: '/busy', state: 'cancelled' }),
  );
  t.match(
    await ask('GET', '/admin/upstreams/model'),
    strictly({ on_unknown: null, resend_paths: undefined, pace: 'auto' }),
  );
  t.match(api.log.requests.at(-1)!.headers, strictly({ 'x-api-key': 'a$&b', 'anthropic-version': /\d/ }));
  t.match(
    await ask('GET', '/admin/rate-limits/model-requests'),
    strictly({ limit: 50, burst: 49, upstreams: ['model'] }),
  );
});

t.test('the first run warns of an even pace without a rate, and sets none without a quota', async (t) => {
  await page.goto(`${url}/#/start`);
  await page.reload();
  await field('Address').fill('https://hourly.test');
  await page.keyboard.press('Enter');
  await field('Per').selectOption('3600');
  await field('Calls').fill('100');
  await page.keyboard.press('Enter');
  await sees(/spreads no call to hourly/);
  await check(t, 'missing pace');
  await press('Back');
  await field('I do not know the quota').check();
  await press('Continue');
  await field('Path').waitFor();
  t.equal(await page.getByText(/spreads no call/).count(), 0);
  t.equal((await ask('GET', '/admin/upstreams/hourly')).pace, 'auto');
  await fetch(`${url}/admin/upstreams/hourly`, { method: 'DELETE' });
});

t.test('after a reload in its second step, the first run goes on with the same API', async (t) => {
  await page.goto(`${url}/#/start`);
  await page.reload();
  await field('Address').fill('https://reloaded.test');
  await field('Token').fill('first-token');
  await page.keyboard.press('Enter');
  await field('Calls').waitFor();
  await page.reload();
  await field('Calls').waitFor();
  t.notMatch(await page.evaluate('JSON.stringify(history.state)'), 'first-token');
  await press('Back');
  t.equal(await field('Name').inputValue(), 'reloaded');
  await field('Address').fill('https://moved.test');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Token'), containing('again for the other address'));
  await field('Address').fill('https://reloaded.test/v2');
  await page.keyboard.press('Enter');
  await field('Calls').fill('100');
  await page.keyboard.press('Enter');
  await field('Path').waitFor();
  t.hasStrict(await ask('GET', '/admin/rate-limits/reloaded'), { limit: 100, upstreams: ['reloaded'] });
  t.hasStrict(await ask('GET', '/admin/upstreams/reloaded'), {
    base_url: 'https://reloaded.test/v2',
    credentials: { type: 'bearer' },
  });
});

t.test('an emptied field removes a quota only after a question', async (t) => {
  await ask('PUT', '/admin/upstreams/metered', { base_url: 'https://metered.test', idempotency_header: null });
  const path = '/admin/rate-limits/metered';
  await ask('PUT', path, { limit: 5, per: 1, max_in_flight: 2, upstreams: ['metered'] });
  await page.goto(`${url}/#/limits/metered?edit`);
  await field('Calls').fill('');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Calls'), containing('Enter a number'));
  t.equal((await ask('GET', path)).limit, 5);
  await check(t, 'emptied-quota');
  await page.getByLabel(/^Remove this quota/).check();
  await press('Save');
  await sees('Saved metered.');
  t.hasStrict(await ask('GET', path), { limit: null, max_in_flight: 2 });

  await page.reload();
  await field('Calls at a time').fill('');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Calls at a time'), containing('Enter a number'));
  await field('Calls at a time').fill('2');
  await field('Calls').fill('7');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Per seconds'), containing('required'));
  await field('Per seconds').fill('10');
  await page.keyboard.press('Enter');
  await sees('Saved metered.');
  t.hasStrict(await ask('GET', path), { limit: 7, per: 10 });
});

t.test('a form shows what it has saved, and keeps what is typed during a slow save', async (t) => {
  await ask('PUT', '/admin/upstreams/slow', {
    base_url: 'https://slow.test',
    idempotency_header: null,
    accounts: 'optional',
  });
  await ask('PUT', '/admin/upstreams/slow/accounts/a', {});
  await ask('PUT', '/admin/rate-limits/slow', { limit: 5, per: 1, upstreams: ['slow'] });
  for (const [address, path, first, second] of [
    ['limits/slow?edit', 'rate-limits/slow', ['Calls', '7'], ['Per seconds', '30']],
    ['upstreams/slow?account=a', 'upstreams/slow/accounts/a', ['Address', 'https://slow.test/a'], ['Tenant', 'acme']],
    ['upstreams/slow?edit', 'upstreams/slow', ['Address', 'https://slow.test/b'], ['Allowed tenants', 'default acme']],
  ] as const) {
    // The user types while the change is under way, and no later read is answered.
    let isSaved = false;
    await page.route(`**/admin/${path}`, async (route) => {
      if (route.request().method() !== 'GET') {
        await field(second[0]).fill(second[1]);
        isSaved = true;
      } else if (isSaved) return;
      await route.continue();
    });
    await page.goto(`${url}/#/${address}`);
    await page.reload();
    await field(first[0]).fill(first[1]);
    await page.keyboard.press('Enter');
    await sees(/^Saved/);
    t.same([await field(first[0]).inputValue(), await field(second[0]).inputValue()], [first[1], second[1]], address);
    t.match(await page.getByRole('status').textContent(), containing('Your later changes are not saved yet.'));
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    if (second[0] === 'Tenant') await page.getByLabel(/^Shut out default/).check();
    await field(second[0]).press('Enter');
    await sees(/^Saved \w+\.$/);
  }
  t.hasStrict(await ask('GET', '/admin/rate-limits/slow'), { limit: 7, per: 30 });
  t.hasStrict(await ask('GET', '/admin/upstreams/slow/accounts/a'), {
    base_url: 'https://slow.test/a',
    tenant: 'acme',
  });
});

t.test('a new limit needs a number, and a wrong number gets its rule in words', async (t) => {
  const errorFor = async (label: string, text: string) => {
    await field(label).fill(text);
    await page.keyboard.press('Enter');
    await page.locator('form [type=submit][aria-disabled=false]').first().waitFor();
    return errorAt(label);
  };
  await page.goto(`${url}/#/new/limit?upstream=metered`);
  await field('Name').fill('fresh');
  for (const text of ['1.5', '-1']) t.match(await errorFor('Calls', text), /^This must be a whole number/);
  t.equal(await errorFor('Calls', '3000000000'), 'This must be at most 2147483647');
  await field('Calls').fill('5');
  t.equal(await errorFor('Per seconds', '0'), 'This must be at least 1');
  await field('Per seconds').fill('60');
  t.match(await errorFor('Calls', ''), containing('limits nothing'));
  await field('Calls at a time').fill('2');
  await page.keyboard.press('Enter');
  await sees('Created fresh.');

  await page.goto(`${url}/#/upstreams/metered?edit`);
  t.match(await errorFor('Time limit of a call, in milliseconds', '1.5'), /^This must be a whole number/);
});

t.test('a limit of 0 leads to the form that raises it, and offers no Resume', async (t) => {
  await ask('PUT', '/admin/rate-limits/closed', { limit: 0, per: 60, upstreams: ['metered'] });
  await ask('PUT', '/admin/rate-limits/each', { limit: 5, per: 60, by_partition: true, upstreams: ['slow'] });
  await ask('PATCH', '/admin/upstreams/slow/accounts/a', { limits: { each: { limit: 0 } } });
  for (const [address, form] of [
    ['closed', 'limits/closed?edit='],
    ['each?partition_key=a', 'upstreams/slow?account=a'],
  ]) {
    await page.goto(`${url}/#/limits/${address}`);
    await page.reload();
    await sees('because its limit is 0');
    await sees('Last changed');
    t.equal(await page.getByRole('button', { name: 'Resume' }).count(), 0);
    t.equal(await page.getByRole('link', { name: 'Set a limit above 0' }).getAttribute('href'), `#/${form}`);
  }
});

t.test('the page of a limit resumes its paused API', async (t) => {
  await ask('PUT', '/admin/upstreams/resting', {
    base_url: 'https://resting.test',
    idempotency_header: null,
    paused: true,
  });
  await ask('PUT', '/admin/rate-limits/resting', { limit: 5, per: 60, upstreams: ['resting'] });
  await page.goto(`${url}/#/limits/resting`);
  await sees('Resume the API resting');
  await check(t, 'limit-of-paused-api');
  await press('Resume the API resting');
  await sees('Resumed resting.');
  t.equal((await ask('GET', '/admin/upstreams/resting')).paused, false);
});

t.test('a wrong name of a tenant gets its rule in words', async (t) => {
  await page.goto(`${url}/#/keys`);
  await field('Name').fill('shop');
  await field('Tenant of the key').fill('Team A');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Tenant of the key'), /^This must have 1 to 63 lower case letters/);
});

t.test('an edit keeps the credentials, the other fields and what others have changed meanwhile', async (t) => {
  const path = '/admin/upstreams/api';
  const rules = [{ body: { '/errors': { empty: false } }, then: 'throttle', retry_after_ms: '/wait' }];
  const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/search?q={key}', list: '' }];
  t.has(await ask('PUT', path, { ...(await ask('GET', path)), rules, lookups }), { rules, lookups });
  await page.goto(`${url}/#/upstreams/api?edit`);
  await field('Time limit of a call, in milliseconds').fill('9000');
  await page.getByText('More settings').click();
  const json = field('Other fields, as JSON');
  const others = await json.inputValue();
  await json.fill(others.replace('"max_attempts": null', '"max_attempts": 0'));
  await page.getByText('More settings').click();
  await field('Address').press('Enter');
  t.match(await errorAt('Other fields, as JSON'), containing('retry.max_attempts'));
  await json.fill(others.replace('"max_attempts": null', '"max_attempts": 7'));

  await ask('PUT', path, { ...(await ask('GET', path)), retry: { cap_ms: 4000 }, headers: { 'x-team': 'a' } });
  const before = await ask('POST', `${path}/pause`);
  await page.locator('.lead').getByText('paused').first().waitFor();
  await check(t, 'upstream');
  await field('Address').press('Enter');
  await sees('Saved api.');
  const after = await ask('GET', path);
  const retry = { ...(before.retry as object), max_attempts: 7 };
  // The pace of the earlier test calls ends by the clock, which can happen between the two reads.
  t.strictSame(after, { ...before, timeout_ms: 9000, retry, updated_at: after.updated_at, paces: after.paces });
  t.strictSame([after.rules, after.lookups], [rules, lookups]);
});

t.test('a test call to a paused upstream is cancelled, and says why', async (t) => {
  await field('Path').press('Enter');
  await sees('The call was not sent');
  t.match(((await ask('GET', '/v1/jobs')) as { items: unknown[] }).items[0], strictly({ state: 'cancelled' }));
  t.match(await ask('GET', '/admin/upstreams/api'), strictly({ paused: true }));
});

t.test('an account is created, found by its key, and deleted once no job needs it', async (t) => {
  const key = `a/b ${markup}`;
  const path = `/admin/upstreams/api/accounts/${encodeURIComponent(key)}`;
  await ask('PATCH', '/admin/upstreams/api', { accounts: 'optional' });
  await press('Activity');
  await press('New account');
  await field('Account').fill(key);
  await field('Credentials').selectOption('oauth2_refresh_token');
  await field('Token address').fill(`${api.url}/token`);
  await field('Client id').fill('app');
  await page.keyboard.press('Enter');
  t.match(await errorAt('Refresh token'), containing('required'));
  await check(t, 'new-account');
  await field('Refresh token').fill('first-refresh-token');
  await page.keyboard.press('Enter');
  await sees(`Created ${key}.`);
  t.match(await ask('GET', path), strictly({ credentials: { type: 'oauth2_refresh_token' } }));

  await press('api');
  await page.getByRole('row', { name: `${key} no trouble` }).waitFor();
  await field('Account (partition_key)').fill(key);
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: key }).waitFor();
  await field('Credentials').selectOption('basic');
  await field('User name').fill('user');
  await page.keyboard.press('Enter');
  await sees(`Saved ${key}.`);
  t.match(await ask('GET', path), strictly({ credentials: { type: 'basic' } }));
  t.equal(await field('User name').count(), 0, 'the form has forgotten them');
  await field('Credentials').selectOption('remove');
  await field('Tenant').press('Enter');
  await sees('as the API');

  const item = { idempotency_key: 'waits', upstream: 'api', path: '/', partition_key: key };
  const { batch_id } = await ask('POST', '/v1/batches', { items: [item] });
  const remove = async () => {
    await press('Delete the account…');
    await page.getByRole('dialog').getByRole('button', { name: 'Delete the account' }).press('Enter');
  };
  await remove();
  await sees('unfinished jobs need it');
  await ask('POST', `/v1/batches/${batch_id}/cancel`);
  await remove();
  await sees(`Deleted ${key}.`);
  t.match(await ask('GET', path), strictly({ code: 'not_found' }));
});

t.test('an account gets each kind of credentials, and one new value needs none of the others', async (t) => {
  t.setTimeout(120_000);
  const server = await recordingServer(t);
  const path = '/admin/upstreams/shops/accounts/shop';
  await ask('PUT', '/admin/upstreams/shops', {
    accounts: 'optional',
    ...withKeys,
    base_url: server.url,
    allow_private_addresses: true,
  });
  await ask('PUT', path, { headers: { 'x-plan': 'free', 'x-trial': 'yes' } });
  await page.goto(`${url}/#/upstreams/shops?account=shop`);
  /** Returns the next call that the API gets for the account. */
  const save = async (choice: string, values: Record<string, string>, place?: string) => {
    await field('Credentials').selectOption(choice);
    for (const [label, text] of Object.entries(values)) await field(label).fill(text);
    if (place !== undefined) await check(t, place);
    await field('Tenant').press('Enter');
    await field(Object.keys(values)[0]!).waitFor({ state: 'detached' });
    const seen = server.calls.length;
    const item = { idempotency_key: `shop-${seen}`, upstream: 'shops', path: '/', partition_key: 'shop' };
    await ask('POST', '/v1/batches', { items: [item] });
    await eventually('the API has the call', async () => server.calls.length > seen);
    return server.calls[seen]!;
  };

  t.equal((await save('bearer', { Token: 'one' })).headers.authorization, 'Bearer one');
  t.equal((await save('query', { Parameter: 'key', Value: 'two' })).url, '/?key=two');
  await page.locator('.facts').getByText('Key in the address').waitFor();
  t.equal((await save('change', { Value: 'three' })).url, '/?key=three');
  const login = { Fields: '{ "token": "four" }', 'Headers of the login': '{ "cookie": "id=4" }' };
  t.equal((await save('body', login)).headers.cookie, 'id=4');

  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
  const address = { 'Token address': server.grant.token_url };
  const signed = { ...address, Issuer: 'robot', 'Private key': pem, 'Text before the token': ' ' };
  t.equal((await save('oauth2_jwt_bearer', signed, 'service-account')).headers.authorization, 'access-token-1');
  const grant = { ...address, 'Client id': 'app', 'Refresh token': 'first', 'Text before the token': 'Token ' };
  t.equal((await save('oauth2_refresh_token', grant)).headers.authorization, 'Token access-token-2');

  await page.locator('.facts').getByText('OAuth refresh token').waitFor();
  await page.getByText('More settings').click();
  await field('Other fields, as JSON').fill('{ "headers": { "x-plan": "gold" }, "limits": {} }');
  await ask('PATCH', path, { headers: { 'x-team': 'a' } });
  const { headers } = await save('change', { 'Refresh token': 'second' }, 'single-values');
  t.equal(headers.authorization, 'Token access-token-3');
  t.same(server.refreshed.slice(1), ['first', 'second']);
  t.strictSame((await ask('GET', path)).headers, { 'x-plan': 'gold', 'x-team': 'a' });
});

t.test('a new upstream has no idempotency header, and a limit can change its algorithm', async (t) => {
  await page.goto(`${url}/#/new/upstream`);
  await field('Address').fill('https://api.example.test');
  for (const [name, error] of [
    ['api', 'exists already'],
    ['Not A Name', 'lower case letters'],
  ] as const) {
    await field('Name').fill(name);
    await page.keyboard.press('Enter');
    await page.locator('.error').getByText(error).waitFor();
    t.match(await errorAt('Name'), containing(error));
  }
  await check(t, 'new-upstream');
  await field('Name').fill('crm');
  await page.keyboard.press('Enter');
  await sees('Created crm.');
  t.hasStrict(await ask('GET', '/admin/upstreams/crm'), { pace: 'even', retry: { for_s: null } });
  t.match(await ask('GET', '/admin/upstreams/crm'), strictly({ idempotency_header: null }));

  await page.goto(`${url}/#/new/limit`);
  await field('Calls').fill('500');
  await field('Counted').selectOption('calendar_window');
  await field('Per').selectOption('day');
  await field('Name').fill('daily');
  await page.keyboard.press('Enter');
  t.match(await errorAt('api'), containing('upstream'));
  await check(t, 'new-limit');
  await field('crm').check();
  await field('Name').press('Enter');
  await sees(/Created daily. Warning: .* spreads no call to crm/);
  const path = '/admin/rate-limits/daily';
  t.match(await ask('GET', path), strictly({ limit: 500, calendar: 'day', upstreams: ['crm'] }));

  await page.goto(`${url}/#/limits/daily?edit`);
  await field('Counted').selectOption('sliding_window');
  await field('Per seconds').fill('30');
  await page.keyboard.press('Enter');
  await sees('Saved daily.');
  t.match(await ask('GET', path), strictly({ limit: 500, per: 30, algorithm: 'sliding_window', calendar: undefined }));
});

t.test('the form asks for the lifetime of keys and for the links of live calls', async (t) => {
  const path = '/admin/upstreams/asked';
  await ask('PUT', path, { base_url: 'https://api.example.test', idempotency_header: null });
  await page.goto(`${url}/#/upstreams/asked?edit`);
  const [links, life] = ['Links in the responses to live calls', 'The API remembers a key for, in seconds'];
  await field('Allow live calls').check();
  await field('Idempotency header').fill('Idempotency-Key');
  await page.keyboard.press('Enter');
  t.match(await errorAt(links), containing('is required'));
  await field(links).selectOption('false');
  await field('Idempotency header').press('Enter');
  t.match(await errorAt(life), containing('is required'));
  await field(life).fill('86400');
  await page.keyboard.press('Enter');
  await sees('Saved asked.');
  t.hasStrict(await ask('GET', path), { gateway: true, rewrite_urls: false, idempotency_header: 'Idempotency-Key' });
});

t.test('a saved upstream keeps its lookups, and the page of a job shows its doubt', async (t) => {
  const path = '/admin/upstreams/searched';
  const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/me?ref={key}', list: '' }];
  const retry = { base_ms: 1, cap_ms: 1 };
  await ask('PUT', path, {
    base_url: api.url,
    allow_private_addresses: true,
    idempotency_header: null,
    retry,
    lookups,
  });
  await page.goto(`${url}/#/upstreams/searched?edit`);
  await page.getByRole('heading', { name: 'searched' }).waitFor();
  await page.getByText('More settings').click();
  const others = field('Other fields, as JSON');
  await others.fill(JSON.stringify({ ...JSON.parse(await others.inputValue()), connect_timeout_ms: 600 }));
  await field('Address').press('Enter');
  await sees('Saved searched.');
  t.hasStrict(await ask('GET', path), { lookups, connect_timeout_ms: 600, pace: 'auto' });

  const item = { idempotency_key: 'order-1', upstream: 'searched', path: '/orders', body: { ref: 'order-1' } };
  const { items } = await ask('POST', '/v1/batches', { items: [item] });
  await page.goto(`${url}/#/jobs/${items[0].job_id}`);
  await sees(/searched for its record 10 times/);
  await press('Cancel');
  await page.getByRole('button', { name: 'Cancel', exact: true }).waitFor({ state: 'detached' });
  await page.getByRole('button', { name: 'Retry…' }).waitFor();
  await press('Retry…');
  await sees(/1 cancelled call may have taken effect/);
  await page.keyboard.press('Escape');
});

t.test('a saved upstream keeps its follow rule, and the page of a job says that the API is working', async (t) => {
  const path = '/admin/upstreams/later';
  const { rules } = following({ every_s: 0.5, for_s: 7200 });
  await ask('PUT', path, { ...withKeys, base_url: api.url, allow_private_addresses: true, rules });
  await page.goto(`${url}/#/upstreams/later?edit`);
  await page.getByRole('heading', { name: 'later' }).waitFor();
  await page.getByText('More settings').click();
  const others = field('Other fields, as JSON');
  const shown = JSON.parse(await others.inputValue());
  const added = { status: 409, then: 'success' };
  await others.fill(JSON.stringify({ ...shown, rules: [...shown.rules, added] }));
  await field('Address').press('Enter');
  await sees('Saved later.');
  t.same((await ask('GET', path)).rules, [...rules, added]);

  const item = { idempotency_key: 'document-1', upstream: 'later', path: '/documents', body: {} };
  const { items } = await ask('POST', '/v1/batches', { items: [item] });
  await page.goto(`${url}/#/jobs/${items[0].job_id}`);
  await sees(/accepted 202/);
  await sees(/Last poll of its operation, .*the API is working/);
  await ask('POST', '/v1/jobs/cancel', { filter: { upstream: 'later' } });
  await sees(/the work may go on/);
});

t.test(
  'the time to try has a field, survives an edit of the JSON, and shows the refusal for an old worker',
  async (t) => {
    const label = 'Keep trying a failing call for, in seconds';
    const path = '/admin/upstreams/timed';
    const retry = async () => (await ask('GET', path)).retry as Record<string, number>;
    const save = async () => {
      await field('Address').press('Enter');
      await sees('Saved timed.');
      await page.reload();
    };
    await ask('PUT', path, { base_url: 'https://api.example.test', idempotency_header: null, retry: { for_s: 600 } });
    await page.goto(`${url}/#/upstreams/timed?edit`);
    await page.getByRole('heading', { name: 'timed' }).waitFor();
    t.equal(await field(label).inputValue(), '600');
    await page.getByText('More settings').click();
    t.notMatch(await field('Other fields, as JSON').inputValue(), 'for_s');
    await field('Other fields, as JSON').fill('{ "retry": { "max_attempts": 7 } }');
    await save();
    t.hasStrict(await retry(), { for_s: 600, max_attempts: 7 });

    await field(label).fill('a day');
    await field(label).press('Enter');
    t.match(await errorAt(label), /number/);

    await field(label).fill('');
    await save();
    t.hasStrict(await retry(), { for_s: null, max_attempts: 7 });
    t.hasStrict(await ask('GET', path), { outage: { failures: 10 } }, 'a removed field gets its default, not null');
  },
);

t.test('no script has failed, and the policy has blocked nothing', async (t) => {
  t.same(
    errors.filter((error) => !/status of 4\d\d/.test(error)),
    [],
  );
});
