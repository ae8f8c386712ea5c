/** Two workers, one database and a provider that revokes a grant if it sees a refresh token twice. */
import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { newSweepCursor, sweepStalls } from '../../../../../src/engine/io/claim/sweep.ts';
import { storeCredentials } from '../../../../../src/engine/io/credentials/store-credentials.ts';
import { resumeUpstreamNow } from '../../../../../src/engine/io/jobs/stopped-lanes.ts';
import type { Sender } from '../../../../../src/engine/io/outbound/send-request.ts';
import { Metrics } from '../../../../../src/system/metrics.ts';
import { eventually } from '../../../../support/eventually.ts';
import { faultPointsOf } from '../../../../support/fault-points.ts';
import { useIntake } from '../../../../support/intake.ts';
import { expectError } from '../../../../support/log.ts';
import { OAuthProvider, type Reply } from '../../../../support/oauth-provider.ts';
import { containing, strictly } from '../../../../support/patterns.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { Gate, startWorker } from '../../../../support/worker.ts';

expectError(t, /their lanes? stop/);

const vault = new Vault([randomBytes(32)]);
const intake = await useIntake(thisFile, { app: { vault, secrets: new Set(['SECRET']) } });
const { database, connectionString } = intake;
const metrics = new Metrics();
// The first result of a fetch is written only at the third try, and the worker does not hear of that write.
const faultPoints = faultPointsOf('token.before_write=57P01,57P01;token.after_write=57P01');
/** Awaited before a call to an API is sent. */
let beforeCall: ((path: string) => Promise<void>) | undefined;
const around = (sender: Sender): Sender => ({
  ...sender,
  async send(request, terms) {
    if (request.url.pathname !== '/token') await beforeCall?.(request.url.pathname);
    return sender.send(request, terms);
  },
});
const options = { around, connectionString, vault, metrics, faultPoints, readSecret: () => 'secret: from+a variable' };
const workers = [await startWorker(thisFile, options), await startWorker(thisFile, options)];
const wake = () => workers.forEach((worker) => void worker.wake());
const twice = (reply: Reply) => [reply, reply];
const newName = () => randomBytes(6).toString('hex');

interface Batch {
  readonly status: string;
  readonly jobs: Readonly<Record<string, number>>;
  readonly held_by: object | null;
}

/** A new upstream with a provider of its own. */
async function setUp(t: Test) {
  const provider = await OAuthProvider.start(t);
  const upstream = `api-${newName()}`;
  const definition = {
    base_url: provider.url,
    allow_private_addresses: true,
    idempotency_header: 'Idempotency-Key',
    accounts: 'optional',
  };
  await intake.putUpstream(upstream, definition);
  const read = async (id: string) => (await intake.get<Batch>(`/v1/batches/${id}`)).body;
  const stage = {
    provider,
    upstream,
    /** @param partitionKey empty: the upstream's own */
    async put(partitionKey: string, credentials: object | null) {
      const url = `/admin/upstreams/${upstream}${partitionKey && `/accounts/${partitionKey}`}`;
      const payload = { ...(partitionKey === '' && definition), credentials };
      const { statusCode, body } = await intake.app.app.inject({ method: 'PUT', url, payload });
      if (statusCode > 201) throw new Error(body);
      wake();
    },
    async submit(partition_key: string, calls: number | string[], queue = 'default') {
      const paths = typeof calls === 'number' ? Array<string>(calls).fill('/ok') : calls;
      const items = paths.map((path) => ({ idempotency_key: newName(), path }));
      const { body } = await intake.post({ defaults: { upstream, partition_key, queue }, items });
      wake();
      return body.batch_id;
    },
    until: (id: string, what: 'completed' | 'held') =>
      eventually(`the batch is ${what}`, async () => {
        const batch = await read(id);
        return (what === 'held' ? batch.held_by !== null && batch.jobs.running === 0 : batch.status === what) && batch;
      }),
    run: async (key: string, calls: number | string[]) => stage.until(await stage.submit(key, calls), 'completed'),
    /** @param change an assignment of SQL */
    changeToken: (change: string) =>
      database.query(`update sluice.tokens set ${change} where upstream = $1`, [upstream]),
    /** Seals a stored value under a key that no process has. */
    loseKey: (table: 'accounts' | 'tokens', column: string) =>
      database.query(`update sluice.${table} set ${column} = $2 where upstream = $1`, [
        upstream,
        new Vault([randomBytes(32)]).seal('[]', { upstream, partitionKey: 'a' }),
      ]),
    /** Holds the responses of the token endpoint to the first request of this grant. */
    hold(grant: string) {
      const gate = new Gate();
      provider.beforeReply = ({ fields }) =>
        fields.refresh_token?.includes(`-${grant}-`) && gate.waiting === 0 ? gate.pass() : undefined;
      return { reached: eventually('a token request', () => gate.waiting > 0), open: () => gate.open() };
    },
    attemptsUsed: async () =>
      database.query(
        'select distinct d.attempts_used from sluice.done_jobs d join sluice.jobs j on j.id = d.job_id where j.upstream = $1',
        [upstream],
      ),
  };
  return stage;
}

