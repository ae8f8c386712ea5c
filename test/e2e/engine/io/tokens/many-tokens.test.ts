/** What the statements for tokens read if many accounts of one upstream want a token. */
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { leaseTokens } from '../../../../../src/engine/io/tokens/token-store.ts';
import { useIntake } from '../../../../support/intake.ts';
import { thisFile } from '../../../../support/this-file.ts';

const intake = await useIntake(thisFile, { fresh: true });
const { database } = intake;
for (const [upstream, accounts] of Object.entries({ large: 3_000, small: 2 })) {
  await intake.putUpstream(upstream, { base_url: 'https://api.example.com' });
  await database.query(
    `with a as (insert into sluice.accounts (upstream, partition_key, credentials_type, credentials)
                select $1, 'key-' || n, 'oauth2_refresh_token', 'sealed' from generate_series(1, $2::int) n returning *)
     insert into sluice.tokens (upstream, partition_key, credentials_version, fetch_at)
     select upstream, partition_key, credentials_version, now() from a`,
    [upstream, accounts],
  );
}

function rowsReadBy(call: string): Promise<number> {
  return inTransaction(database, async (client) => {
    const count = `select (seq_tup_read + idx_tup_fetch)::int as rows from pg_stat_xact_user_tables where relid = 'sluice.tokens'::regclass`;
    const read = async () => (await client.query<{ rows: number }>(count))[0]!.rows;
    // As within a PUT of an account.
    await client.query('set local plan_cache_mode = force_generic_plan');
    const before = await read();
    await client.query(`select ${fn}.${call}`);
    return (await read()) - before;
  });
}

t.test('an upstream with many wanted tokens leaves room for another', async (t) => {
  const { leases } = await leaseTokens(database, { max: 64, ofOneUpstream: 16, busy: { large: 13 } });
  t.same(
    leases.map(({ upstream }) => upstream.name),
    ['large', 'large', 'large', 'small', 'small'],
  );
});

t.test('a lease does not read the tokens that have to wait', async (t) => {
  const rows = await rowsReadBy(`lease_tokens(gen_random_uuid(), 49, 16, '{"large": 15}')`);
  t.ok(rows < 50, `${rows} rows`);
});

t.test('resuming one account reads no other token', async (t) => {
  const rows = await rowsReadBy(`resume_tokens('large', '{key-5}')`);
  t.ok(rows < 50, `${rows} rows`);
});
