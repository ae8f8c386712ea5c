/** Which live calls without a valid API key need a person, and so raise an alert. */

import t, { type Test } from 'tap';
import { WorkJournal } from '../../../../src/engine/io/journal/work-journal.ts';
import { createApiKey, deleteApiKey } from '../../../../src/features/access/api-keys.ts';
import { HistoryWriter } from '../../../../src/features/history/history-writer.ts';
import { takeSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { apiKeyText, secretBytes } from '../../../../src/system/api-key.ts';
import { systemClock as clock } from '../../../../src/system/clock.ts';
import { Metrics } from '../../../../src/system/metrics.ts';
import { createTestApp } from '../../../support/app.ts';
import { createCountedDatabase } from '../../../support/counted-clock.ts';
import { testLogger } from '../../../support/log.ts';
import { findProblems } from '../../../support/overview-problems.ts';
import { thisFile } from '../../../support/this-file.ts';

const { database } = await createCountedDatabase(thisFile);

async function setup(t: Test, upstream: string, adminKey?: string) {
  const logger = testLogger();
  const journal = new WorkJournal({ metrics: new Metrics(), logger, clock });
  journal.knowUpstream(upstream);
  const { app } = await createTestApp(t, database, { adminKey, journal });
  const writer = new HistoryWriter({ database, clock, logger, calls: journal.calls });
  return {
    /** Makes ten calls. Returns their status, and the problems afterwards. */
    async callWith(headers: Record<string, string>) {
      let status = 0;
      for (let i = 0; i < 10; i += 1)
        status = (await app.inject({ url: `/gateway/${upstream}/a`, headers })).statusCode;
      await writer.writeCalls();
      const problems = findProblems(await takeSnapshot(database), new Date()).filter(
        (each) => each.upstream === upstream,
      );
      return [status, ...problems.map(({ needs_action, title }) => `${needs_action ? 'action' : 'notice'}: ${title}`)];
    },
  };
}

t.test('unknown keys cause only a notice, and do not hide a key that was revoked in the last week', async (t) => {
  const { callWith } = await setup(t, 'api', 'bootstrap-key-of-the-tests');
  const { id, key } = await createApiKey({ database }, { name: 'shop', tenant: 'acme', scopes: ['submit'] });
  await deleteApiKey({ database }, id);
  const notice = (calls: number) => [401, `notice: ${calls} recent live calls to api were refused (unauthorized).`];
  t.strictSame(await callWith({}), notice(10));
  t.strictSame(await callWith({ 'x-api-key': apiKeyText(id, Buffer.alloc(secretBytes)) }), notice(20));
  const action = [401, 'action: 10 recent live calls to api were refused (key_revoked).'];
  t.strictSame(await callWith({ 'x-api-key': key }), action);
  await database.query(`update sluice.revoked_keys set revoked_at = now() - interval '8 days'`);
  t.strictSame(await callWith({ 'x-api-key': key }), action, 'later calls do not count');
});

t.test('a page of another site causes only a notice at a service without keys', async (t) => {
  const { callWith } = await setup(t, 'open');
  t.strictSame(await callWith({ 'sec-fetch-site': 'cross-site' }), [
    403,
    'notice: 10 recent live calls to open were refused (unauthorized).',
  ]);
});
