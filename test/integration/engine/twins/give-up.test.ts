/** A worker decides in TypeScript when a failing job gives up. Reports say in SQL when it will, and whether `for_s` would help. */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { hasTime } from '../../../../src/engine/decisions/outcome/give-up.ts';
import { readFailureGroups } from '../../../../src/features/failures/queries.ts';
import { useIntake } from '../../../support/intake.ts';
import { lost, response, usePackedJobs } from '../../../support/packed-jobs.ts';
import { seed } from '../../../support/seed.ts';

t.test('`gives_up_at` is the last millisecond in which the worker allows a call', async (t) => {
  const { database, putUpstream, submit } = await useIntake(t);
  await submit([{ idempotency_key: 'usual' }, { idempotency_key: 'own', max_attempts: 3 }]);
  const since = fc.date({ min: new Date('2020-01-01'), max: new Date('2050-01-01'), noInvalidDate: true });
  const property = fc.asyncProperty(fc.option(fc.nat(604_800)), since, async (for_s, since) => {
    const upstream = { retry: for_s === null ? {} : { for_s } };
    await putUpstream('api', upstream);
    const jobs = await database.query(
      `select max_attempts as "maxAttempts", ${fn}.gives_up_at(id, $1) as "givesUpAt" from sluice.jobs`,
      [since],
    );
    assert.equal(jobs.length, 2);
    for (const { maxAttempts, givesUpAt } of jobs) {
      const job = { maxAttempts, failingAgeMs: (givesUpAt ?? since) - since };
      assert.deepEqual([hasTime(job, upstream), hasTime(job, upstream, 1)], [givesUpAt !== null, false]);
    }
  });
  const examples = [null, 0, 1].map((for_s) => [for_s, new Date(0)]);
  await t.resolves(fc.assert(property, { seed, numRuns: 15, examples }));
});

const refused = { kind: 'not_sent', error: 'refused', code: 'ECONNREFUSED' };
const failures = {
  'no connection': [refused],
  'no connection, and attempts of its own': [refused, { max_attempts: 1 }],
  'a lost response': [lost],
  'a 503': [response(503)],
  'a rule that means unavailable': [response(521)],
};

t.test('with one attempt, the report of failures knows whether `for_s` would keep a job', async (t) => {
  const store = await usePackedJobs(t, { rules: [{ status: [521], then: 'unavailable' }] });
  for (const [name, [result, fields]] of Object.entries(failures)) {
    const jobAfterCall = async (for_s: number) => {
      const key = `k${store.ids.size}`;
      await store.define({ retry: { max_attempts: 1, for_s } });
      await store.add({ idempotency_key: key, ...fields });
      t.strictSame(await store.names(result), [key]);
      const job = await store.job(key);
      // The next call must meet neither this job nor an outage.
      if (job.state !== 'failed') await store.act(key, 'cancel');
      await store.database.query('delete from sluice.targets');
      return job;
    };
    const [{ forSeconds }] = await readFailureGroups(store.database, 'default', (await jobAfterCall(0)).batch_id);
    t.equal((await jobAfterCall(3_600)).state === 'failed', forSeconds === null, name);
  }
});