t.test('one fetch serves the fleet, survives failed writes, and leaves idle accounts alone', async (t) => {
  const { provider, put, run, changeToken, upstream } = await setUp(t);
  await put('a', provider.credentials('a'));
  await put('idle', provider.credentials('idle'));
  t.match(await run('a', 40), strictly({ jobs: { succeeded: 40 } }));
  await changeToken('usable_until = now(), refresh_at = now()');
  await run('a', 5);
  t.same(provider.refreshTokensSeen, ['refresh-a-0', 'refresh-a-1']);
  t.same([...new Set(provider.calls.slice(40).map(({ token }) => token))], ['access-a-2']);
  t.match(await metrics.text({}), containing(`sluice_token_fetches_total{upstream="${upstream}",outcome="success"} 2`));
});

t.test('calls go on while the next token is fetched', async (t) => {
  const { provider, put, run, changeToken, hold } = await setUp(t);
  await put('a', provider.credentials('a'));
  await run('a', 1);
  await changeToken('refresh_at = now()');
  const held = hold('a');
  t.match(await run('a', 20), strictly({ jobs: { succeeded: 20 } }));
  await held.reached;
  held.open();
  await eventually('the next token', async () => (await run('a', 1)) && provider.calls.at(-1)?.token === 'access-a-2');
  t.equal(provider.tokenRequests.length, 2);
});

t.test("the upstream's client credentials serve all partitions, in the form that they ask for", async (t) => {
  const { provider, put, run } = await setUp(t);
  const { refresh_token: _, ...client } = provider.credentials('', { type: 'oauth2_client_credentials' });
  await put('', { ...client, client_secret: '${SECRET}', scope: 'read write' });
  await Promise.all(['x', 'y', 'z'].map((key) => run(key, 3)));
  await put('', { ...client, client_auth: 'body', token_request: 'json', params: { audience: '${SECRET}' } });
  await run('x', 1);
  const [form, json, ...others] = provider.tokenRequests;
  t.same(form?.fields, { grant_type: 'client_credentials', scope: 'read write' });
  t.equal(form?.headers.authorization, `Basic ${btoa('client:secret%3A+from%2Ba+variable')}`);
  t.same(json?.fields, {
    grant_type: 'client_credentials',
    audience: 'secret: from+a variable',
    client_id: 'client',
    client_secret: 'client-secret',
  });
  t.same([json?.headers.authorization, others], [undefined, []]);
});

t.test('each revoked token costs one refresh and no attempt, however many calls get the 401', async (t) => {
  const { provider, put, run, attemptsUsed } = await setUp(t);
  provider.expiresIn = undefined;
  await put('a', provider.credentials('a'));
  for (const fetches of [1, 2, 3]) {
    t.match(await run('a', 30), strictly({ jobs: { succeeded: 30 } }));
    t.equal(provider.tokenRequests.length, fetches);
    provider.accessTokens.clear();
  }
  t.same(await attemptsUsed(), [{ attempts_used: 1 }]);
});

