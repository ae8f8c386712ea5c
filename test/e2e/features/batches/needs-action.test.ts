/** An application learns that its jobs wait for a person: by a callback, from the client, and from the list of accounts. */
import { createHmac, randomBytes } from 'node:crypto';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { type BatchProgress, type NeedsActionCallback, SluiceClient } from '../../../../src/clients/library/index.ts';
import { fn } from '../../../../src/db/functions.ts';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { accountsOf } from '../../../support/accounts.ts';
import type { TestApp } from '../../../support/app.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, type Problem, useIntake } from '../../../support/intake.ts';
import { listen } from '../../../support/listen.ts';
import { expectError, testLogger } from '../../../support/log.ts';
import { OAuthProvider } from '../../../support/oauth-provider.ts';
import { stopLaneOf } from '../../../support/stops.ts';
import { startWorker } from '../../../support/worker.ts';

expectError(t, /their lanes? stop/);

const logger = testLogger();
const hook = { upstream: 'api', path: '/hook' };

async function clientOf(t: Test, { app }: TestApp): Promise<SluiceClient> {
  // After an aborted request, fetch opens a new connection and sends nothing. The server would wait for it to close.
  t.teardown(() => app.server.closeAllConnections());
  return new SluiceClient({ baseUrl: await app.listen({ port: 0, host: '127.0.0.1' }) });
}

t.test('one account of a stream needs consent', async (t) => {
  const [vault, key] = [new Vault([randomBytes(32)]), randomBytes(32)];
  const intake = await useIntake(t, { app: { vault, signsCallbacks: true } });
  const provider = await OAuthProvider.start(t);
  const received: NeedsActionCallback[] = [];
  const receiver = createServer(async (request, response) => {
    const body = await text(request);
    const { 'webhook-id': id, 'webhook-timestamp': at, 'webhook-signature': signature } = request.headers;
    const expected = createHmac('sha256', key).update(`${id}.${at}.${body}`).digest('base64');
    if (signature === `v1,${expected}`) received.push(JSON.parse(body));
    response.end();
  });
  const local = { allow_private_addresses: true };
  await intake.putUpstream('api', { ...local, base_url: provider.url, accounts: 'optional' });
  await intake.putUpstream('app', { ...local, base_url: `http://127.0.0.1:${await listen(t, receiver)}` });
  const client = await clientOf(t, intake.app);
  const connect = (account: string, grant: string) =>
    client.admin.accounts.put('api', account, { credentials: provider.credentials(grant) as never });
  await connect('ada', 'a');
  await connect('bob', 'b');
  provider.revoked.add('b');
  await startWorker(t, { ...intake, vault, awake: true, readSecret: () => `whsec_${key.toString('base64')}` });

  const items = ['bob', 'ada', 'ada'].map((partition_key, at) => ({ idempotency_key: `k${at}`, partition_key }));
  const stops: BatchProgress[] = [];
  const answered: number[] = [];
  for await (const { index } of client.run(items, {
    defaults,
    callback: { upstream: 'app', path: '/hook', events: ['ended', 'needs_action'] },
    onStop: (batch) => stops.push(batch),
    endOnStop: true,
  })) {
    answered.push(index);
  }
  t.strictSame(answered.sort(), [1, 2], 'the run ends after the answers of the other account');
  t.strictSame(
    stops.map(({ held_by }) => held_by?.partition_key),
    ['bob'],
  );
  const batchId = stops[0]!.batch_id;
  const { status, jobs } = await client.waitForEnd(batchId, { endOnStop: true });
  t.strictSame([status, jobs.ready, jobs.held], ['processing', 1, 0]);
  const onStop = async () => Promise.reject(new Error('it is stuck'));
  await t.rejects(client.waitForEnd(batchId, { onStop }), new Error('it is stuck'));

  await eventually('the callback', () => received.length > 0);
  const { message, ...cause } = received[0]!.causes[0]!;
  t.match(message, /invalid_grant/);
  t.strictSame(cause, {
    ...{ cause: 'needs_consent', upstream: 'api', reason: null, status: 400 },
    ...{ accounts: ['bob'], new_accounts: ['bob'], account_count: 1 },
  });
  const refused: string[] = [];
  for await (const each of client.admin.accounts.list('api', { trouble: 'refused' })) refused.push(each.partition_key);
  t.strictSame(refused, ['bob']);

  const ended = client.waitForEnd(batchId, { onStop: () => connect('bob', 'c') });
  t.equal((await ended).status, 'completed', '`onStop` alone does not end the wait');
  await eventually('the end', () => received.length > 1);
  t.strictSame(
    received.map(({ event, batch_id }) => [event, batch_id]),
    [
      ['needs_action', batchId],
      ['ended', batchId],
    ],
  );
});

