/** The settle of calls whose responses are too long for the rows of their attempts. */
import t from 'tap';
import { settleJobs } from '../../../../../src/engine/io/settle/settle-jobs.ts';
import { settleRow, useClaims } from '../../../../support/claims.ts';

t.test('each call stores its own body, and the work grows no faster than their number', async (t) => {
  const { database, workerId, putUpstream, addJobs, claim } = await useClaims(t, { max: 1 });
  await putUpstream('api');
  await addJobs({ count: 30 });
  const { jobs } = await claim(30);
  const rows = jobs.map((job, at) => {
    const packed = at % 5 === 0 ? null : Buffer.from(job.jobId);
    return settleRow(job, { response: { contentType: null, packed, missing: null } });
  });
  const plans: string[] = [];
  const { client: session, release } = await database.pool.connect();
  await session.query(`load 'auto_explain'; set auto_explain.log_level = info; set auto_explain.log_analyze = on;
    set auto_explain.log_nested_statements = on; set auto_explain.log_min_duration = 0`);
  session.on('notice', ({ message = '' }) => plans.push(message));
  release();
  await settleJobs(database, workerId, rows);
  await database.query('reset auto_explain.log_min_duration');

  const stored = await database.query<{ job_id: string; body: Buffer }>('select job_id, body from sluice.answers');
  t.equal(stored.length, 24);
  for (const { job_id, body } of stored) t.equal(body.toString(), job_id);
  const plan = plans.find((text) => text.includes('Insert on answers'))!;
  t.notMatch(plan, /Rows Removed by Join Filter/, 'no body is compared with the other calls');
});