t.test('a call whose token expires after the claim does not leave', async (t) => {
  const { provider, put, run } = await setUp(t);
  provider.expiresIn = 1;
  await put('a', provider.credentials('a'));
  beforeCall = async () => {
    beforeCall = undefined;
    provider.expiresIn = 3_600;
    await setTimeout(1_000);
  };
  await run('a', 1);
  t.match(provider.calls, strictly({ length: 1, 0: { status: 200 } }));
});

t.test('an endpoint that always takes longer than its tokens last does not hold the jobs for ever', async (t) => {
  const { provider, put, run } = await setUp(t);
  provider.accessTokens.set('slow', Infinity);
  provider.script.push(...Array<Reply>(20).fill({ status: 200, body: { access_token: 'slow', expires_in: 1 } }));
  provider.beforeReply = () => setTimeout(500);
  await put('a', provider.credentials('a'));
  t.match(await run('a', 1), strictly({ jobs: { succeeded: 1 } }));
});

t.test('a 401 for credentials that a PUT has replaced since fails no job', async (t) => {
  const { provider, put, run } = await setUp(t);
  provider.accessTokens.set('new', Infinity);
  await put('a', { type: 'header', value: 'Bearer old' });
  beforeCall = async () => {
    beforeCall = undefined;
    await put('a', { type: 'header', value: 'Bearer new' });
  };
  t.match(await run('a', 1), strictly({ jobs: { succeeded: 1 } }));
  t.match(provider.calls, strictly([{ status: 401 }, { status: 200 }]));
});

t.test('a refused job does not fail if another succeeds before a PUT has resumed the lane', async (t) => {
  const { provider, put, submit, until, run, upstream } = await setUp(t);
  provider.accessTokens.set('new', Infinity);
  await put('a', { type: 'header', value: 'Bearer old' });
  const id = await submit('a', 1);
  await until(id, 'held');
  const credentials = { type: 'header', name: 'authorization', value: 'Bearer new' } as const;
  await inTransaction(database, (client) =>
    storeCredentials(client, vault, { upstream, partitionKey: 'a' }, credentials),
  );
  await run('a', 1);
  t.match(await until(id, 'completed'), strictly({ jobs: { succeeded: 1 } }));
});

t.test('a second 401 stops the lane after one refresh, and a resume continues it', async (t) => {
  const { provider, put, submit, until, upstream } = await setUp(t);
  provider.refuses = () => true;
  await put('a', provider.credentials('a'));
  const id = await submit('a', 30);
  t.match(await until(id, 'held'), strictly({ held_by: { reason: 'stopped', status: 401 }, jobs: { ready: 30 } }));
  t.equal(provider.tokenRequests.length, 2);
  provider.refuses = () => false;
  await resumeUpstreamNow(database, upstream, null);
  wake();
  t.match(await until(id, 'completed'), strictly({ jobs: { succeeded: 30 } }));
});

t.test('a job that gets a 401 with every token fails alone, after one refresh', async (t) => {
  const { provider, put, run, upstream } = await setUp(t);
  provider.refuses = (path) => path === '/forbidden';
  // Other jobs show first that the token works.
  const onTrial = 'select from sluice.tokens where upstream = $1 and trial_until is not null';
  const isProven = async () => (await database.query(onTrial, [upstream])).length === 0;
  beforeCall = async (path) => void (path === '/forbidden' && (await eventually('an accepted call', isProven)));
  t.teardown(() => {
    beforeCall = undefined;
  });
  await put('a', provider.credentials('a'));
  t.match(
    await run('a', ['/forbidden', ...Array<string>(200).fill('/ok')]),
    strictly({ jobs: { succeeded: 200, failed: 1 } }),
  );
  t.equal(provider.tokenRequests.length, 2);
});

