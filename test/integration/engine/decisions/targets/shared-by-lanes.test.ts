/** Several lanes obey one target, or use one token. What happens in one of them counts in the others. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { returnUnstarted } from '../../../../../src/engine/decisions/outcome/settle-row.ts';
import { readPlannedObstacles } from '../../../../../src/engine/io/reports/read-obstacles.ts';
import { settleJobs } from '../../../../../src/engine/io/settle/settle-jobs.ts';
import { endFetch, leaseTokens } from '../../../../../src/engine/io/tokens/token-store.ts';
import { settleRow, stoppedLane, throttledFor, unavailable } from '../../../../support/claims.ts';
import { useSteppedClaims } from '../../../../support/stepped-claims.ts';

/** Eight accounts with the origin of the upstream and paths of their own. Each has five jobs. */
async function withPaths(t: Test) {
  const store = await useSteppedClaims(t);
  await store.database.query(
    `insert into sluice.accounts (upstream, partition_key, base_url)
     select 'api', 'key' || n, 'https://api.example.test/' || n from generate_series(1, 8) n`,
  );
  for (let n = 1; n <= 8; n += 1) await store.addJobs({ count: 5, partitionKey: `key${n}` });
  return store;
}

const keptTokens = `select from sluice.tokens t where not ${fn}.is_dropped(t)`;

/** The upstream has a token, which the test replaces in place of a worker. */
async function withToken(t: Test) {
  const store = await useSteppedClaims(t);
  const { database } = store;
  await database.query(
    `with a as (insert into sluice.accounts (upstream, partition_key, credentials_type, credentials)
                values ('api', '', 'oauth2_client_credentials', 'sealed') returning *)
     insert into sluice.tokens (upstream, partition_key, credentials_version) select upstream, partition_key, credentials_version from a`,
  );
  let tokenVersion = 0;
  const renew = async () => {
    await store.wait(1);
    tokenVersion += 1;
    await database.query(
      `update sluice.tokens set version = $1, access_token = 'sealed', usable_until = 'infinity', refresh_at = 'infinity', fetch_at = null,
                                lease_id = null, trial_until = null, fetched_at = to_timestamp($2::float8 / 1e6)`,
      [tokenVersion, await store.clockUs()],
    );
    await store.wait(1);
  };
  await renew();
  return {
    ...store,
    renew,
    /** The next job is called, and gets this response. */
    async call(fields: Parameters<typeof store.settle>[1] = {}) {
      await store.settle((await store.claim(1)).jobs, { ...fields, tokenVersion });
      await store.wait(0.5);
    },
    failed: () => database.query(`select reason from sluice.done_jobs where state = 'failed'`),
  };
}

t.test('accounts with paths on one host send one probe together', async (t) => {
  const store = await withPaths(t);
  await store.settle((await store.claim(1)).jobs, throttledFor(1_000));
  await store.wait(2);
  const probes = await store.claimAll(32);
  t.equal(probes.length, 1);
  await store.settle(probes);
  await store.wait(1);
  t.equal((await store.claimAll(32)).length, 2);
});

t.test('accounts with paths on one host share the quota that it reports', async (t) => {
  const store = await withPaths(t);
  await store.putUpstream('api', { rate_headers: 'ietf' });
  await store.settle((await store.claim(1)).jobs, { quota: { calls: 3, size: 50, resetMs: 60_000, header: 'r=3' } });
  await store.wait(2);
  t.equal((await store.claimAll(32)).length, 3);
});

t.test('the cooldown of the upstream is no obstacle for an account with its own host', async (t) => {
  const store = await withPaths(t);
  await store.settle((await store.claim(1)).jobs, throttledFor(600_000));
  await store.database.query(
    `insert into sluice.accounts (upstream, partition_key, base_url) values ('api', 'own', 'https://own.example.test')`,
  );
  const obstaclesOf = async (keys: string[]) => {
    const lanes = keys.map((partitionKey) => ({ queue: 'default', upstream: 'api', partitionKey }));
    const { obstacles } = await readPlannedObstacles(store.database, 'default', lanes);
    return obstacles.filter(({ kind }) => kind === 'upstream').map(({ is }) => is);
  };
  t.same(await obstaclesOf(['own']), []);
  t.same(await obstaclesOf(['own', 'key1']), ['cooldown']);
});

t.test('a success with a later token fails no job that an earlier token was refused for', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 5 });
  // After a bad job in any lane, a refusal first lets another job try the same token.
  await store.database.query(`update sluice.tokens set quiet_until = now() + interval '1 hour'`);
  await store.call(stoppedLane);
  await store.renew();
  await store.call();
  t.same(await store.failed(), []);
  await store.call({ ...stoppedLane, acceptedAgoMs: 10 });
  t.same(await store.failed(), [{ reason: 'rejected_by_upstream' }], 'it fails if the working token is refused too');
});

