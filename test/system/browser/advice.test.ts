/** The buttons of the dashboard follow the step of the service, in Chromium. */
import t from 'tap';
import { noticeRestore } from '../../../src/engine/io/definitions/restored.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

t.test('a person decides failed jobs in doubt, lets Sluice search, and reads the rate of a bucket', async (t) => {
  t.setTimeout(180_000);
  const api = await useUpstream(t, {
    rules: [
      { path: '/orders', answer: { status: 500 } },
      { path: '/found*', answer: { body: '[{"ref":"b"},{"ref":"c"}]' } },
    ],
  });
  const { connectionString } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  await client.putUpstream('shop', api.url, { idempotency_header: 'Idempotency-Key', retry: { max_attempts: 1 } });
  await client.putRateLimit('bucket', { algorithm: 'token_bucket', limit: 10, per: 1, burst: 18, upstreams: ['shop'] });
  const items = ['a', 'b', 'c'].map((ref) => ({ idempotency_key: ref, path: '/orders', body: { ref } }));
  const { batch_id: id } = await client.submit('shop', items);
  await client.waitForBatch(id);
  const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/found?ref={key}', list: '' }];
  await client.putUpstream('shop', api.url, { idempotency_header: null, lookups });
  const cancelled = await client.submit('shop', [
    { idempotency_key: 'd', path: '/later', run_at: new Date(Date.now() + 3_600_000).toISOString() },
  ]);
  await client.call('POST', `/v1/batches/${cancelled.batch_id}/cancel`);

  const { page, errors, sees } = await openBrowser(t, { width: 1280, height: 800 });
  const confirm = async (name: string) => {
    await page.getByRole('button', { name: `${name}…` }).click();
    await page.getByRole('dialog').getByRole('button', { name }).click();
  };
  await page.goto(`${url}/#/batches/${id}`);
  await sees('Sluice look for each record');
  t.equal(await page.getByRole('button', { name: /^Retry/ }).count(), 0);
  await page.getByRole('link', { name: 'Decide these calls' }).click();
  await page.getByLabel('Answer for a').fill('{}');
  await confirm('Record that 1 call went through');
  await sees('Recorded 1 of 1 job.');

  await page.goto(`${url}/#/batches/${id}`);
  await sees('2 jobs failed with 500');
  await confirm('Let Sluice search');
  await eventually('all have succeeded', async () => (await client.batch(id)).jobs.succeeded === 3);
  t.equal(api.log.requests.filter(({ path }) => path === '/orders').length, 3);

  await page.goto(`${url}/#/jobs/${cancelled.items[0]!.job_id}`);
  await sees('Retry only if you still want the calls.');
  await page.goto(`${url}/#/limits`);
  await sees('of 18 at once, then 10 per 1 s');
  t.same(errors, []);
});

t.test('the dashboard says that failures were replaced, and from when a search proves an absence', async (t) => {
  t.setTimeout(180_000);
  const api = await useUpstream(t, {
    rules: [
      { path: '/wrong', answer: { status: 422 } },
      { path: '/lost', answer: { status: 500 } },
    ],
  });
  const { connectionString } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  await client.putUpstream('shop', api.url, { idempotency_header: null });
  const run = async (items: Parameters<typeof client.submit>[1]) => {
    const { batch_id } = await client.submit('shop', items);
    await eventually('a conclusion', async () => (await client.batch(batch_id)).conclusion !== null);
    return batch_id;
  };
  const replaced = await run(['a', 'b'].map((key) => ({ idempotency_key: key, path: '/wrong' })));
  await run(['a', 'b'].map((key) => ({ idempotency_key: `${key}2`, path: '/right', replaces: key })));
  await run([{ idempotency_key: 'c', path: '/lost' }]);
  const held = await run([{ idempotency_key: 'd', path: '/lost' }]);
  const time = (await client.batch(held)).advised_requests!.find((each) => each.search_after)!.search_after;

  const { page, errors, sees } = await openBrowser(t, { width: 1280, height: 800 });
  await page.goto(`${url}/#/held`);
  await sees('that it exists proves nothing');
  const shown = page.locator('p', { hasText: 'proves no absence' }).locator('time');
  t.equal(await shown.getAttribute('datetime'), time, 'the time of the latest call');
  await page.goto(`${url}/#/batches/${replaced}`);
  await sees('2 unsuccessful jobs were replaced, and the replacements have succeeded.');
  await page.goto(`${url}/#/batches`);
  await sees('2 failed, and replaced');
  t.same(errors, []);
});

t.test('after a restore, the overview offers both ways to resume', async (t) => {
  const api = await useUpstream(t);
  const { connectionString, database } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  await client.putUpstream('shop', api.url, { idempotency_header: null });
  const { page, errors } = await openBrowser(t, { width: 1280, height: 800 });
  for (const [name, state] of [
    ['Check and resume', 'held'],
    ['Send without a check', 'succeeded'],
  ]) {
    await noticeRestore(database, true);
    const { items } = await client.submit('shop', [{ idempotency_key: state, body: {} }]);
    await page.goto(`${url}/#/`);
    await page.getByRole('button', { name: `${name}…` }).click();
    await page.getByRole('dialog').getByRole('button', { name }).click();
    await client.waitForJob(items[0].job_id, 60_000, (job) => job.state === state);
    await eventually('the end of the pause', async () => !(await noticeRestore(database, false)));
  }
  t.equal(api.log.requests.length, 1);
  t.same(errors, []);
});