t.test('invalid_grant stops the lanes of one account, also later ones, until a PUT', async (t) => {
  const { provider, put, submit, until, run } = await setUp(t);
  provider.revoked.add('a');
  await put('a', provider.credentials('a'));
  await put('b', provider.credentials('b'));
  await intake.putQueue('later', {});
  const first = await submit('a', 5);
  const batches = [await until(first, 'held')];
  const later = await submit('a', 1, 'later');
  batches.push(await until(later, 'held'));
  for (const batch of batches)
    t.match(batch.held_by, strictly({ reason: 'stopped', status: 400, message: /needs new consent/ }));
  t.notMatch(JSON.stringify(batches), 'refresh-a-0');
  t.match(await run('b', 5), strictly({ jobs: { succeeded: 5 } }));
  t.equal(await sweepStalls(database, newSweepCursor(), 100), 0);
  t.same(provider.refreshTokensSeen, ['refresh-a-0', 'refresh-a-0', 'refresh-b-0']);
  await put('a', provider.credentials('new'));
  t.match(await until(first, 'completed'), strictly({ jobs: { succeeded: 5 } }));
  t.match(await until(later, 'completed'), strictly({ jobs: { succeeded: 1 } }));
});

t.test('a refused client is tried again after a resume', async (t) => {
  const { provider, put, submit, until } = await setUp(t);
  provider.script.push(...twice({ status: 401, body: { error: 'invalid_client' } }));
  await put('a', provider.credentials('a'));
  const id = await submit('a', 2);
  t.match(await until(id, 'held'), strictly({ held_by: { status: 401, message: /invalid_client/ } }));
  await intake.app.app.inject({ method: 'POST', url: `/v1/batches/${id}/resume` });
  wake();
  t.match(await until(id, 'completed'), strictly({ jobs: { succeeded: 2 } }));
});

t.test('a PUT of the same credentials ends a refusal that has stopped no lane', async (t) => {
  const { provider, put, run, changeToken, upstream } = await setUp(t);
  await put('a', provider.credentials('a'));
  await run('a', 1);
  provider.script.push(...twice({ status: 401, body: { error: 'invalid_client' } }));
  // The token is wanted although no job waits.
  for (const failures of [1, 2]) {
    await changeToken('usable_until = now(), refresh_at = now(), fetch_at = now()');
    const failed = 'select from sluice.tokens where upstream = $1 and failures = $2';
    await eventually('a failure', async () => (await database.query(failed, [upstream, failures])).length > 0);
  }
  const refused = 'select from sluice.tokens where upstream = $1 and refused_at is not null';
  await eventually('the refusal', async () => (await database.query(refused, [upstream])).length > 0);
  await put('a', provider.credentials('a'));
  t.match(await run('a', 1), strictly({ jobs: { succeeded: 1 } }));
});

t.test('a 503 and a 429 of the token endpoint only delay, the 429 until its Retry-After', async (t) => {
  const { provider, put, submit, until, upstream, attemptsUsed } = await setUp(t);
  provider.script.push({ status: 503 }, { status: 429, headers: { 'retry-after': '120' } });
  await put('a', provider.credentials('a'));
  const id = await submit('a', 3);
  const waits = `select from sluice.tokens where upstream = $1 and failures = 2 and fetch_at > now() + interval '100 s'`;
  await eventually('the wait', async () => (await database.query(waits, [upstream])).length > 0);
  t.equal(await sweepStalls(database, newSweepCursor(), 100), 0);
  const stops = `select s.state from sluice.stops s join sluice.lanes l on l.id = s.lane_id
                   join sluice.lane_groups g on g.id = l.group_id where g.upstream = $1`;
  t.same(await database.query(stops, [upstream]), []);
  await resumeUpstreamNow(database, upstream, 'a');
  wake();
  await until(id, 'completed');
  t.same(await attemptsUsed(), [{ attempts_used: 1 }]);
});

t.test('a slow fetch delays no other account, and a PUT during it wins', async (t) => {
  const { provider, put, submit, until, run, hold } = await setUp(t);
  await put('a', provider.credentials('a'));
  await put('b', provider.credentials('b'));
  const held = hold('a');
  const id = await submit('a', ['/of-a']);
  await held.reached;
  await run('b', 3);
  await put('a', provider.credentials('new'));
  held.open();
  await until(id, 'completed');
  t.match(provider.calls.at(-1), strictly({ path: '/of-a', token: 'access-new-1' }));
});

