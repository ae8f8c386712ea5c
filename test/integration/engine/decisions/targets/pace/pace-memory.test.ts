/** A target that is healthy again has no row, so that its settles skip the controller. */
import t from 'tap';
import { throttledFor } from '../../../../../support/claims.ts';
import { useSteppedClaims } from '../../../../../support/stepped-claims.ts';

t.test('one throttle among calls of 20 s is forgotten', async (t) => {
  const store = await useSteppedClaims(t);
  await store.addJobs({ count: 15 });
  await store.settle((await store.claim(1)).jobs, throttledFor(null));
  await store.wait(1);
  for (let nth = 0; nth < 15; nth++) {
    const { jobs } = await store.claim(1);
    await store.wait(20);
    await store.settle(jobs, { endedAfterMs: 20_000 });
  }
  t.strictSame(await store.database.query('select memory from sluice.targets'), []);
});
