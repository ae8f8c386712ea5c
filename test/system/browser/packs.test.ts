/** A person retries the held jobs of a pack in Chromium. */
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { listen } from '../../support/listen.ts';
import { startService } from '../../support/service.ts';
import { openBrowser } from './browser.ts';

/** A pack of 20 jobs has lost its response. */
async function useHeldPack(t) {
  t.setTimeout(120_000);
  const calls: string[] = [];
  const api = createServer(async (request, response) => {
    calls.push(`${request.headers['idempotency-key']} ${await text(request)}`);
    if (calls.length === 1) request.socket.destroy();
    else response.end();
  });
  const { connectionString } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  await client.putUpstream('crm', `http://127.0.0.1:${await listen(t, api)}`, {
    idempotency_header: 'Idempotency-Key',
    retry: { max_attempts: 1 },
    packs: [{ method: 'POST', path: '/bulk', items: '', max_items: 20, unlisted: 'success' }],
  });
  const { batch_id: id } = await client.submit(
    'crm',
    Array.from({ length: 20 }, (_, n) => ({ idempotency_key: `event-${n}`, method: 'POST', path: '/bulk', body: [n] })),
  );
  return { url, client, calls, id };
}

t.test('a retry of all held jobs repeats their pack with the same key and bytes', async (t) => {
  const { url, client, calls, id } = await useHeldPack(t);
  const { page, errors, sees } = await openBrowser(t, { width: 1280, height: 800 });
  await page.goto(`${url}/#/jobs?state=held`);
  await page.getByRole('link', { name: /event-19$/ }).click();
  await sees('The job is held with its whole pack.');
  t.equal(await page.getByRole('button', { name: 'Retry…' }).count(), 0);

  await page.goto(`${url}/#/jobs?state=held`);
  const name = 'Retry all matching held jobs';
  await page.getByRole('button', { name: `${name}…` }).click();
  await page.getByRole('dialog').getByRole('button', { name }).click();
  await sees('Retried 20 of 20 jobs.');
  await client.waitForBatch(id);
  t.same(calls, [calls[0], calls[0]]);
  t.same(errors, []);
});

t.test("a key without the scope admin repeats the pack from a job's page", async (t) => {
  const { url, client, calls, id } = await useHeldPack(t);
  const body = { name: 'app', tenant: 'default', scopes: ['submit', 'read'] };
  const { key } = await client.call<{ key: string }>('POST', '/admin/api-keys', { body });
  const { page, sees } = await openBrowser(t, { width: 1280, height: 800 });
  await page.addInitScript(`sessionStorage['sluice-api-key'] = '${key}'`);
  await page.goto(`${url}/#/jobs?state=held`);
  await page.getByRole('link', { name: /event-19$/ }).click();
  const name = 'Retry the whole pack';
  await page.getByRole('button', { name: `${name}…` }).click();
  await page.getByRole('dialog').getByRole('button', { name }).click();
  await sees('20 jobs will run again');
  await client.waitForBatch(id);
  t.same(calls, [calls[0], calls[0]]);
});
