/** A newcomer presses "Try it out" in the API reference, and changes nothing. */
import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { startService } from '../../support/service.ts';
import { openBrowser } from './browser.ts';

t.test('the examples declare an upstream and a limit, and submit a batch to them', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  // Without a worker, no call goes to the example's address.
  const { url } = await startService(t, { databaseUrl: connectionString, env: { SLUICE_ROLES: 'api' } });
  const { page } = await openBrowser(t, { width: 1280, height: 800 });
  await page.goto(`${url}/docs`);
  const tryOut = async (method, path) => {
    const operation = page.locator(`.opblock-${method}`, { has: page.locator(`[data-path="${path}"]`) });
    await operation.locator('.opblock-summary-control').click();
    await operation.getByRole('button', { name: 'Try it out' }).click();
    const [response] = await Promise.all([
      page.waitForResponse((each) => each.request().method() === method.toUpperCase()),
      operation.getByRole('button', { name: 'Execute' }).click(),
    ]);
    t.ok(response.ok(), `${path}: ${response.status()}`);
    return response.json();
  };
  await tryOut('put', '/admin/upstreams/{name}');
  await tryOut('put', '/admin/rate-limits/{name}');
  t.has(await tryOut('post', '/v1/batches'), { counts: { accepted: 2 } });
});
