import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startSluice } from 'sluice/testing';
import { openPool, startSync } from './app.mjs';
import { saveContact } from './store.mjs';

test('the CRM gets the newest value and one welcome, and each event ends', { timeout: 120_000 }, async (t) => {
  const applied = [];
  let failures = 1;
  const crm = createServer(async (request, response) => {
    const body = await json(request);
    const reply = (code, data) => response.writeHead(code, { 'content-type': 'application/json' }).end(data);
    if (failures-- > 0) return reply(500, '{}');
    if (body.plan === 'gold') return reply(422, '{ "id": "error-1", "message": "no such plan" }');
    applied.push(`${request.method} ${request.url} ${body.plan ?? body.to}`);
    reply(200, '{ "id": "crm-1" }');
  });
  await once(crm.listen(0, '127.0.0.1').unref(), 'listening');
  const sluice = await startSluice({
    definitions: new URL('sluice.yaml', import.meta.url),
    env: { CRM_URL: `http://127.0.0.1:${crm.address().port}` },
    secrets: { CRM_KEY: 'key-of-the-test' },
  });
  const pool = openPool(await sluice.createDatabase());
  await pool.query(readFileSync(new URL('schema.sql', import.meta.url), 'utf8'));

  await saveContact(pool, 'ada', { plan: 'trial' });
  await saveContact(pool, 'ada', { plan: 'paid' });
  await saveContact(pool, 'bob', { plan: 'gold' });
  await saveContact(pool, '..', { plan: 'paid' }); // Sluice rejects this path.
  const stopSync = startSync(pool, sluice.client);
  t.after(async () => {
    await stopSync();
    await pool.end();
    await sluice.stop();
  });
  const unfinished = `SELECT FROM outbox WHERE state IN ('new', 'accepted', 'duplicate')`;
  while ((await pool.query(unfinished)).rowCount > 0) await sleep(50);

  assert.deepEqual(applied, ['PUT /contacts/ada paid', 'POST /welcomes crm-1']);
  const { rows } = await pool.query('SELECT state, detail FROM outbox ORDER BY position');
  assert.equal(rows.map(({ state }) => state).join(' '), 'cancelled succeeded failed rejected succeeded');
  assert.equal(rows[0].detail, 'superseded');
  assert.equal(rows[2].detail, 'no such plan');
});
