/** What the overview, explain and a job say about accounts that have no token. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { createTestApp } from '../../../support/app.ts';
import { useClaims } from '../../../support/claims.ts';
import { containing, strictly } from '../../../support/patterns.ts';

async function setup(t: Test) {
  const store = await useClaims(t);
  const { database } = store;
  await store.putUpstream('api', { accounts: 'optional' });
  const { app } = await createTestApp(t, database);
  return {
    /** An account with one job, after a claim. Returns the path of the job. @param token assignments to its row of `tokens` */
    async account(key: string, token: string): Promise<string> {
      await database.query(
        `insert into sluice.accounts (upstream, partition_key, credentials_type, credentials) values ('api', $1, 'oauth2_refresh_token', 'x')`,
        [key],
      );
      await database.query(`select ${fn}.credentials_changed('api', $1)`, [key]);
      await database.query(`update sluice.tokens set ${token} where partition_key = $1`, [key]);
      await store.addJobs({ count: 1, partitionKey: key });
      await store.claimAll(8);
      const [job] = await database.query<{ id: string }>('select id from sluice.jobs where partition_key = $1', [key]);
      return `/v1/jobs/${job!.id}`;
    },
    async read(path: string) {
      await database.query('delete from sluice.snapshots');
      return (await app.inject(path)).json();
    },
  };
}

const failing = (failures: number) =>
  `failures = ${failures}, error = 'It answered 503', retry_at = now() + interval '1 hour'`;
const refused = `refused_at = now(), status = 400, error = 'The account needs new consent'`;

t.test('a job that waits for its first token is no problem, and has a time at which it may run', async (t) => {
  const { account, read } = await setup(t);
  const job = await account('new', 'failures = 0');
  t.match(
    await read(`${job}/explain`),
    strictly({ runnable: false, waiting_on: [{ kind: 'token', partition_key: 'new' }] }),
  );
  t.type((await read(job)).next_eligible_at, 'string');
  t.same((await read('/admin/overview')).problems, []);
});

t.test('a token endpoint that fails is a notice, and needs action if it keeps failing', async (t) => {
  const { account, read } = await setup(t);
  const job = await account('a', failing(2));
  const detail = 'for a. It answered 503.';
  t.match(
    (await read(`${job}/explain`)).waiting_on,
    strictly([{ kind: 'token', until: String, detail: containing(detail) }]),
  );
  t.match(
    (await read('/admin/overview')).problems,
    strictly([{ kind: 'no_token', needs_action: false, partition_key: 'a' }]),
  );
  await account('b', failing(5));
  const title = 'Sluice gets no token for api for 2 accounts: b, a. It answered 503.';
  t.match((await read('/admin/overview')).problems, strictly([{ kind: 'no_token', needs_action: true, title }]));
});

t.test('a refused grant names the account and the request that repairs it', async (t) => {
  const { account, read } = await setup(t);
  const job = await account('a/b', refused);
  const path = '/admin/upstreams/api/accounts/a%2Fb';
  t.match(
    (await read(`${job}/explain`)).waiting_on,
    strictly([{ kind: 'stopped', detail: containing(`PATCH ${path}`) }]),
  );
  t.match(
    (await read('/admin/overview')).problems,
    strictly([{ kind: 'stopped', partition_key: 'a/b', advice: containing(`(PATCH ${path})`) }]),
  );
  for (const key of ['c', 'd', 'e']) await account(key, refused);
  const title = 'The token endpoint of api gives no token for 4 accounts, such as e, d, c.';
  t.match((await read('/admin/overview')).problems, strictly([{ title, advice: containing('new consent'), jobs: 4 }]));
});
