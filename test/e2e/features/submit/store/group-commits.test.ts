/** The deadline of batches that share a transaction. */
import t from 'tap';
import { withOwnClient } from '../../../../../src/db/own-client.ts';
import { GroupCommits } from '../../../../../src/features/submit/store/group-commits.ts';
import { eventually } from '../../../../support/eventually.ts';
import { submissionOf, useStore } from '../../../../support/intake.ts';

t.test('a batch that waits for a lock does not hold up those that arrived with it', async (t) => {
  const { database, connectionString, putUpstream, count } = await useStore(t);
  await putUpstream('locked');
  const commits = new GroupCommits();
  await withOwnClient(connectionString, 'test', async (other) => {
    await other.query(`begin; select from sluice.upstreams where name = 'locked' for update`);
    const sent = ['locked', 'api'].map((upstream) =>
      commits.insert(database, {
        tenant: 'default',
        requestKey: null,
        ...submissionOf([{ idempotency_key: upstream, upstream }]),
      }),
    );
    await eventually('the batch that needs no lock', async () => (await count('jobs')) === 1);
    await other.query('commit');
    await Promise.all(sent);
  });
  t.equal(await count('jobs'), 2);
});