t.test('no PUT brings a replaced refresh token back, not even during its fetch', async (t) => {
  const { provider, put, submit, until, run, hold } = await setUp(t);
  await put('a', provider.credentials('a'));
  const held = hold('a');
  const id = await submit('a', 1);
  await held.reached;
  await put('a', provider.credentials('a', { client_secret: 'another-secret' }));
  held.open();
  await until(id, 'completed');
  for (const grant of ['b', 'a']) {
    await put('a', null);
    await put('a', provider.credentials(grant));
    await run('a', 1);
  }
  t.same(provider.refreshTokensSeen, ['refresh-a-0', 'refresh-a-1', 'refresh-b-0', 'refresh-b-1']);
});

t.test('a PUT that repairs credentials under a lost key keeps the rotated token that still opens', async (t) => {
  const { provider, put, run, loseKey } = await setUp(t);
  await put('a', provider.credentials('a'));
  await run('a', 1);
  await loseKey('accounts', 'credentials');
  await put('a', provider.credentials('a'));
  await run('a', 1);
  t.same(provider.refreshTokensSeen, ['refresh-a-0', 'refresh-a-1']);
});

t.test('a PUT of the same credentials replaces an access token under a lost key', async (t) => {
  const { provider, put, run, loseKey } = await setUp(t);
  await put('a', provider.credentials('a'));
  await run('a', 1);
  await loseKey('tokens', 'access_token');
  await put('a', provider.credentials('a'));
  t.match(await run('a', 1), strictly({ jobs: { succeeded: 1 } }));
  t.same(provider.refreshTokensSeen, ['refresh-a-0', 'refresh-a-1']);
});

t.test('a rotated token under a lost key is given up for new consent, and for no other PUT', async (t) => {
  const { provider, put, run, submit, until, loseKey, upstream } = await setUp(t);
  await put('a', provider.credentials('a'));
  await run('a', 1);
  await loseKey('tokens', 'refresh_token');
  await put('a', provider.credentials('a', { client_secret: 'another-secret' }));
  const id = await submit('a', 1);
  const failed = `select from sluice.tokens where upstream = $1 and error like '%lacks their key%'`;
  await eventually('a failed fetch', async () => (await database.query(failed, [upstream])).length > 0);
  await put('a', provider.credentials('new'));
  await until(id, 'completed');
  t.same(provider.refreshTokensSeen, ['refresh-a-0', 'refresh-new-0']);
});

t.test('a rotated token that arrives after its lease replaces the one that was refused since', async (t) => {
  const { provider, put, submit, until, hold, changeToken } = await setUp(t);
  await put('a', provider.credentials('a'));
  const held = hold('a');
  const id = await submit('a', 2);
  await held.reached;
  // This provider refuses an old token, but keeps the grant.
  provider.script.push(...twice({ status: 400, body: { error: 'invalid_grant' } }));
  await changeToken('lease_until = null, fetch_at = null');
  await submit('a', 1);
  await until(id, 'held');
  held.open();
  t.match(await until(id, 'completed'), strictly({ jobs: { succeeded: 2 } }));
  t.same(provider.refreshTokensSeen, ['refresh-a-0', 'refresh-a-0', 'refresh-a-0', 'refresh-a-1']);
});

t.test('a shutdown without a grace still stores the token of a fetch in progress', async (t) => {
  const { provider, put, submit, hold, upstream } = await setUp(t);
  await put('a', provider.credentials('a'));
  const held = hold('a');
  await submit('a', 1);
  await held.reached;
  const drained = Promise.all(workers.map((worker) => worker.drain(0)));
  await Promise.all([drained, setTimeout(1_500).then(held.open)]);
  t.same(await database.query('select rotations from sluice.tokens where upstream = $1', [upstream]), [
    { rotations: 1 },
  ]);
});
