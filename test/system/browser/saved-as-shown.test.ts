/** A form stores what it shows, or says why it stores nothing. A token is renewed in one step. */
import t from 'tap';
import type { RateLimit, Upstream } from '../../../src/clients/library/generated/api-types.ts';
import { eventually } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { containing } from '../../support/patterns.ts';
import { thisFile } from '../../support/this-file.ts';
import { recordingServer } from '../../support/vault-api.ts';
import { useOperator } from './operator.ts';

expectError(t, /their lanes? stop/);

const { url, client, submit, tenantsOf, page, button, field, sees, inspect } = await useOperator(thisFile);
let token = 'tok1';
const api = await recordingServer(thisFile, ({ url, headers, body }) => ({
  status: url === '/open' || headers.authorization === `Bearer ${token}` || body.includes('right-key') ? 200 : 401,
}));

const upstream = (name: string) => client.call<Upstream>('GET', `/admin/upstreams/${name}`);
const link = (name: string) => page.getByRole('link', { name, exact: true });

async function open(address: string): Promise<void> {
  await page.goto('about:blank');
  await page.goto(`${url}/#/${address}`);
}

/** Presses a form's button, and returns the form's errors once its work has ended. */
async function send(name: string): Promise<string> {
  await button(name).click();
  await page.locator('[type=submit][aria-disabled=true]').waitFor({ state: 'detached' });
  return (await page.locator('form .error, form [role=alert]').allTextContents()).join(' ');
}

async function enterApi(name: string): Promise<void> {
  await field('Address').fill(api.url);
  await field('Allow private addresses').check();
  await field('Token').fill('tok1');
  await field('Name').fill(name);
}

for (const preset of ['', 'openai']) {
  t.test(`a refused token is renewed in one step, with or without “Bearer” (${preset || 'no preset'})`, async (t) => {
    const name = `renewed${preset}`;
    await open('start');
    await field('API').selectOption(preset);
    await enterApi(name);
    await send('Continue');
    for (const typed of ['tok2', 'Bearer tok3']) {
      token = typed.replace('Bearer ', '');
      const { items } = await client.submitBatch({
        items: [{ upstream: name, path: '/me', method: 'GET', idempotency_key: `${name}-${token}` }],
      });
      await eventually('the API is stopped', async () => (await upstream(name)).condition.state === 'stopped');
      await open(`upstreams/${name}`);
      await link('Edit the API').click();
      await field('Token').fill(typed);
      await send('Save and continue');
      await sees(`Saved ${name}.`);
      await eventually('the job succeeds', async () => (await client.getJob(items[0]!.job_id!)).state === 'succeeded');
      t.equal(api.calls.at(-1)!.headers.authorization, `Bearer ${token}`);
    }
  });
}

t.test('the settings send “Bearer” once, and lead to the short page', async (t) => {
  await client.putUpstream('pasted', api.url);
  await open('upstreams/pasted?edit');
  await field('Credentials').selectOption('bearer');
  await field('Token').fill(`Bearer ${token}`);
  await send('Save');
  await send('Send the test call');
  t.equal(api.calls.at(-1)!.headers.authorization, `Bearer ${token}`);
  await link('Renew').click();
  await sees('New credentials for pasted');
  await inspect(t, 'new credentials for an API');
});

t.test('the first run names the limit that a deleted API has left', async (t) => {
  await client.putUpstream('again', api.url);
  await client.call('PUT', '/admin/rate-limits/hourly', { body: { limit: 1000, per: 3600, upstreams: ['again'] } });
  await client.call('DELETE', '/admin/upstreams/again');
  await open('start');
  await enterApi('again');
  t.match(await send('Continue'), containing('The limit “hourly”'));
  await client.call('DELETE', '/admin/rate-limits/hourly');
  t.equal(await send('Continue'), '');
});

t.test('another name in the first run does not drop the token', async (t) => {
  await open('start');
  await enterApi('first');
  await send('Continue');
  await button('Back').click();
  await field('Name').fill('second');
  t.match(await send('Continue'), containing('Enter the token again'));
  await field('Token').fill('tok1');
  await send('Continue');
  t.not((await upstream('second')).credentials, null);
});

t.test('a preset sends its token only to the addresses that the page shows', async (t) => {
  await open('start');
  await field('API').selectOption('stripe');
  t.match(await page.locator('form.form').textContent(), containing('https://files.stripe.com'));
  await enterApi('pay');
  t.notMatch(await page.locator('form.form').textContent(), containing('https://files.stripe.com'));
  await send('Continue');
  t.hasStrict(await upstream('pay-files'), { base_url: api.url, allow_private_addresses: true });
});

t.test('the error of a masked field does not quote it', async (t) => {
  await client.putUpstream('masked', api.url);
  await open('upstreams/masked?edit');
  await field('Credentials').selectOption('body');
  await field('Fields').fill('api_key=SECRET123');
  const error = await send('Save');
  t.match(error, containing('JSON'));
  t.notMatch(error, /SECRET/);
});

t.test('a tenant loses an API or an account only after a question that names it', async (t) => {
  await client.putUpstream('crm', api.url, { tenants: ['hr', 'payroll'], paused: true, accounts: 'optional' });
  await client.call('PUT', '/admin/upstreams/crm/accounts/a', { body: { tenant: 'payroll' } });
  await submit('payroll', 1);
  await open('upstreams/crm?account=a');
  await field('Tenant').and(page.locator('input')).fill('payrol');
  t.match(await send('Save'), containing('confirm'));
  await open('upstreams/crm?edit');
  await field('Allowed tenants').fill('hr payrol');
  t.match(await send('Save'), containing('confirm'));
  t.strictSame(await tenantsOf('crm'), ['hr', 'payroll']);
  await page.getByLabel(/^Shut out payroll,/).check();
  await field('Allowed tenants').fill('payrol');
  t.match(await send('Save'), containing('confirm'), 'the tick does not cover a second tenant');
  await page.getByLabel(/^Shut out hr and payroll,/).check();
  t.equal(await send('Save'), '');
  t.strictSame(await tenantsOf('crm'), ['payrol']);
});

