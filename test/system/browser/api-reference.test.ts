/** A newcomer opens the API reference, searches it, and presses "Try it out". */
import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { startService } from '../../support/service.ts';
import { thisFile } from '../../support/this-file.ts';
import { openBrowser } from './browser.ts';

const { connectionString } = await createTestDatabase(thisFile);
// Without a worker, no call goes to the example's address.
const { url } = await startService(thisFile, { databaseUrl: connectionString, env: { SLUICE_ROLES: 'api' } });
const viewport = { width: 1280, height: 800 };

// Swagger UI takes seconds to read the document, so the tests share the page.
const { page, errors, sees } = await openBrowser(thisFile, viewport);
await page.goto(`${url}/docs`);
await page.locator('.opblock').first().waitFor();

/** The operations whose heading ends above `bottom`. */
function listed(page, bottom = Number.MAX_SAFE_INTEGER) {
  return page
    .locator('.opblock-summary:visible')
    .evaluateAll(
      (all, bottom) =>
        all
          .filter((each) => each.getBoundingClientRect().bottom <= bottom)
          .map(
            (each) =>
              `${each.querySelector('.opblock-summary-method').textContent} ${each.querySelector('[data-path]').dataset.path}`,
          ),
      bottom,
    );
}

t.test('the first screen has the five requests and the body of a submission', async (t) => {
  t.same((await listed(page, viewport.height)).slice(0, 5), [
    'PUT /admin/upstreams/{name}',
    'PUT /admin/rate-limits/{name}',
    'POST /v1/batches',
    'GET /v1/batches/{batch_id}',
    'GET /admin/rate-windows/{limit}',
  ]);
  const intro = await page.locator('.info pre', { hasText: 'idempotency_key' }).boundingBox();
  t.ok(intro.y + intro.height <= viewport.height, 'the introduction shows a body');

  const submit = page.locator('.opblock-post').first();
  await submit.locator('.opblock-summary-control').click();
  const example = await submit.locator('.opblock-section-request-body pre').first().boundingBox();
  t.ok(example.y + example.height - (await submit.boundingBox()).y <= viewport.height, 'so does the operation');
  t.same(errors, []);
  await submit.locator('.opblock-summary-control').click();
});

t.test('the search finds operations by method, path and summary', async (t) => {
  const all = await listed(page);
  const search = async (phrase) => {
    await page.getByRole('searchbox').fill(phrase);
    return listed(page);
  };
  t.same(await search('DELETE rate-limits'), ['DELETE /admin/rate-limits/{name}']);
  t.same(await search('/v1/batches/{id}/failures'), ['GET /v1/batches/{batch_id}/failures']);
  t.same(await search('submit a batch'), ['POST /v1/batches']);
  t.same(await search('zebra'), []);
  await sees('No operation matches');
  t.same(await search(''), all);
});

t.test('the examples declare an upstream and a limit, and submit a batch to them', async (t) => {
  const tryOut = async (method, path) => {
    const operation = page.locator(`.opblock-${method}`, { has: page.locator(`[data-path="${path}"]`) }).first();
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
