/** The page of an upstream after real live calls. */
import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { privateText, tablesWithPrivateText } from '../../support/private-calls.ts';
import { json, startRecordingApi } from '../../support/recording-api.ts';
import { startService } from '../../support/service.ts';
import { openBrowser } from './browser.ts';

t.test('the page says why live calls are refused, and no text of the API is stored', async (t) => {
  const { database, connectionString } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  const api = await startRecordingApi(t, (response, request) =>
    response
      .writeHead(Number(request.url.slice(1)), { ...json, ...(request.url === '/429' && { 'retry-after': '900' }) })
      .end(JSON.stringify({ message: privateText })),
  );
  const call = async (path: string) =>
    (await fetch(`${url}/gateway/${path}`, { headers: { 'sluice-wait': '240' } })).text();
  await client.putUpstream('crm', api.url);
  await call('crm/200');
  await call('unknown/200');
  await client.putUpstream('crm', api.url, { gateway: true, rewrite_urls: false, timeout_ms: 60_000 });
  for (const status of [200, 200, 401]) await call(`crm/${status}`);
  t.match(await call('crm/429'), new RegExp(`wait_exceeded.*${privateText}`));
  await call('crm/200');

  const { page, sees, inspect, errors } = await openBrowser(t, { width: 390, height: 800 });
  await page.goto(`${url}/#/upstreams/crm`);
  await sees('6 live calls, 4 refused or failed');
  const row = (name: RegExp) => page.getByRole('row', { name }).textContent();
  t.match(await row(/wait_exceeded/), /from Sluice.*crm is cooling/);
  t.match(await row(/forbidden/), /takes no live calls/);
  t.match(await row(/^401/), /from the API.*credentials/);
  await page.getByRole('img', { name: /^Latency in the last hour: median \d/ }).waitFor();
  t.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'));
  await inspect(t, 'the page of an upstream');
  t.strictSame(errors, []);
  t.strictSame(await tablesWithPrivateText(database), []);
  t.strictSame(await database.query(`select from sluice.history where upstream = 'unknown'`), []);
});
