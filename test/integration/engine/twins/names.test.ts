/** Names and ids that have a special meaning in both SQL and TypeScript. */
import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { callbackKeyPrefix, isCallback } from '../../../../src/engine/model/jobs/callback.ts';
import { isJobLimit, jobLimitName, parentLimit } from '../../../../src/system/job-limit.ts';
import { hasCredential } from '../../../../src/system/request/credential-header.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { seed } from '../../../support/seed.ts';

t.test('both recognise the same callbacks, job limits and tickets', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  const name = fc.string({
    unit: fc.constantFrom(callbackKeyPrefix, 'sluice-', 'jobs', '_'),
    minLength: 1,
    maxLength: 3,
  });
  const limit = fc.oneof(name, name.map(jobLimitName));
  const property = fc.property(
    fc.constantFrom('given', 'derived'),
    name,
    limit,
    async (keySource, idempotencyKey, limit) => {
      const [row] = await database.query(
        `select ${fn}.is_callback($1, $2), ${fn}.is_job_limit($3), ${fn}.parent_limit($3)`,
        [keySource, idempotencyKey, limit],
      );
      assert.equal(row.is_callback, isCallback({ keySource, idempotencyKey }));
      assert.equal(row.is_job_limit, isJobLimit(limit));
      assert.equal(row.parent_limit, parentLimit(limit));
    },
  );
  await t.resolves(fc.assert(property, { seed, numRuns: 60 }));
});

t.test('both recognise the same headers as credentials', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  const ends = 'auth authorization authentication api-key token secret password passphrase passcode cookie session_id';
  const others = 'session jwt honeycomb-team project-key site_key idempotency-key token-type store';
  const names = `${ends} ${others}`.split(' ').map((end) => `x-${end}`);
  const rows = await database.query(`select n from unnest($1::text[]) n where ${fn}.names_credential(n)`, [names]);
  t.strictSame(
    rows.map(({ n }) => n),
    names.filter(hasCredential),
  );
});
