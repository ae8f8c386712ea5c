/** The worker names its full targets (`targetOf`), and the claim finds their lanes (`fn.target_name`). */
import t from 'tap';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { targetOf } from '../../../../src/engine/worker/seen-responses.ts';
import { useClaims } from '../../../support/claims.ts';

t.test('a claim leaves out exactly the lanes of a full target, and they stay open', async (t) => {
  const store = await useClaims(t);
  const { database, workerId } = store;
  const upstreams = ['api', 'api-hosts', 'api-each'];
  for (const name of upstreams) await store.putUpstream(name);
  await store.putLimit('each', { limit: null, per: 1, by_partition: true, upstreams: ['api-each'] });
  await database.query(
    `insert into sluice.accounts (upstream, partition_key, base_url) values ('api-hosts', 'a', 'https://a.example.test')`,
  );
  const claimTargets = async (full: string[]) => {
    const claim = await claimJobs(database, { workerId, slots: 32, fullTargets: () => full });
    await store.settle(claim.jobs);
    return { targets: claim.jobs.map((job) => targetOf(job, claim.partitioned)), short: claim.short };
  };
  const lanesOf = { api: 3, 'api-hosts': 2, 'api-hosts/a': 1, 'api-each/a': 1, 'api-each/': 1 };
  for (const [target, lanes] of Object.entries(lanesOf)) {
    for (const upstream of upstreams) {
      await store.addJobs({ count: 1, upstream });
      for (const partitionKey of ['a', 'b']) await store.addJobs({ count: 1, upstream, partitionKey });
    }
    const others = await claimTargets([target]);
    t.equal(others.targets.length, 9 - lanes, target);
    t.ok(others.short, 'the worker learns that jobs wait');
    t.strictSame((await claimTargets([])).targets, Array(lanes).fill(target));
  }
});