for (const [response, failed] of [
  [{}, 0],
  [stoppedLane, 1],
] as const) {
  t.test(
    `a job that two aged tokens refuse gets a new one, and ${failed ? 'fails' : 'succeeds'} with it`,
    async (t) => {
      const store = await withToken(t);
      await store.addJobs({ count: 2 });
      await store.call(stoppedLane);
      await store.renew();
      await store.call();
      await store.call({ ...stoppedLane, acceptedAgoMs: 7_000 });
      t.same(await store.failed(), []);
      await store.renew();
      await store.database.query(`update sluice.tokens set trial_until = 'infinity'`);
      await store.call(response);
      t.equal((await store.failed()).length, failed);
      t.same(await store.database.query('select count(*)::int as ended from sluice.done_jobs'), [{ ended: 2 }]);
    },
  );
}

t.test('a job that one token refuses before and after a success fails, however slow the lane is', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 5 });
  // After a bad job in any lane, a refusal fetches no token.
  await store.database.query(`update sluice.tokens set quiet_until = now() + interval '1 hour'`);
  await store.call(stoppedLane);
  await store.call();
  await store.call({ ...stoppedLane, acceptedAgoMs: 500 });
  t.same(await store.failed(), [{ reason: 'rejected_by_upstream' }]);
  t.same(await store.database.query('select state from sluice.stops'), []);
});

t.test('a job that was accepted in between does not fail when a second token ends', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 1 });
  await store.call(stoppedLane);
  await store.renew();
  await store.call({ ...unavailable, status: 409, outage: null, ifRefused: null });
  await store.wait(7_200);
  await store.call(stoppedLane);
  t.same(await store.failed(), []);
  t.same(await store.database.query(keptTokens), []);
});

t.test('if a refresh has ended the old token, the lane tries once and then waits for the new one', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 5 });
  await store.database.query(
    `update sluice.tokens set lease_id = gen_random_uuid(), fetch_at = now() + interval '1 hour'`,
  );
  for (let times = 0; times < 6; times += 1) await store.call(stoppedLane);
  t.same(await store.database.query('select count(*)::int as calls from sluice.attempts'), [{ calls: 2 }]);
  await store.renew();
  for (let times = 0; times < 5; times += 1) await store.call();
  t.same(await store.database.query('select state, count(*)::int from sluice.done_jobs group by 1'), [
    { state: 'succeeded', count: 5 },
  ]);
});

t.test('a new token is tried by the refused job rather than by a throttled one', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 2 });
  await store.call(throttledFor(100));
  await store.call(stoppedLane);
  await store.renew();
  await store.call();
  t.same(await store.database.query('select throttles from sluice.ready_jobs'), [{ throttles: 1 }]);
});

t.test('after a refusal, a throttled try is repeated with another job', async (t) => {
  const store = await useSteppedClaims(t);
  await store.addJobs({ count: 3 });
  for (const fields of [stoppedLane, throttledFor(100), {}]) {
    await store.settle((await store.claim(1)).jobs, fields);
    await store.wait(0.5);
  }
  t.same(await store.database.query('select throttles from sluice.ready_jobs order by seq'), [
    { throttles: 0 },
    { throttles: 1 },
  ]);
});

t.test('jobs that go back unstarted with a refusal can try the same token', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 3 });
  await store.database.query(`update sluice.tokens set quiet_until = now() + interval '1 hour'`);
  const [refused, ...others] = (await store.claim(3)).jobs;
  const rows = [settleRow(refused!, { ...stoppedLane, tokenVersion: 1 }), ...others.map((job) => returnUnstarted(job))];
  await settleJobs(store.database, store.workerId, rows);
  t.equal((await store.database.query(keptTokens)).length, 1);
});

t.test('a Retry-After still holds when a limit by partition comes, and when it goes', async (t) => {
  for (const before of [false, true]) {
    const store = await useSteppedClaims(t);
    const putLimit = (by_partition: boolean) =>
      store.putLimit('each', { limit: null, per: 1, by_partition, upstreams: ['api'] });
    await putLimit(before);
    await store.addJobs({ count: 3, partitionKey: 'a' });
    await store.settle((await store.claim(1)).jobs, throttledFor(600_000));
    await putLimit(!before);
    await store.wait(599);
    t.equal((await store.claimAll(9)).length, 0);
    await store.wait(2);
    t.equal((await store.claimAll(9)).length, 1);
  }
});

t.test('under a limit by partition, the first call to an upstream that reports quotas goes alone', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { rate_headers: 'ietf' });
  await store.putLimit('each', { limit: null, per: 1, by_partition: true, upstreams: ['api'] });
  for (const partitionKey of ['a', 'b']) await store.addJobs({ count: 3, partitionKey });
  const first = await store.claimAll(9);
  t.equal(first.length, 1);
  await store.settle(first, { quota: { calls: 500, size: 501, resetMs: 60_000, header: 'r=500' } });
  t.equal((await store.claimAll(9)).length, 5);
});