t.test('an edited list does not undo the change of a colleague', async (t) => {
  await client.putUpstream('shared', api.url, { tenants: ['hr', 'ads'] });
  await open('upstreams/shared?edit');
  await field('Allowed tenants').fill('hr ads sales');
  await client.call('PATCH', '/admin/upstreams/shared', { body: { tenants: ['hr'] } });
  t.match(await send('Save'), containing('changed'));
  t.strictSame(await tenantsOf('shared'), ['hr']);
  t.equal(await field('Allowed tenants').inputValue(), 'hr');
  await field('Allowed tenants').fill('hr sales');
  t.equal(await send('Save'), '');
  t.strictSame(await tenantsOf('shared'), ['hr', 'sales']);
});

t.test('a list in the JSON shows the change of a colleague, so that a second save keeps it', async (t) => {
  await client.putUpstream('listed', api.url, { resend_paths: ['/a', '/b'] });
  await open('upstreams/listed?edit');
  await page.getByText('More settings').first().click();
  const json = field('Other fields, as JSON').first();
  await json.fill((await json.inputValue()).replace('"/b"', '"/b", "/c"'));
  await client.call('PATCH', '/admin/upstreams/listed', { body: { resend_paths: ['/a'] } });
  t.match(await send('Save'), containing('changed'));
  t.notMatch(await json.inputValue(), '/b');
});

t.test('a test call without a body does not blame a key that goes into the body', async (t) => {
  await client.putUpstream('wiki', api.url, { credentials: { type: 'body', fields: { api_key: 'right-key' } } });
  await open('upstreams/wiki?edit');
  await send('Send the test call');
  const result = await page.locator('.result').textContent();
  t.match(result, containing('had no body'));
  t.notMatch(result, containing('Check the token'));
});

t.test('a test call waits until the settings are saved', async (t) => {
  await client.putUpstream('moved', api.url);
  await open('upstreams/moved?edit');
  await field('Address').fill(`${api.url}/open`);
  const calls = api.calls.length;
  t.match(await send('Send the test call'), containing('Save'));
  t.equal(api.calls.length, calls);
  await send('Save');
  t.equal(await send('Send the test call'), '');
  t.equal(api.calls.length, calls + 1);
});

t.test('a test call passes a backlog, and says once why it cannot', async (t) => {
  await client.putUpstream('busy', api.url, { pace: 'even' });
  const limit = (per: number) =>
    client.call('PUT', '/admin/rate-limits/busy', { body: { limit: 1, per, upstreams: ['busy'] } });
  await limit(1);
  const { batch_id } = await submit('default', 500, { upstream: 'busy', path: '/open' });
  await open('upstreams/busy?edit');
  await field('Path').fill('/open');
  await send('Send the test call');
  t.match(await page.locator('.result').textContent(), containing('The API answered 200'));
  await limit(60);
  await send('Send the test call');
  t.notMatch(await page.locator('.result').textContent(), /rate limit.*spread|spread.*rate limit/);
  await client.call('POST', `/v1/batches/${batch_id}/cancel`);
});

t.test('a test call goes through a FIFO queue, which has no priorities', async (t) => {
  await client.putUpstream('ordered', api.url);
  await client.call('PATCH', '/admin/queues/default', { body: { ordering: 'fifo' } });
  await open('upstreams/ordered?edit');
  await field('Path').fill('/open');
  t.equal(await send('Send the test call'), '');
  t.match(await page.locator('.result').textContent(), containing('The API answered 200'));
});

t.test('a form asks before it loses a change', async (t) => {
  await client.putUpstream('draft', api.url);
  await open('upstreams/draft?edit');
  const timeLimit = field('Time limit of a call, in milliseconds');
  await timeLimit.fill('9000');
  const leave = async (answer: 'accept' | 'dismiss') => {
    await Promise.all([page.waitForEvent('dialog').then((dialog) => dialog[answer]()), link('Activity').click()]);
  };
  await leave('dismiss');
  await page.waitForURL(/\?edit$/);
  t.equal(await timeLimit.inputValue(), '9000');
  await leave('accept');
  await link('Settings').click();
  t.not(await timeLimit.inputValue(), '9000');
});

t.test('a quota needs its period', async (t) => {
  await client.putUpstream('timed', api.url);
  await client.call('PUT', '/admin/rate-limits/timed', { body: { limit: 5, per: 60, upstreams: ['timed'] } });
  await open('limits/timed?edit');
  await field('Calls').fill('7');
  await field('Per seconds').fill('');
  t.match(await send('Save'), containing('is required'));
  t.hasStrict(await client.call<RateLimit>('GET', '/admin/rate-limits/timed'), { limit: 5, per: 60 });
});

t.test('secrets that are removed from the JSON are closed to the accounts', async (t) => {
  await client.putUpstream('closed', api.url, { account_secrets: ['*'] });
  await open('upstreams/closed?edit');
  await page.getByText('More settings').click();
  await field('Other fields, as JSON').fill('{}');
  await field('Credentials').selectOption('bearer');
  await field('Token').fill('tok1');
  t.equal(await send('Save'), '');
  t.strictSame((await upstream('closed')).account_secrets, []);
});
