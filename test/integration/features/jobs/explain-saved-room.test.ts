import t from 'tap';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { newWorker } from '../../../support/claims.ts';
import { useIntake } from '../../../support/intake.ts';
import { strictly } from '../../../support/patterns.ts';

t.test('a job that fits, but whose room is saved for an expensive job, is not runnable', async (t) => {
  const { database, putLimit, putQueue, submit, get } = await useIntake(t);
  await putLimit('all', { limit: 10, per: 3600, algorithm: 'token_bucket', burst: 10, upstreams: ['api'] });
  await putQueue('other', {});
  const request = { workerId: await newWorker(database), slots: 8 };
  await submit([{ idempotency_key: 'first', cost: 5, queue: 'other' }]);
  await claimJobs(database, request);
  await submit([{ idempotency_key: 'expensive', cost: 9 }]);
  await claimJobs(database, request);
  const [, cheap] = await submit(['a', 'b'].map((idempotency_key) => ({ idempotency_key, queue: 'other' })));
  t.equal((await claimJobs(database, request)).jobs.length, 1, 'the other queue has one turn');
  t.match(
    (await get(`/v1/jobs/${cheap!.job_id}/explain`)).body,
    strictly({
      runnable: false,
      waiting_on: [{ kind: 'window', name: 'all', detail: /saves its room/ }],
    }),
  );
});
