/** Accounts whose token endpoint throttles them wait together, whichever replica fetches their tokens. */
import { randomBytes } from 'node:crypto';
import t, { type Test } from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { oauth2RefreshToken } from '../../../../../src/engine/decisions/credentials/types/oauth2.ts';
import { type AccountRef, keyBytes, Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { causeOf } from '../../../../../src/engine/decisions/reports/cause.ts';
import { traitsOf } from '../../../../../src/engine/decisions/reports/traits.ts';
import { storeCredentials } from '../../../../../src/engine/io/credentials/store-credentials.ts';
import { readPlannedObstacles } from '../../../../../src/engine/io/reports/read-obstacles.ts';
import { fetchToken } from '../../../../../src/engine/io/tokens/fetch-token.ts';
import { endFetch, leaseTokens, type TokenLease } from '../../../../../src/engine/io/tokens/token-store.ts';
import { upstreamSchema } from '../../../../../src/engine/model/definitions/definitions.ts';
import type { CallResult } from '../../../../../src/engine/model/jobs/outcome.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { type Claims, useApiClaims, workerByHand } from '../../../../support/claims.ts';
import { useIntake } from '../../../../support/intake.ts';
import { useSteppedClaims } from '../../../../support/stepped-claims.ts';

interface Reply {
  readonly status: number;
  readonly headers?: Record<string, string>;
  readonly error?: string;
}
type Provider = (account: string, atS: number) => Reply;

const room = { max: 64, ofOneUpstream: 16, busy: {} };
const vault = new Vault([randomBytes(keyBytes)]);
const upstream = upstreamSchema.parse({ base_url: 'https://api.example.test' });
const replicas = 3;
const stepS = 0.25;
const banned: Provider = (account) => ({ status: account.startsWith('banned') ? 403 : 200 });

/** Gives 30 tokens in any minute. */
function thirtyPerMinute(refusalsCount: boolean): Provider {
  const counted: number[] = [];
  return (_account, atS) => {
    const hasRoom = counted.filter((each) => each > atS - 60).length < 30;
    if (hasRoom || refusalsCount) counted.push(atS);
    return { status: hasRoom ? 200 : 403 };
  };
}

/** The account `shop.3` has its token endpoint on the host `shop`. Accounts without a dot share one host. */
async function putCredentials({ database }: Pick<Claims, 'database'>, account: AccountRef, host?: string) {
  host ??= /^(.*)\./.exec(account.partitionKey)?.[1] ?? 'login';
  const credentials = oauth2RefreshToken.schema.parse({
    type: 'oauth2_refresh_token',
    token_url: `https://${host}.example.test/${account.partitionKey}/token`,
    client_id: 'client',
    refresh_token: 'grant',
  });
  await inTransaction(database, (client) => storeCredentials(client, vault, account, credentials));
}

async function addAccounts(store: Claims, prefix: string, count: number, tenant = 'default') {
  for (let nth = 1; nth <= count; nth++) {
    const partitionKey = `${prefix}${nth}`;
    const insert = `insert into sluice.accounts (upstream, partition_key, tenant) values ('api', $1, $2)`;
    await store.database.query(insert, [partitionKey, tenant]);
    await putCredentials(store, { upstream: 'api', partitionKey });
    await store.addJobs({ count: 1, partitionKey, tenant });
  }
}

/** Makes the fetch as a worker does. `reply` is called only if a request leaves. */
async function endWith({ database }: Pick<Claims, 'database'>, lease: TokenLease, reply: () => Reply) {
  async function send(): Promise<CallResult> {
    const { status, headers = {}, error } = reply();
    const body = Buffer.from(JSON.stringify(status === 200 ? { access_token: 'AAAA' } : { error }));
    const answer = { status, headers, body, complete: true, excerpt: '', truncated: false, sha256: '' };
    return { kind: 'answered', answer, sentAfterMs: 0 };
  }
  const sender = { send, sparesOf: () => undefined, close: async () => {} };
  const dependencies = { sender, clock: systemClock, vault, readSecret: () => undefined };
  await endFetch(database, lease, await fetchToken(lease, upstream, () => 0, dependencies));
}

/** Each account has one job. Each fetch takes one step of the clock. */
async function setup(t: Test, provider: Provider) {
  const store = await useSteppedClaims(t);
  const requests: Array<{ account: string; atS: number; status: number }> = [];
  let atS = 0;
  return {
    ...store,
    requests,
    add: (prefix: string, count: number, tenant?: string) => addAccounts(store, prefix, count, tenant),
    served: () => requests.filter(({ status }) => status === 200).map(({ account }) => account),
    async pass(seconds: number) {
      for (const endS = atS + seconds; atS < endS;) {
        await store.settle(await store.claimAll(32));
        const leases: TokenLease[] = [];
        let nextInMs = Infinity;
        for (let replica = 0; replica < replicas; replica++) {
          const given = await leaseTokens(store.database, room);
          leases.push(...given.leases);
          nextInMs = given.nextInMs ?? Infinity;
        }
        const passedS = leases.length > 0 ? stepS : Math.min(endS - atS, Math.max(stepS, Math.ceil(nextInMs / 1000)));
        await store.wait(passedS);
        for (const lease of leases) {
          await endWith(store, lease, () => {
            const reply = provider(lease.partitionKey, atS);
            requests.push({ account: lease.partitionKey, atS, status: reply.status });
            return reply;
          });
        }
        atS += passedS;
      }
    },
  };
}

for (const [refusalsCount, hosts] of [
  [false, 1],
  [true, 1],
  [false, 80],
  [true, 80],
  [true, 20],
] as const) {
  t.test(`80 accounts get tokens at 30 a minute (refusals count: ${refusalsCount}, hosts: ${hosts})`, async (t) => {
    const s = await setup(t, thirtyPerMinute(refusalsCount));
    for (let nth = 1; nth <= hosts; nth++) await s.add(`shop${nth}.`, 80 / hosts);
    await s.pass(300);
    const refused = s.requests.length - s.served().length;
    t.comment(`${refused} refused, ${80 - s.served().length} without a token, last at ${s.requests.at(-1)!.atS} s`);
    t.equal(new Set(s.served()).size, 80);
    t.equal(s.served().length, 80, 'no grant is spent twice');
    t.ok(refused < 80, `${refused} requests were refused`);
  });
}

t.test('banned users delay a healthy one only after their first refusal', async (t) => {
  const s = await setup(t, banned);
  await s.add('banned', 3);
  await s.pass(1);
  await s.add('early', 1);
  await s.pass(3);
  t.same(s.served(), ['early1']);
  for (let nth = 1; nth <= 10; nth++) {
    await s.pass(17);
    await s.add(`late${nth}-`, 1);
    await s.pass(2 * stepS);
    t.equal(s.served().at(-1), `late${nth}-1`);
  }
});

t.test("an account does not wait for the first refusal of each of another tenant's banned users", async (t) => {
  const s = await setup(t, banned);
  await s.add('banned', 80);
  await s.pass(1);
  await s.add('healthy', 1, 'other');
  await s.pass(17);
  t.same(s.served(), ['healthy1']);
});

t.test('an account that has had a token goes before new ones', async (t) => {
  const s = await setup(t, banned);
  await s.add('banned', 80);
  await s.pass(1);
  await s.add('healthy', 1);
  await s.database.query(`update sluice.tokens set fetched_at = 'epoch' where partition_key = 'healthy1'`);
  await s.pass(17);
  t.same(s.served(), ['healthy1']);
});

t.test('a pause lasts for the Retry-After, is named in the reports, and ends by itself', async (t) => {
  const s = await setup(t, (_, atS) =>
    atS < 90 ? { status: 429, headers: { 'retry-after': '90' } } : { status: 200 },
  );
  await s.add('first', 3);
  await s.pass(1);
  await s.add('other', 5);
  await s.pass(1);
  const { nextInMs } = await leaseTokens(s.database, room);
  t.equal(nextInMs, 90_250, 'the worker sleeps');
  const lane = { queue: 'default', upstream: 'api', partitionKey: 'other1' };
  const { obstacles } = await readPlannedObstacles(s.database, 'default', [lane]);
  const wait = obstacles.find(({ is }) => is === 'no_token')!;
  t.equal(Date.parse(wait.until!), (await s.clockUs()) / 1000 + nextInMs!);
  t.match(causeOf(wait, new Date()), /gets no token for api.*other1.*has throttled several accounts/);
  t.same(traitsOf(wait), { ...traitsOf(wait), condition: 'waiting', wait: 'token', refusal: undefined });
  await s.pass(88);
  t.equal(s.requests.length, 3);
  await s.pass(6);
  t.equal(s.served().length, 8);
  t.equal(new Set(s.requests.slice(3).map(({ atS }) => atS)).size, 8, 'one at a time');
});

t.test('a long Retry-After binds other accounts for two minutes, and its own account in full', async (t) => {
  const s = await setup(t, (account, atS) => ({ ...banned(account, atS), headers: { 'retry-after': '3600' } }));
  await s.add('banned', 3);
  await s.pass(1);
  await s.add('healthy', 1);
  await s.pass(123);
  t.same(s.served(), ['healthy1']);
  await s.pass(3_000);
  t.equal(s.requests.length, 4);
});

t.test('the pause ends beside banned users, who were throttled with the healthy ones', async (t) => {
  const s = await setup(t, (account, atS) => (atS < 30 ? { status: 403 } : banned(account, atS)));
  await s.add('banned', 3);
  await s.add('healthy', 10);
  await s.pass(120);
  t.equal(s.served().length, 10);
});

t.test('a fetch that hangs keeps its turn for 2 s, and is not leased again', async (t) => {
  const s = await setup(t, banned);
  await s.add('banned', 3);
  await s.pass(1);
  await s.add('healthy', 2);
  await s.pass(stepS);
  await s.claimAll(32);
  const leaseAfter = async (seconds: number) => {
    await s.wait(seconds);
    return (await leaseTokens(s.database, room)).leases.map(({ partitionKey }) => partitionKey);
  };
  t.same([await leaseAfter(2), await leaseAfter(1), await leaseAfter(1)], [['healthy1'], [], ['healthy2']]);
});

t.test('a resume ends the pause', async (t) => {
  const s = await setup(t, (_, atS) => (atS < 1 ? { status: 429, headers: { 'retry-after': '90' } } : { status: 200 }));
  await s.add('first', 3);
  await s.pass(1);
  await s.add('other', 1);
  await s.pass(1);
  await s.database.query(`select ${fn}.resume_tokens('api', null)`);
  await s.pass(stepS);
  t.equal(s.served().length, 4);
});

t.test('dead grants and server errors pause no other account', async (t) => {
  for (const reply of [{ status: 403, error: 'invalid_grant' }, { status: 503 }]) {
    const s = await setup(t, (account) => (account.startsWith('bad') ? reply : { status: 200 }));
    await s.add('bad', 5);
    await s.pass(stepS);
    await s.add('healthy', 5);
    await s.pass(stepS);
    t.equal(s.served().length, 5);
  }
});

t.test('a 403 with an OAuth error delays only its own account', async (t) => {
  for (const error of ['access_denied', 'unauthorized', 'User is suspended']) {
    const s = await setup(t, (account) => (account.startsWith('bad') ? { status: 403, error } : { status: 200 }));
    await s.add('bad', 40);
    await s.pass(1);
    await s.add('healthy', 5);
    await s.pass(2 * stepS);
    t.equal(s.served().length, 5, error);
  }
});

t.test('a 403 whose error names a rate, a wait or only the status pauses the accounts, as any 429 does', async (t) => {
  const replies = [
    ...['rate_limit_exceeded', 'slow_down', 'Forbidden'].map((error) => ({ status: 403, error })),
    { status: 429, error: 'access_denied' },
    { status: 403, error: 'access_denied', headers: { 'retry-after': '120' } },
  ];
  for (const reply of replies) {
    const s = await setup(t, () => reply);
    await s.add('first', 3);
    await s.pass(stepS);
    await s.add('other', 5);
    await s.pass(1.5);
    t.equal(s.requests.length, 3, reply.error);
  }
});

/** The hosts whose names begin with `busy` throttle each request for two minutes. */
const busyHosts: Provider = (account, atS) =>
  account.startsWith('busy') && atS < 120 ? { status: 429, headers: { 'retry-after': '120' } } : { status: 200 };

for (const [title, prefixes, each] of [
  ['three accounts of another host', ['busy.'], 3],
  ['60 accounts of another host', ['busy.'], 60],
  ['the accounts of two other hosts', ['busy-a.', 'busy-b.'], 3],
] as const) {
  t.test(`the Retry-After of ${title} delays no healthy account`, async (t) => {
    const s = await setup(t, busyHosts);
    for (const prefix of prefixes) await s.add(prefix, each);
    await s.pass(1);
    await s.add('healthy', 5);
    await s.pass(stepS);
    t.equal(s.served().length, 5);
  });
}

t.test('throttles at three hosts pause all accounts briefly, and their Retry-After binds no other host', async (t) => {
  const s = await setup(t, busyHosts);
  for (const prefix of ['busy-a.', 'busy-b.', 'busy-c.']) await s.add(prefix, 1);
  await s.pass(stepS);
  await s.add('healthy', 5);
  await s.pass(1);
  t.equal(s.requests.length, 3);
  const lane = { queue: 'default', upstream: 'api', partitionKey: 'healthy1' };
  const { obstacles } = await readPlannedObstacles(s.database, 'default', [lane]);
  t.match(causeOf(obstacles.find(({ is }) => is === 'no_token')!, new Date()), /has throttled several accounts/);
  await s.pass(3);
  t.equal(s.served().length, 5);
  t.equal(new Set(s.requests.slice(3).map(({ atS }) => atS)).size, 5, 'one at a time');
});

t.test('a success between the throttles at several hosts prevents the pause', async (t) => {
  const s = await setup(t, busyHosts);
  for (const nth of [1, 2, 3, 4]) {
    await s.add(`busy${nth}.`, 3);
    await s.pass(stepS);
    await s.add(`healthy${nth}-`, 5);
    await s.pass(stepS);
    t.equal(s.served().length, 5 * nth);
  }
});

t.test("an account does not wait for another tenant's banned users who each have their own host", async (t) => {
  const s = await setup(t, banned);
  for (let nth = 1; nth <= 80; nth++) await s.add(`banned${nth}.`, 1);
  await s.pass(1);
  await s.add('healthy', 1, 'other');
  await s.pass(17);
  t.same(s.served(), ['healthy1']);
});

t.test('the throttles that a replica of 4.0.0 has stored pause all accounts until a success', async (t) => {
  const s = await setup(t, () => ({ status: 200 }));
  await s.add('first', 3);
  await s.database.query(`
    update sluice.tokens set status = 429, error = 'Slow down', error_code = 'throttled', failures = 1,
                             throttled_until = ${fn}.at_us(${fn}.clock_us()) + interval '30 seconds'`);
  await s.add('other', 2);
  await s.pass(31);
  t.same(s.requests, []);
  await s.pass(3);
  t.equal(s.served().length, 5);
});

t.test('a Retry-After binds the accounts of its host in each tenant, also after a success elsewhere', async (t) => {
  const s = await setup(t, busyHosts);
  await s.add('busy.first', 3);
  await s.pass(1);
  await s.add('healthy', 2);
  await s.add('busy.other', 5, 'other');
  await s.pass(118);
  t.same([s.requests.length, s.served()], [5, ['healthy1', 'healthy2']]);
  await s.pass(10);
  t.equal(s.served().length, 10);
  t.equal(new Set(s.requests.slice(5).map(({ atS }) => atS)).size, 8, 'one at a time');
});

t.test('an account that gets another token_url leaves the pause of its old host', async (t) => {
  const s = await setup(t, (account, atS) => busyHosts(account.replace('busy.moved', 'moved'), atS));
  await s.add('busy.first', 3);
  await s.pass(1);
  await s.add('busy.moved', 1);
  await s.pass(1);
  t.same(s.served(), []);
  await putCredentials(s, { upstream: 'api', partitionKey: 'busy.moved1' }, 'login');
  await s.database.query(`select ${fn}.wake_token_lanes('api', 'busy.moved1')`);
  await s.pass(stepS);
  t.same(s.served(), ['busy.moved1']);
});

t.test('two replicas that look at the same moment lease one fetch', async (t) => {
  const store = await useApiClaims(t);
  await addAccounts(store, 'user', 8);
  await store.claimAll(32);
  // Three are throttled. The other five send no request, but their host is then known.
  for (const max of [3, 5]) {
    const { leases } = await leaseTokens(store.database, { ...room, max });
    for (const lease of leases) await endWith(store, lease, () => ({ status: 429 }));
  }
  await store.claimAll(32);
  await store.database.query(`update sluice.tokens set host_until = host_until - interval '1 minute'`);
  await inTransaction(store.database, async (client) => {
    t.equal((await leaseTokens(client as Claims['database'], room)).leases.length, 1);
    t.equal((await leaseTokens(store.database, room)).leases.length, 0);
  });
});

t.test('the poll and the explanation of a job name the pause', async (t) => {
  const { database, putUpstream, post, get } = await useIntake(t);
  await putUpstream('shop', { base_url: 'https://api.example.com' });
  for (const partitionKey of ['user1', 'user2', 'user3', 'user4']) {
    await database.query(`insert into sluice.accounts (upstream, partition_key) values ('shop', $1)`, [partitionKey]);
    await putCredentials({ database }, { upstream: 'shop', partitionKey });
  }
  await database.query(`update sluice.tokens set fetch_at = now() where partition_key <> 'user4'`);
  for (const lease of (await leaseTokens(database, room)).leases) {
    await endWith({ database }, lease, () => ({
      status: 429,
      headers: { 'retry-after': '90' },
      error: 'private words',
    }));
  }
  const item = { upstream: 'shop', method: 'POST', path: '/x', partition_key: 'user4', idempotency_key: 'a' };
  const { body } = await post({ items: [item] });
  const worker = await workerByHand(database);
  await worker.claim(1);
  for (const lease of (await leaseTokens(database, room)).leases) {
    await endWith({ database }, lease, () => ({ status: 200 }));
  }
  await worker.claim(1);
  const [job] = await database.query<{ id: string }>('select id from sluice.jobs');
  for (const path of [`/v1/batches/${body.batch_id}`, `/v1/jobs/${job!.id}/explain`]) {
    const text = JSON.stringify((await get(path)).body);
    t.match(text, /has throttled several accounts/, path);
    t.notMatch(text, /private words/);
  }
});