/** Without a worker, so the callbacks stay stored jobs. */
async function setUp(t: Test) {
  const intake = await useIntake(t, { app: { signsCallbacks: true } });
  await intake.putUpstream('api', { tenants: ['default', 'beta'], accounts: 'optional' });
  const { database } = intake;
  const submit = async (keys: readonly string[], events?: readonly string[], more: object = {}) => {
    const items = keys.map((key) => ({ idempotency_key: key, partition_key: key.split('-')[0], ...more }));
    const { body } = await intake.post({ defaults, items, ...(events && { callback: { ...hook, events } }) });
    return { id: body.batch_id, jobIds: body.items.map(({ job_id }) => job_id!) };
  };
  /** Lets several replicas check all batches, and returns the new causes of each stored callback. */
  const check = async () => {
    const before = await intake.count(`jobs where path = '/hook'`);
    const replica = async () => {
      await database.query(`update sluice.action_callbacks set check_at = 'epoch'`);
      await storeCallbacks(database, logger);
    };
    await Promise.all([replica(), replica(), replica()]);
    await replica();
    const rows = await database.query<{ body: string }>(
      `select body from sluice.jobs where path = '/hook' order by seq offset ${before}`,
    );
    return rows.map(({ body }) =>
      (JSON.parse(body) as NeedsActionCallback).causes.map((each) => [each.cause, each.accounts, each.new_accounts]),
    );
  };
  /** Ends the jobs of all callbacks at this time. */
  const deliver = async (secondsAgo: number) => {
    const jobs = await database.query<{ id: string }>(`select id from sluice.jobs where path = '/hook'`);
    for (const { id } of jobs) await intake.app.app.inject({ method: 'POST', url: `/v1/jobs/${id}/cancel` });
    await database.query(`update sluice.done_jobs set ended_at = now() - make_interval(secs => $1)`, [secondsAgo]);
  };
  const hold = (jobId: string) =>
    database.query(`select ${fn}.park(${fn}.take_waiting($1::uuid[]), 'held', 'outcome_unknown', null)`, [[jobId]]);
  const act = (path: string) => intake.app.app.inject({ method: 'POST', url: `/v1/${path}` });
  return { ...intake, submit, check, deliver, hold, act };
}

t.test('each new wait is reported once, and at most one callback comes in a minute', async (t) => {
  const { database, submit, check, deliver, hold, act, count } = await setUp(t);
  const others = await submit(['a-0', 'other-0']);
  const { id, jobIds } = await submit(['a-1', 'b-1', 'c-1'], ['needs_action']);
  await stopLaneOf(database, { jobId: others.jobIds[1]! });
  await hold(others.jobIds[0]!);
  t.strictSame(await check(), [], 'only jobs of another batch wait');

  await stopLaneOf(database, { jobId: jobIds[0]! });
  t.strictSame(await check(), [[['stopped', ['a'], ['a']]]]);
  await stopLaneOf(database, { jobId: jobIds[1]! });
  t.strictSame(await check(), [], 'the first callback has not arrived');
  await deliver(50);
  t.strictSame(await check(), [], 'it arrived less than a minute ago');
  await deliver(61);
  t.strictSame(await check(), [[['stopped', ['b', 'a'], ['b']]]]);
  await deliver(61);
  t.strictSame(await check(), [], 'nothing is new');

  await hold(jobIds[2]!);
  t.strictSame(await check(), [
    [
      ['held', ['c'], ['c']],
      ['stopped', ['b', 'a'], []],
    ],
  ]);
  await act(`jobs/${jobIds[2]}/dismiss`);
  await act(`batches/${id}/resume`);
  await deliver(61);
  t.strictSame(await check(), []);
  await database.query('delete from sluice.stops where job_id = $1', [jobIds[0]]);
  await stopLaneOf(database, { jobId: jobIds[0]! });
  t.strictSame(await check(), [[['stopped', ['a'], ['a']]]], 'the lane has stopped again');

  await act(`batches/${id}/cancel`);
  await deliver(61);
  t.strictSame(await check(), [], 'the batch has not asked for `ended`');
  t.equal(await count('action_callbacks'), 0);
});

