/** The file of a batch: stored byte for byte, for its tenant alone, and as long as the batch. */

import { createHash, randomBytes } from 'node:crypto';
import t from 'tap';
import { findFile, partsOf } from '../../../../src/features/batch-files/batch-files.ts';
import { retentionRound } from '../../../../src/features/retention/retention.ts';
import { largestFileBytes } from '../../../../src/system/file-limit.ts';
import { createTestApp } from '../../../support/app.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { strictly } from '../../../support/patterns.ts';
import { tenantClient } from '../../../support/tenants.ts';
import { thisFile } from '../../../support/this-file.ts';

const { database } = await createTestDatabase(thisFile);
const app = await createTestApp(thisFile, database, { adminKey: 'the-key-of-the-operator' });
const owner = await tenantClient({ database, app }, 'owner');

/** Its only item is rejected, so it has ended. */
async function newBatch(): Promise<{ id: string; path: string }> {
  const { body } = await owner.send<{ batch_id: string }>('POST', '/v1/batches', { body: { items: [{}] } });
  return { id: body.batch_id, path: `/v1/batches/${body.batch_id}/file` };
}

function put(url: string, payload: Buffer | string, { key = owner.key, type = 'application/octet-stream' } = {}) {
  return app.app.inject({
    method: 'PUT',
    url,
    payload,
    headers: { authorization: `Bearer ${key}`, 'content-type': type },
  });
}

function get(url: string, key = owner.key) {
  return app.app.inject({ url, headers: { authorization: `Bearer ${key}` } });
}

t.test('a file of several parts comes back byte for byte, with its settings and harmless headers', async (t) => {
  const { path } = await newBatch();
  t.same((await get(`${path}/info`)).json(), { file: null });
  t.equal((await get(path)).statusCode, 404);
  const bytes = randomBytes(1_200_000);
  const stored = await put(`${path}?name=%3Cb%3E.csv&header_row=3&delimiter=%09&add=a%3D/id&add=b%3D/x`, bytes);
  const sha256 = createHash('sha256').update(bytes).digest('hex');
  const settings = { name: '<b>.csv', header_row: 3, delimiter: '\t', sheet: null, encoding: null };
  t.same(stored.json(), { file: { ...settings, add: ['a=/id', 'b=/x'], size: bytes.length, sha256 } });
  t.same((await get(`${path}/info`)).json(), stored.json());
  const file = await get(path);
  t.ok(file.rawPayload.equals(bytes));
  t.match(
    file.headers,
    strictly({
      'content-type': 'application/octet-stream',
      'content-disposition': 'attachment',
      'x-content-type-options': 'nosniff',
      'content-security-policy': "sandbox; default-src 'none'",
    }),
  );
});

t.test('a second file replaces all of the first, and a download of the first breaks off', async (t) => {
  const { id, path } = await newBatch();
  await put(`${path}?name=a`, randomBytes(1_200_000));
  const parts = partsOf(database, id, (await findFile(database, 'owner', id))!);
  await parts.next();
  const second = randomBytes(600_000);
  t.match(
    (await put(`${path}?name=b&add=a%3D/id&rows=visible&result=update&method=PUT`, second)).json(),
    strictly({
      file: { name: 'b', add: ['a=/id'], rows: 'visible', result: 'update', method: 'PUT' },
    }),
  );
  await t.rejects(parts.next(), { code: 'conflict' });
  t.ok((await get(path)).rawPayload.equals(second));
});

t.test('another tenant finds nothing, and each route needs its scope', async (t) => {
  const { path } = await newBatch();
  await put(`${path}?name=a`, 'mine');
  const statuses = async (...client: [tenant: string, scopes: Array<'read' | 'submit'>]) => {
    const { key } = await tenantClient({ database, app }, ...client);
    const answers = [await get(path, key), await get(`${path}/info`, key), await put(`${path}?name=b`, 'x', { key })];
    return answers.map(({ statusCode }) => statusCode);
  };
  t.same(await statuses('other', ['read', 'submit']), [404, 404, 404]);
  t.same(await statuses('owner', ['read']), [200, 200, 403]);
  t.equal((await get(path)).body, 'mine');
  t.same(await statuses('owner', ['submit']), [403, 403, 200]);
});

t.test('bad input gets its error, and the stored file stays', async (t) => {
  const { path } = await newBatch();
  await put(`${path}?name=a`, 'mine');
  t.match(
    (await put(`${path}?name=a`, Buffer.alloc(largestFileBytes + 1))).json(),
    strictly({ status: 413, detail: /32 MiB/ }),
  );
  t.match(
    (await put(`${path}?name=a`, '{}', { type: 'application/json' })).json(),
    strictly({ status: 415, detail: /octet/ }),
  );
  t.match((await put(`${path}?name=a`, '')).json(), strictly({ status: 400, detail: /empty/ }));
  for (const query of ['name=', 'name=%00', 'name=a&header_row=0', 'name=a&colour=red']) {
    t.equal((await put(`${path}?${query}`, 'x')).statusCode, 400, query);
  }
  t.equal((await put('/v1/batches/none/file?name=a', 'x')).statusCode, 404);
  t.equal((await get(path)).body, 'mine');
});

t.test('retention deletes the file with its batch', async (t) => {
  const { path } = await newBatch();
  await put(`${path}?name=a`, 'mine');
  for await (const _step of retentionRound(database, { retentionDays: 0, keyRetentionDays: 0 }, 100));
  t.same(await database.query('select part from sluice.batch_files'), []);
});
