/** Without idempotency keys, each POST into an outage is held. So a few held jobs pause the API. */
import t from 'tap';
import { heldUnknown, unavailable } from '../../../../../support/claims.ts';
import { useSteppedClaims } from '../../../../../support/stepped-claims.ts';

for (const [batch, isOfRun, expected] of [
  ['a batch with a name', false, 3],
  ['a local run', true, 10],
] as const) {
  t.test(`${expected} held jobs of ${batch} begin an outage`, async (t) => {
    const store = await useSteppedClaims(t);
    await store.putUpstream('api', { idempotency_header: null });
    await store.addJobs({ count: 20 });
    await store.database.query(`update sluice.batches set name = 'rows.csv'`);
    let held = 0;
    for (let { jobs } = await store.claim(1); jobs.length > 0; { jobs } = await store.claim(1)) {
      await store.settle(jobs, { ...unavailable, ...heldUnknown, status: 502, isOfRun });
      held += 1;
    }
    t.equal(held, expected);
  });
}