t.test('a batch reports a lane that was stopped before, and held jobs of its duplicates', async (t) => {
  const { database, submit, check, hold, count } = await setUp(t);
  const first = await submit(['a-0', 'b-0'], ['ended']);
  t.equal(await count('action_callbacks'), 0, 'it has not asked');
  await stopLaneOf(database, { jobId: first.jobIds[0]! });
  // The newest cause comes first. The stop and the hold could otherwise share a millisecond.
  await database.query(`update sluice.stops set at = at - interval '1 second'`);
  await hold(first.jobIds[1]!);
  await submit(['a-1', 'b-0'], ['needs_action']);
  t.strictSame(await check(), [
    [
      ['held', ['b'], ['b']],
      ['stopped', ['a'], ['a']],
    ],
  ]);
});

t.test('a refused grant is reported before a job is due, but only to the tenant of the account', async (t) => {
  const { app, database, submit, check } = await setUp(t);
  const client = { token_url: 'https://auth.example.test/token', client_id: 'id', client_secret: 'a-test-secret' };
  for (const key of ['a', 'b'])
    await accountsOf(app).put(key, { credentials: { type: 'oauth2_client_credentials', ...client } });
  await submit(['a-0', 'b-0'], ['needs_action'], { run_at: '2099-01-01T00:00:00Z' });
  await database.query(`update sluice.accounts set tenant = 'other' where partition_key = 'b'`);
  await database.query(`update sluice.tokens set status = 400, error = 'no', refused_at = now()`);
  t.strictSame(await check(), [[['needs_consent', ['a'], ['a']]]]);
});

t.test('the callback for a stop names the tenant of the batch', async (t) => {
  const { database, submit, check } = await setUp(t);
  const { jobIds } = await submit(['a-0'], ['needs_action']);
  await stopLaneOf(database, { jobId: jobIds[0]! });
  for (const table of ['batches', 'jobs', 'lanes', 'idempotency_keys'])
    await database.query(`update sluice.${table} set tenant = 'beta'`);
  await check();
  t.strictSame(await database.query(`select body::json ->> 'tenant' as tenant from sluice.jobs where path = '/hook'`), [
    { tenant: 'beta' },
  ]);
});

t.test('a batch does not report the stop of another tenant with the same partition key', async (t) => {
  const { database, submit, check } = await setUp(t);
  const { jobIds } = await submit(['a-0']);
  await stopLaneOf(database, { jobId: jobIds[0]! });
  await database.query(`update sluice.lanes set tenant = 'other'`);
  await submit(['a-1'], ['needs_action']);
  t.strictSame(await check(), []);
});

t.test('an impossible callback is refused, and stores no batch', async (t) => {
  const intake = await useIntake(t, { app: { signsCallbacks: true } });
  const line = JSON.stringify({ ...defaults, idempotency_key: 'a' });
  for (const [query, field] of [
    ['callback_upstream=api', 'path'],
    ['callback_events=ended', 'upstream'],
    ['callback_upstream=nowhere&callback_path=/hook', 'upstream'],
    ['callback_upstream=api&callback_path=hook', 'path'],
    ['callback_upstream=api&callback_path=/hook&callback_events=', 'events'],
    ['callback_upstream=api&callback_path=/hook&callback_events=ended,failed', 'events'],
  ]) {
    const headers = { 'content-type': 'application/x-ndjson' };
    const response = await intake.app.app.inject({
      method: 'POST',
      url: `/v1/batches?${query}`,
      headers,
      payload: line,
    });
    t.strictSame([response.statusCode, response.json<Problem>().errors[0]?.pointer], [400, `/query/callback_${field}`]);
  }
  for (const events of [[], ['failed'], 'ended']) {
    t.equal((await intake.post({ items: [JSON.parse(line)], callback: { ...hook, events } })).status, 400);
  }
  t.equal(await intake.count('batches'), 0);
});

t.test('the client ends when only held jobs are left', async (t) => {
  const { app, submit, hold } = await setUp(t);
  const { id, jobIds } = await submit(['a-0']);
  await hold(jobIds[0]!);
  const client = await clientOf(t, app);
  let reports = 0;
  const { status, jobs } = await client.waitForEnd(id, { endOnStop: true, onStop: () => reports++ });
  t.strictSame([status, jobs.held, reports], ['processing', 1, 1]);
});
