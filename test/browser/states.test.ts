/** Each condition is staged against a real service. Every page that shows the object has to show the same state and cause. */
import t, { type Test } from 'tap';
import type { Condition } from '../../src/client/api-types.ts';
import { createTestDatabase } from '../support/database.ts';
import { eventually } from '../support/eventually.ts';
import { startService } from '../support/service.ts';
import { useUpstream } from '../support/upstream.ts';
import { openBrowser } from './browser.ts';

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
      { path: '/shop', times: 2, answer: { status: 422 } },
    ],
  });
  const { url, client } = await startService(t, { databaseUrl: connectionString });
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
  return { url, stage };
}

// In CI, other tests use the processors too.
t.setTimeout(300_000);

t.test('every page shows the same state and cause', async (t) => {
  t.setTimeout(300_000);
  const { url, stage } = await setup(t);
  const { page, sees, inspect, errors } = await openBrowser(t, { width: 360, height: 780 });
  const open = async (address: string) => {
    await page.goto(`${url}/#/${address}`);
    await page.reload();
  };

  await t.test('an empty service leads to the first run', async (t) => {
    await open('');
    await sees('No API is set up yet');
    t.equal(await page.getByText('All is well').count(), 0);
    t.equal(await page.getByRole('link', { name: 'Set up an API' }).getAttribute('href'), '#/start');
    await inspect(t, 'the empty overview');
  });

  const batches = [];
  for (const name of names) batches.push(await stage(name));
  const causes = new Map<Name, string | null>();
  for (const { name, read } of batches) {
    causes.set(name, (await read()).cause);
    t.match(causes.get(name), staged[name][2]);
  }

  type Kind = 'upstream' | 'limit' | 'batch';
  /** Failures concern only the batch, and a used quota does not concern the upstream. */
  const isOpen = (kind: Kind, name: Name) =>
    (name === 'shop' && kind !== 'batch') || (name === 'search' && kind === 'upstream');
  const check = async (t: Test, place: ReturnType<typeof page.locator>, kind: Kind, name: Name) => {
    const condition = place.locator('.condition').first();
    t.same(
      [await condition.locator('.state').textContent(), ...(await condition.locator('.cause').allTextContents())],
      isOpen(kind, name) ? ['open'] : [staged[name][1], causes.get(name)],
      `the ${kind} ${name}`,
    );
  };
  const checkTable = async (t: Test, caption: RegExp, kind: Kind, shown: readonly Name[]) => {
    for (const name of shown) {
      const has = page.getByRole('link', { name: kind === 'batch' ? `${name}.csv` : name, exact: true });
      await check(t, page.getByRole('table', { name: caption }).getByRole('row').filter({ has }), kind, name);
    }
  };
  const fits = async (t: Test) => {
    const outside = `[...document.querySelectorAll('td > *')]
      .filter((each) => each.getBoundingClientRect().right > each.parentElement.getBoundingClientRect().right + 1)
      .map((each) => each.textContent)`;
    t.same(await page.evaluate(outside), [], 'nothing sticks out of its cell');
  };

  await t.test('the overview', async (t) => {
    await open('');
    await checkTable(t, /^Upstreams/, 'upstream', names.slice(0, -1));
    await checkTable(t, /^Rate limits/, 'limit', names);
    await checkTable(t, /^Latest batches/, 'batch', names.slice(-5));
    for (const name of ['crm', 'mail', 'stock'] as const) {
      await page.getByRole('heading', { name: causes.get(name)!, exact: true }).waitFor();
    }
    await fits(t);
  });

  await t.test('Limits', async (t) => {
    await open('limits');
    await checkTable(t, /^Upstreams/, 'upstream', names);
    await checkTable(t, /^Rate limits/, 'limit', names);
    await page.getByRole('row').filter({ hasText: 'crm refuses' }).getByRole('button', { name: 'Resume' }).waitFor();
    await fits(t);
    await inspect(t, 'Limits');
  });

  await t.test('Resume asks before it ends a cooldown', async (t) => {
    for (const [address, place] of [
      ['', page.locator('.problem').filter({ hasText: 'mail is cooling' })],
      ['limits', page.getByRole('row').filter({ hasText: 'mail is cooling' })],
      ['upstreams/mail', page.locator('main')],
    ] as const) {
      await open(address);
      await place.getByRole('button', { name: 'Resume…' }).click();
      t.match(await page.getByRole('dialog').textContent(), causes.get('mail'));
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
    await checkTable(t, /^Upstreams/, 'upstream', names.slice(0, -2));
    await checkTable(t, /^Rate limits/, 'limit', names.slice(0, -1));
    await inspect(t, 'Workers');
  });

  await t.test('the list of batches', async (t) => {
    await open('batches');
    await checkTable(t, /^Batches/, 'batch', names);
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
        await check(t, page.locator('main'), kind, name);
      }
    });
  }

  t.same(errors, [], 'the console shows no error');
});
