/** Two replicas against a real OAuth server whose refresh tokens rotate. */
import t from 'tap';
import { createTestDatabase } from '../../../../support/database.ts';
import { expectError } from '../../../../support/log.ts';
import {
  connectAccount,
  encryptionEnv,
  problemsWithStop,
  submitFor,
  waitForStop,
} from '../../../../support/oauth-accounts.ts';
import { repeatedRefreshTokens, startOAuthServer } from '../../../../support/oauth-server.ts';
import { strictly } from '../../../../support/patterns.ts';
import { startReplicas } from '../../../../support/service.ts';

expectError(t, /their lanes? stop/);

t.test('batches outlast their tokens, and a revoked account waits alone for new consent', async (t) => {
  const server = await startOAuthServer(t, { tokenSeconds: 4 });
  const database = await createTestDatabase(t);
  const [first] = await startReplicas(t, 2, { databaseUrl: database.connectionString, env: encryptionEnv });
  const { client } = first!;
  // With one attempt, a job fails if a refused token costs it one.
  await client.putUpstream('api', server.apiUrl, { accounts: 'optional', retry: { max_attempts: 1 } });
  await client.putRateLimit('each', { limit: 3, per: 1, by_partition: true, upstreams: ['api'] });
  const accounts = ['a', 'b', 'c'];
  for (const account of accounts) await connectAccount(client, server, account);

  const long = await client.waitForBatch(await submitFor(client, 'long', accounts, 21));
  t.equal(long.jobs.succeeded, 63);
  t.ok(server.tokenRequests.length >= 2 * accounts.length, 'tokens were renewed');

  await server.revoke('b');
  const batchId = await submitFor(client, 'revoked', accounts, 3);
  t.match(
    await waitForStop(client, batchId, 6),
    strictly({
      jobs: { succeeded: 6, failed: 0 },
      held_by: { partition_key: 'b' },
    }),
  );
  const advice = /new consent.*PATCH \/admin\/upstreams\/api\/accounts\/b/;
  t.match(await problemsWithStop(client), strictly([{ kind: 'stopped', partition_key: 'b', advice }]));

  await connectAccount(client, server, 'b');
  t.equal((await client.waitForBatch(batchId)).jobs.succeeded, 9);
  t.equal(repeatedRefreshTokens(server), 0);
  const refused = server.tokenRequests.filter(({ status }) => status !== 200).length;
  t.ok(refused >= 2 && refused <= 6, `${refused} requests have confirmed the dead grant`);
});
