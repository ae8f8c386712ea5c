/** A cell that takes over an upstream recognises what was submitted to the other cell. */
import t from 'tap';
import { copyKeys } from '../../../../src/features/cells/copy-keys.ts';
import { workerByHand } from '../../../support/claims.ts';
import { useIntake } from '../../../support/intake.ts';
import { strictly } from '../../../support/patterns.ts';

t.test('a repeated submission is a duplicate in the new cell, whether its job has ended or not', async (t) => {
  const old = await useIntake(t);
  const young = await useIntake(t);
  const items = ['one', 'two'].map((key) => ({ idempotency_key: key }));
  const [one, two] = await old.submit(items);
  const worker = await workerByHand(old.database);

  await worker.work(1);
  t.equal(await copyKeys(old.database, young.database, ['another']), 0);
  t.equal(await copyKeys(old.database, young.database, ['another', 'api']), 2);
  t.match(
    await young.submit(items),
    strictly([
      { verdict: 'duplicate', job_id: one!.job_id, job_state: 'succeeded' },
      { verdict: 'duplicate', job_id: two!.job_id, job_state: 'ready' },
    ]),
  );
  const [reused] = await young.submit([{ idempotency_key: 'one', body: 'another request' }]);
  t.equal(reused!.verdict, 'conflict');

  await worker.work(1);
  await copyKeys(old.database, young.database, ['api']);
  t.match(
    (await young.get('/v1/receipts?key=two')).body,
    strictly({
      job_id: two!.job_id,
      state: 'succeeded',
      status: 200,
      attempts: 1,
    }),
  );
});
