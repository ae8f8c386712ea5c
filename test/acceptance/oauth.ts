/**
 * Three replicas make 2,000 calls for 20 accounts, with tokens of 10 s from a real OAuth server whose refresh tokens rotate.
 * Then one customer revokes the grant, and later gives new consent.
 */

import { systemClock as clock } from '../../src/system/clock.ts';
import { connectAccount, encryptionEnv, problemsWithStop, submitFor, waitForStop } from '../support/oauth-accounts.ts';
import { type OAuthServer, repeatedRefreshTokens, startOAuthServer } from '../support/oauth-server.ts';
import { type Fleet, inSeconds, type Scene } from './scene.ts';

const tokenSeconds = 10;
const accounts = Array.from({ length: 20 }, (_, nth) => `shop-${nth + 1}`);
const callsEach = 100;
/** So that the calls take five lifetimes of a token. */
const perSecond = 2;

export async function oauth(scene: Scene): Promise<void> {
  const owner = { teardown: (work: () => unknown) => scene.stage.onClose(async () => work()) };
  const server = await startOAuthServer(owner, { tokenSeconds });
  const fleet = await scene.startFleet({ replicas: 3, env: encryptionEnv });
  await fleet.client.putUpstream('api', server.apiUrl, { accounts: 'required' });
  await fleet.client.putRateLimit('each', { limit: perSecond, per: 1, by_partition: true, upstreams: ['api'] });
  for (const account of accounts) await connectAccount(fleet.client, server, account);
  await outlastTokens(scene, fleet, server);
  await revokeOne(scene, fleet, server);
  const repeated = repeatedRefreshTokens(server);
  scene.check(
    repeated === 0,
    'the server never sees a refresh token twice',
    `${repeated} of ${server.tokenRequests.length}`,
  );
}

async function outlastTokens(scene: Scene, { client, target }: Fleet, server: OAuthServer): Promise<void> {
  const total = accounts.length * callsEach;
  const startMs = clock.monotonicMs();
  const { jobs } = await client.waitForBatch(await submitFor(client, 'long', accounts, callsEach), 180_000);
  const took = inSeconds(clock.monotonicMs() - startMs);
  scene.check(jobs.succeeded === total, 'no job fails', `${jobs.succeeded} of ${total} succeeded in ${took}`);
  const refused = server.calls.filter(({ status }) => status !== 200).length;
  scene.check(refused === 0, 'no call has an expired or foreign token', `${refused} of ${server.calls.length}`);
  const [used] = await target.database.query<{ attempts: number; workers: number }>(
    `select (select sum(attempts_used)::int from sluice.done_jobs) as attempts,
            (select count(distinct worker_id)::int from sluice.attempts) as workers`,
  );
  scene.check(used!.attempts === total, 'each job spends one attempt', `${used!.attempts} attempts`);
  scene.check(used!.workers === 3, 'all replicas make calls', `${used!.workers} of 3`);
  const each = server.tokenRequests.length / accounts.length;
  scene.check(each >= 5, 'tokens are renewed', `${each.toFixed(1)} token requests for each account`);
}

async function revokeOne(scene: Scene, { client }: Fleet, server: OAuthServer): Promise<void> {
  const revoked = accounts[6]!;
  const each = 10;
  const others = (accounts.length - 1) * each;
  await server.revoke(revoked);
  const batchId = await submitFor(client, 'revoked', accounts, each);
  const { jobs } = await waitForStop(client, batchId, others);
  scene.check(
    jobs.succeeded === others && jobs.ready === each,
    'a revoked account stops only its own lanes',
    `${jobs.succeeded} succeeded, ${jobs.ready} wait, ${jobs.failed} failed`,
  );
  const problems = await problemsWithStop(client);
  const { partition_key, title, advice } = problems[0]!;
  scene.check(
    problems.length === 1 && partition_key === revoked && advice.includes('new consent') && advice.includes(revoked),
    'the overview says what to do',
    `${title} ${advice}`,
  );
  const tried = server.tokenRequests.filter(({ status }) => status !== 200).length;
  scene.check(tried >= 2, 'a second request confirms the dead grant', `${tried} refused token requests`);
  const startMs = clock.monotonicMs();
  await connectAccount(client, server, revoked);
  const ended = await client.waitForBatch(batchId, 60_000);
  scene.check(
    ended.jobs.succeeded === others + each,
    'a PUT of new credentials continues them',
    `${ended.jobs.succeeded} of ${others + each} succeeded, ${inSeconds(clock.monotonicMs() - startMs)} after the PUT`,
  );
}
