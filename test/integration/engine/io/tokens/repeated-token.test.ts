/** A provider repeats its token until that expires, although the API already refuses it. */
import { randomBytes } from 'node:crypto';
import t, { type Test } from 'tap';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { oauth2RefreshToken } from '../../../../../src/engine/decisions/credentials/types/oauth2.ts';
import { keyBytes, Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { storeCredentials } from '../../../../../src/engine/io/credentials/store-credentials.ts';
import { fetchToken } from '../../../../../src/engine/io/tokens/fetch-token.ts';
import { endFetch, leaseTokens } from '../../../../../src/engine/io/tokens/token-store.ts';
import type { ClaimedJob } from '../../../../../src/engine/model/jobs/job.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { upstream } from '../../../../support/claimed-job.ts';
import { response } from '../../../../support/packed-jobs.ts';
import { useSteppedClaims } from '../../../../support/stepped-claims.ts';

const vault = new Vault([randomBytes(keyBytes)]);
const account = { upstream: 'api', partitionKey: '' };
const refusal = {
  next: { kind: 'stopped', probeSeconds: 60 },
  outcome: 'rejected',
  charge: 'none',
  status: 401,
} as const;
const stepS = 0.5;

interface Story {
  readonly jobs: number;
  /** The provider's token at this time. The API accepts only `new`, and `old` for the first job. */
  readonly tokenAt: (atS: number) => string;
  readonly hasWorked?: boolean;
  /** A job that the API accepts with any token comes every 20 s, or as stated, for this account. */
  readonly good?: { readonly partitionKey?: string; readonly everyS?: number };
}

/** Runs until all jobs have succeeded, the lane has stopped, or two minutes are over. */
async function play(t: Test, { jobs, tokenAt, hasWorked = true, good }: Story) {
  const store = await useSteppedClaims(t);
  const { database } = store;
  const credentials = oauth2RefreshToken.schema.parse({
    type: 'oauth2_refresh_token',
    token_url: 'https://login.example.test/token',
    client_id: 'client',
    refresh_token: 'grant',
  });
  await database.query(
    `insert into sluice.accounts (upstream, partition_key) values ('api', '') on conflict do nothing`,
  );
  await inTransaction(database, (client) => storeCredentials(client, vault, account, credentials));
  await store.addJobs({ count: jobs + Number(hasWorked) });
  const seen = { atS: 0, fetches: 0, succeeded: 0, isStopped: false, longestWaitS: 0 };
  const goodSince: number[] = [];
  let goodCalls = 0;
  const send = async () => response(200, { access_token: tokenAt(seen.atS), expires_in: 3_600 });
  const sender = { send, sparesOf: () => undefined, close: async () => {} };
  const dependencies = { sender, clock: systemClock, vault, readSecret: () => undefined };
  const isAccepted = ({ holder }: ClaimedJob): boolean =>
    (hasWorked && seen.succeeded === 0) || vault.open(Buffer.from(holder!.accessToken!, 'base64'), account) === 'new';
  while (seen.atS < 120 && !seen.isStopped && seen.succeeded < jobs + Number(hasWorked)) {
    if (good !== undefined && seen.atS >= (goodSince.length + 1) * (good.everyS ?? 20)) {
      await store.addJobs({ count: 1, partitionKey: good.partitionKey ?? '', body: '"good"' });
      goodSince.push(seen.atS);
    }
    const [job] = (await store.claim(1)).jobs;
    if (job === undefined) {
      const [lease] = (await leaseTokens(database, { max: 1, ofOneUpstream: 1, busy: {} })).leases;
      if (lease !== undefined)
        await endFetch(database, lease, await fetchToken(lease, upstream(), () => 0, dependencies));
      seen.fetches += Number(lease !== undefined);
    } else if (job.body === '"good"') {
      seen.longestWaitS = Math.max(seen.longestWaitS, seen.atS - goodSince[goodCalls++]!);
      await store.settle([job], { laneId: job.laneId, tokenVersion: job.token!.version });
      if (good!.partitionKey === undefined) break;
    } else {
      const isGood = isAccepted(job);
      const refused = { ...refusal, ...(hasWorked && { acceptedAgoMs: 1_000 }) };
      await store.settle([job], { laneId: job.laneId, tokenVersion: job.token!.version, ...(!isGood && refused) });
      seen.succeeded += Number(isGood);
    }
    const passedS = job === undefined ? stepS : 0.01;
    await store.wait(passedS);
    seen.atS += passedS;
    seen.isStopped = (await database.query(`select from sluice.stops where state = 'stopped'`)).length > 0;
  }
  t.comment(JSON.stringify(seen));
  return seen;
}

for (const [jobs, earlyS] of [
  [10, 3],
  [1, 3],
  [10, 30],
] as const) {
  t.test(`the lane goes on soon if the API refuses the token ${earlyS} s early (jobs: ${jobs})`, async (t) => {
    const seen = await play(t, { jobs, tokenAt: (atS) => (atS < earlyS ? 'old' : 'new') });
    t.has(seen, { succeeded: jobs + 1, isStopped: false });
    t.ok(seen.atS < 2 * earlyS + 5);
  });
}

t.test('a revoked token stops the lane within two minutes, after few requests', async (t) => {
  const seen = await play(t, { jobs: 10, tokenAt: () => 'old' });
  t.has(seen, { succeeded: 1, isStopped: true });
  t.ok(seen.fetches <= 8);
});

t.test('a token that never worked, or a refused renewal, stops the lane at once', async (t) => {
  for (const story of [{ tokenAt: () => 'old', hasWorked: false }, { tokenAt: (atS: number) => `old-${atS}` }]) {
    await t.test(async (t) => t.has(await play(t, { jobs: 10, ...story }), { fetches: 2, isStopped: true }));
  }
});

t.test('a job that is refused alone does not delay a later job', async (t) => {
  const seen = await play(t, { jobs: 1, tokenAt: () => 'old', good: { everyS: 25 } });
  t.ok(seen.atS < 27);
});

for (const everyS of [4, 20]) {
  t.test(`a refused lane stops, and delays no other lane with its token (a call every ${everyS} s)`, async (t) => {
    const seen = await play(t, { jobs: 100, tokenAt: () => 'old', good: { partitionKey: 'other', everyS } });
    t.equal(seen.isStopped, true);
    t.ok(seen.longestWaitS < 2);
  });
}