t.test('after a cooldown, another lane of the group sends the probe', async (t) => {
  const store = await useSteppedClaims(t);
  const cases = [
    { name: 'fifo', ordering: 'fifo', other: { partitionKey: 'b' } },
    { name: 'tenants', other: { tenant: 'other' } },
    { name: 'limit', ordering: 'fifo', other: { partitionKey: 'b' } },
  ] as const;
  await store.putUpstream('limit', {});
  await store.putLimit('each', { limit: null, per: 1, by_partition: true, upstreams: ['limit'] });
  await store.putLimit('all', { limit: null, per: 1, shares_cooldown: true, upstreams: ['limit'] });
  for (const { name, other, ...queue } of cases) {
    await store.putUpstream(name, {});
    await store.putQueue(name, queue);
    const lane = { upstream: name, queue: name, count: 1 };
    await store.addJobs(lane);
    const { jobs } = await store.claim(1);
    await store.settle(jobs, throttledFor(1_000));
    await store.addJobs({ ...lane, ...other });
    await store.wait(1.01);
    const probes = await store.claimAll(9);
    t.equal(probes.length, 1, name);
    t.not(probes[0]!.jobId, jobs[0]!.jobId, name);
    await store.settle(probes);
    await store.wait(0.2);
    const rest = await store.claimAll(9);
    t.equal(rest[0]?.jobId, jobs[0]!.jobId, `${name}: the throttled job follows`);
    await store.settle(rest);
  }
});

t.test('a job whose refusal with the old token comes late is not the try of the new token', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 6 });
  await store.call();
  const [slow, fast] = (await store.claim(2)).jobs;
  await store.settle([fast!], { ...stoppedLane, tokenVersion: 1 });
  await store.renew();
  await store.database.query(`update sluice.tokens set trial_until = 'infinity'`);
  await store.call(stoppedLane);
  await store.settle([slow!], { ...stoppedLane, tokenVersion: 1 });
  await store.wait(0.5);
  const tries = (await store.claim(1)).jobs.map(({ jobId }) => jobId === slow!.jobId);
  t.same(tries, [false], 'a job that was never refused tries');
});

const room = { max: 1, ofOneUpstream: 1, busy: {} };

t.test('a new token that has aged unused is replaced once more, and only once', async (t) => {
  const store = await withToken(t);
  await store.addJobs({ count: 6 });
  await store.call(stoppedLane);
  let tokenVersion = 1;
  for (let nth = 0; nth < 4; nth++) {
    await store.wait(1);
    const early = (await store.claim(1)).jobs;
    for (const lease of (await leaseTokens(store.database, room)).leases) {
      await endFetch(store.database, lease, {
        kind: 'success',
        accessToken: 'AAAA',
        usableForMs: null,
        refreshAfterMs: null,
      });
      tokenVersion += 1;
    }
    await store.wait(20);
    await store.settle([...early, ...(await store.claim(1)).jobs], { ...stoppedLane, tokenVersion });
  }
  t.equal(tokenVersion, 3);
  t.strictSame(await store.database.query('select state from sluice.stops'), [{ state: 'stopped' }]);
});

t.test('a refusal of the token endpoint is known by its code, and not by its words', async (t) => {
  const { database } = await withToken(t);
  const sentence = 'Sluice will ask again, because the token endpoint refused the request with 400';
  for (const [code, error, expected] of [
    ['unconfirmed_refusal', 'other words', true],
    ['delayed', sentence, false],
  ]) {
    await database.query(
      'update sluice.tokens set error_code = $1, error = $2, fetch_at = fetched_at, lease_until = null',
      [code, error],
    );
    t.equal((await leaseTokens(database, room)).leases[0]!.isUnconfirmed, expected);
  }
});

for (const step of ['lookup', 'poll'] as const) {
  t.test(`after an expired token has refused a ${step}, one question tries the next token`, async (t) => {
    const { addJobs, claimAll, settle, call, renew, database } = await withToken(t);
    await addJobs({ count: 5 });
    const question = { step, verdict: 'unclear', outcome: null, charge: 'none', next: { kind: 'ready' } } as const;
    const hasToken = async () => (await database.query(keptTokens)).length;
    for (const token of ['first', 'second']) {
      await call({ ...question, reception: 'refused', status: 401 });
      t.equal(await hasToken(), 0, `the ${token} token is replaced`);
      await renew();
    }
    const tries = await claimAll(5);
    t.equal(tries.length, 1);
    await settle(tries, { ...question, reception: 'answered', tokenVersion: 3 });
    t.equal((await claimAll(5)).length, 5);
  });
}

t.test('a lookup that a new token refuses too replaces no further token for a while', async (t) => {
  const { addJobs, call, renew, database } = await withToken(t);
  await addJobs({ count: 1 });
  const next = { kind: 'ready' } as const;
  const refused = { step: 'lookup', reception: 'refused', status: 401, outcome: null, charge: 'none', next } as const;
  const kept = [];
  for (const _ of 'ab') {
    await database.query(`update sluice.tokens set trial_until = 'infinity'`);
    await call(refused);
    kept.push((await database.query(keptTokens)).length);
    await renew();
  }
  t.same(kept, [0, 1]);
});
