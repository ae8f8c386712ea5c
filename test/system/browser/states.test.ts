/** Each condition is staged against a real service. Every page that shows the object has to show the same state and cause. */
import t, { type Test } from 'tap';
import type { Condition } from '../../../src/clients/library/generated/api-types.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { encryptionEnv } from '../../support/oauth-accounts.ts';
import { containing, strictly } from '../../support/patterns.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser, timeZone } from './browser.ts';

expectError(t, /their lanes? stop/);

/** By the name of the upstream, its limit and its batch: the state in the API, its word on a page, and its cause. */
const staged = {
  crm: ['stopped', 'stopped', /^crm refuses all calls \(401: The token <b>expired<\/b>\)\.$/],
  mail: ['cooling', 'cooling', /^mail is cooling until .* \(429, Retry-After 900\)\.$/],
  maps: ['slowed', 'slowed', /^Calls to maps are slowed to 6 per hour/],
  bank: ['paused', 'paused', /^The upstream bank is paused\.$/],
  stock: ['outage', 'outage', /^stock is down/],
  search: ['exhausted', 'waiting for quota', /^The quota of search is used up until/],
  shop: ['completed_with_failures', 'completed with failures', /^2 jobs failed\.$/],
} as const;
type Name = keyof typeof staged;
const names = Object.keys(staged) as Name[];

async function setup(t: Test) {
  const { database, connectionString } = await createTestDatabase(t);
  const upstream = await useUpstream(t, {
    rules: [
      { path: '/crm', answer: { status: 401, body: '{"message":"The token <b>expired</b>"}' } },
      { path: '/mail', answer: { status: 429, headers: [['Retry-After', '900']] } },
      { path: '/stock', answer: { status: 503 } },
      { path: '/token', answer: { status: 400, body: '{"error":"invalid_grant"}' } },
      { path: '/shop', times: 2, answer: { status: 422 } },
    ],
  });
  const { url, client } = await startService(t, { databaseUrl: connectionString, env: encryptionEnv });
  /** Resolves when the batch is in its condition. */
  const stage = async (name: Name) => {
    await client.putUpstream(name, upstream.url, { paused: name === 'bank', retry: { max_attempts: 50 } });
    await client.putRateLimit(name, { limit: name === 'search' ? 2 : 1_000, per: 3_600, upstreams: [name] });
    if (name === 'maps') {
      // So slow that no call starts, and nothing changes the pace.
      await database.query(
        `insert into sluice.targets (kind, name, per_second, pace_since, pace_status, last_start_at, pace_until, memory)
         values ('upstream', 'maps', 1.0 / 600, now(), 429, now(), now() + interval '1 hour', '{}')`,
      );
    }
    const items = Array.from({ length: 20 }, (_, n) => ({ idempotency_key: `${name}-${n}`, path: `/${name}` }));
    const { batch_id: id } = await client.submit(name, items, { name: `${name}.csv` });
    const read = async () => (await client.call<{ condition: Condition }>('GET', `/v1/batches/${id}`)).condition;
    await eventually(`${name} is ${staged[name][0]}`, async () => (await read()).state === staged[name][0]);
    return { name, id, read };
  };
  /** Of the two accounts of `books`, `zenith` has lost its grant. Resolves with the id of their batch. */
  const revokeGrant = async () => {
    await client.putUpstream('books', upstream.url, { accounts: 'optional' });
    const grant = { type: 'oauth2_refresh_token', token_url: `${upstream.url}/token`, client_id: 'app' };
    const accounts = { acme: {}, zenith: { credentials: { ...grant, refresh_token: 'revoked' } } };
    for (const [key, body] of Object.entries(accounts)) {
      await client.call('PUT', `/admin/upstreams/books/accounts/${key}`, { body });
    }
    const items = Object.keys(accounts).map((key) => ({ idempotency_key: key, path: '/books', partition_key: key }));
    return (await client.submit('books', items, { name: 'books.csv' })).batch_id;
  };
  return { url, client, upstream, stage, revokeGrant };
}

/** A stop adds its next try, whose time moves on. */
function withoutAdvice(cause: string): string {
  return cause.replace(/ Sluice tries again (at|as) .*/, '');
}

function localTime(at: string): string {
  const format = (time: Date, options: Intl.DateTimeFormatOptions) =>
    time.toLocaleString('en-GB', { ...options, timeZone });
  const [day, today] = [new Date(at), new Date()].map((time) =>
    format(time, { day: 'numeric', month: 'short' }).replace('Sept', 'Sep'),
  );
  return `${day === today ? '' : `${day}, `}${format(new Date(at), { timeStyle: 'short' })}`;
}

// In CI, other tests use the processors too.

t.test('every page shows the same state and cause', async (t) => {
  t.setTimeout(300_000);
  const { url, client, upstream, stage, revokeGrant } = await setup(t);
  const { page, sees, inspect, errors } = await openBrowser(t, { width: 360, height: 780 });
  const open = async (address: string) => {
    await page.goto(`${url}/#/${address}`);
    await page.locator('main:focus').waitFor();
  };

  await t.test('an empty service leads to the first run', async (t) => {
    await page.goto(url);
    await sees('No API is set up yet');
    t.equal(await page.getByText('All is well').count(), 0);
    t.equal(await page.getByRole('link', { name: 'Set up an API' }).getAttribute('href'), '#/start');
    await inspect(t, 'the empty overview');
  });

  const batches = [];
  for (const name of names) batches.push(await stage(name));
  const books = await revokeGrant();
  const causes = new Map<Name, string | null>();
  for (const { name, read } of batches) {
    const { cause: ofBatch, until } = await read();
    const cause = withoutAdvice(ofBatch!);
    t.match(cause, strictly(staged[name][2]));
    causes.set(
      name,
      cause.replace(/until .*? UTC/, () => `until ${localTime(until!)}`),
    );
  }

  await t.test('one revoked grant stands once, and its button opens the form that cures it', async (t) => {
    const problem = page.locator('.problem').filter({ hasText: 'zenith' });
    const times = async (text: string) => (await page.locator('main').innerText()).split(text).length - 1;
    await page.reload();
    for (const address of ['', `batches/${books}`, 'upstreams/books']) {
      if (address !== '') await open(address);
      await problem.locator('a.button.main').waitFor();
      await page
        .getByRole('row')
        .filter({ hasText: address === '' ? 'books.csv' : 'acme' })
        .waitFor();
      t.equal(await times(await problem.getByRole('heading').innerText()), 1, `#/${address} tells it once`);
      t.notMatch(await problem.innerText(), /PUT|PATCH|\/admin\//);
      t.equal(await problem.getByRole('button').count(), 0, 'Resume would not help');
    }
    t.equal(await page.locator('.lead .condition .state').textContent(), 'open', 'the other account can call');
    const accounts = page.getByRole('table', { name: /^Accounts/ }).locator('td:first-child');
    t.same(await accounts.allTextContents(), ['zenith', 'acme']);
    await inspect(t, 'an API');

    await problem.locator('a.button.main').click();
    await page.getByRole('button', { name: 'Save and continue' }).click();
    await sees('Enter the new value.');
    await inspect(t, 'the form for new credentials');
    upstream.script({ path: '/token', answer: { body: '{"access_token":"fresh","token_type":"Bearer"}' } });
    await page.getByLabel('Refresh token').fill('renewed');
    await page.keyboard.press('Enter');
    await sees('Saved zenith.');
    t.equal((await client.waitForBatch(books)).jobs.succeeded, 2);
    t.match(upstream.log.requests.findLast(({ path }) => path === '/token')!.body, /refresh_token=renewed/);
  });

  type Kind = 'upstream' | 'limit' | 'batch';
  /** Failures concern only the batch, and a used quota does not concern the upstream. */
  const isOpen = (kind: Kind, name: Name) =>
    (name === 'shop' && kind !== 'batch') || (name === 'search' && kind === 'upstream');
  /** @param isBrief the page tells the cause on the card of a problem, or not at all */
  const check = async (t: Test, area: ReturnType<typeof page.locator>, kind: Kind, name: Name, isBrief = false) => {
    const condition = area.locator('.condition').first();
    t.same(
      [
        await condition.locator('.state').textContent(),
        ...(await condition.locator('.cause').allTextContents()).map(withoutAdvice),
      ],
      isOpen(kind, name) ? ['open'] : [staged[name][1], ...(isBrief ? [] : [causes.get(name)])],
      `the ${kind} ${name}`,
    );
  };
  const checkTable = async (t: Test, caption: RegExp, kind: Kind, shown: readonly Name[], isBrief = false) => {
    for (const name of shown) {
      const has = page.getByRole('link', { name: kind === 'batch' ? `${name}.csv` : name, exact: true });
      await check(t, page.getByRole('table', { name: caption }).getByRole('row').filter({ has }), kind, name, isBrief);
    }
  };
  const fits = async (t: Test) => {
    const outside = `[...document.querySelectorAll('td > *')]
      .filter((each) => each.getBoundingClientRect().right > each.parentElement.getBoundingClientRect().right + 1)
      .map((each) => each.textContent)`;
    t.same(await page.evaluate(outside), [], 'nothing sticks out of its cell');
  };

  await t.test('the overview leads to all problems, whose times are local', async (t) => {
    await open('');
    await checkTable(t, /^APIs/, 'upstream', names.slice(0, -1), true);
    await checkTable(t, /^Rate limits/, 'limit', names, true);
    await checkTable(t, /^Latest batches/, 'batch', names.slice(-4), true);
    await fits(t);
    await page.getByRole('link', { name: /^Show all \d+ problems/ }).click();
    for (const name of ['crm', 'mail', 'stock', 'bank', 'maps'] as const) {
      await page.getByRole('heading', { name: causes.get(name)!, exact: true }).waitFor();
    }
    t.match(await page.locator('.problem h2 time').first().getAttribute('title'), /^[\d-]{10} [\d:]{8} UTC$/);
  });

  await t.test('APIs, the troubled ones first', async (t) => {
    await open('upstreams');
    await checkTable(t, /^APIs/, 'upstream', names);
    const listed = await page.locator('td:first-child > a').allTextContents();
    t.same(
      listed.filter((name) => name !== 'books'),
      ['crm', 'bank', 'mail', 'maps', 'stock', 'shop', 'search'],
    );
    await fits(t);
    await inspect(t, 'APIs');
  });

  await t.test('Limits', async (t) => {
    await open('limits');
    await checkTable(t, /^Rate limits/, 'limit', names);
    await fits(t);
    await inspect(t, 'Limits');
  });

  await t.test('Resume asks before it ends a cooldown', async (t) => {
    for (const [address, place] of [
      ['problems', page.locator('.problem').filter({ hasText: 'mail is cooling' })],
      ['upstreams', page.getByRole('row').filter({ hasText: 'mail is cooling' })],
      ['upstreams/mail', page.locator('.heading')],
    ] as const) {
      await open(address);
      await place.getByRole('button', { name: 'Resume…' }).click();
      t.match(await page.getByRole('dialog').textContent(), containing(causes.get('mail')!));
      await page.getByRole('button', { name: 'Keep as it is' }).click();
    }
  });

  await t.test('a failed job shows its request in the list, and the name of its batch', async (t) => {
    await open('dead-letters');
    await sees('POST /shop');
    await fits(t);
    await page.getByRole('link', { name: 'See one' }).click();
    await sees('Batch shop.csv');
  });

  await t.test('Workers', async (t) => {
    await open('workers');
    await checkTable(t, /^APIs/, 'upstream', names.slice(0, -2));
    await checkTable(t, /^Rate limits/, 'limit', ['search']);
    await inspect(t, 'Workers');
  });

  await t.test('the list of batches', async (t) => {
    await open('batches');
    await checkTable(t, /^Batches/, 'batch', names);
    const parts = page.getByRole('row').filter({ hasText: 'shop.csv' }).getByRole('progressbar').locator('span');
    t.same(await parts.evaluateAll((all) => all.map((part) => `${part.className} ${part.style.width}`)), [
      'succeeded 90%',
      'failed 10%',
    ]);
    await fits(t);
  });

  for (const { name, id } of batches) {
    await t.test(`the pages of ${name}`, async (t) => {
      for (const [kind, address] of [
        ['batch', `batches/${id}`],
        ['limit', `limits/${name}`],
        ['upstream', `upstreams/${name}`],
      ] as const) {
        await open(address);
        t.equal(
          await page.locator('.lead .condition .state').textContent(),
          isOpen(kind, name) ? 'open' : staged[name][1],
        );
        if (!isOpen(kind, name))
          await page.locator('.cause, .problem h2').getByText(causes.get(name)!.slice(0, -1)).first().waitFor();
      }
    });
  }

  await t.test('a batch offers Resume for an account that a rule has stopped', async (t) => {
    await client.putUpstream('desk', upstream.url, { accounts: 'optional', rules: [{ status: 401, then: 'stop' }] });
    await client.call('PUT', '/admin/upstreams/desk/accounts/west', {
      body: { credentials: { type: 'bearer', token: 'expired-token' } },
    });
    const items = [{ idempotency_key: 'desk', path: '/crm', partition_key: 'west' }];
    const { batch_id } = await client.submit('desk', items);
    await page.goto(`${url}/#/batches/${batch_id}`);
    const problem = page.locator('.problem').filter({ hasText: 'west' });
    await problem.getByRole('link', { name: 'Enter new credentials' }).waitFor();
    t.equal(await problem.getByRole('button', { name: 'Resume' }).count(), 1);
  });

  t.same(errors, [], 'the console shows no error');

  await t.test('an old answer never says that all is well', async (t) => {
    const json = {
      ...(await client.call<object>('GET', '/admin/overview')),
      failing_jobs: 0,
      status: 'ok',
      problems: [],
      more_problems: 0,
    };
    await page.route('**/admin/overview', (route) => route.fulfill({ json }));
    await open('');
    await sees('All is well');
    await open('limits');
    await page.getByRole('table', { name: 'Queues' }).waitFor();

    // No request is answered from now on.
    await page.route('**/admin/**', () => undefined);
    await page.clock.setSystemTime(Date.now() + 60_000);
    await open('');
    await sees('Waiting for an answer from Sluice');

    await page.route('**/admin/**', (route) => route.abort());
    await open('limits');
    await sees(/Sluice does not answer.*The page shows the state of/);
    t.equal(await page.locator('.notice').count(), 1, 'two lists fail, and the page says so once');
    await open('');
    await sees('Action is needed');
  });
});
