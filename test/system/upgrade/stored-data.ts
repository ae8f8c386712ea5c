/**
 * This version opens what a release has stored, recognises its items, and finishes its work. Servers differ in the changes that
 * they allow, so it runs on the embedded PostgreSQL and on Debian's, or else on the server in TEST_DATABASE_URL.
 */

import pg from 'pg';
import t, { type Test } from 'tap';
import { migrate } from '../../../src/db/migrate.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { type BatchAnswer, type Job, numberedItems, TestClient } from '../../support/client.ts';
import { startComposedService } from '../../support/composed-service.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { assertOneEffectEach } from '../../support/fleet.ts';
import { givenServer, serviceUrl } from '../../support/given-server.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { expectError, testLogger } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { accountKeys, fileBytes, format3Env, tokenRule } from '../../support/releases/format-3.ts';
import { installFunctions } from '../../support/releases/functions.ts';
import { openQueue, rulesThatFinish } from '../../support/releases/open-work.ts';
import { needsCommit } from '../../support/releases/previous-version.ts';
import { adminKey, hasFormat3, hasQuestions, hasTenants, releases } from '../../support/releases/recordings.ts';
import { restore } from '../../support/releases/restore.ts';
import { bySize } from '../../support/size.ts';
import { thisFile } from '../../support/this-file.ts';
import { useUpstream } from '../../support/upstream.ts';

/** Estimates, conditions, live figures of a window, the use of a key by this test, the lease that a takeover ends, and cursors, whose key is not recorded. */
const changing =
  /\.(condition|eta|next_eligible_at|resets_at|permit_ms|history|last_used_at|lease_expires_at|(next_)?cursor)$/;

/** The old defaults of an upstream, and what the upgrade makes of them. `access.test.ts` checks which upstream gets which value. */
const newDefaults = [
  /^\.items\.\d+\.accounts: "optional" became null$/,
  /^\.items\.\d+\.account_secrets: null became \[("\*")?\]$/,
  /^\.items\.\d+\.retry\.(max_attempts: 5|max_throttles: 100) became null$/,
  // A GET leaves out a default that has no effect.
  /^\.items\.\d+\.(key_ttl_s: 86400|rewrite_urls: false) became undefined$/,
  /^\.items\.\d+\.tenants: null became \[.*"default".*\]$/,
];

/** The places at which `now` lacks a value of `then`. New members do not count. */
function differences(then: unknown, now: unknown, at = ''): string[] {
  if (changing.test(at)) return [];
  // An upstream's `fuse` has become rules. The test of the stop at a 403 checks them.
  if (/^\.items\.\d+\.fuse$/.test(at) && now === undefined) return [];
  // `reconcile.test.ts` checks the upstreams that had a search in this field.
  if (/^\.items\.\d+\.reconcile$/.test(at) && then === null && now === undefined) return [];
  // A key is kept for 30 days, and no longer for 7.
  if (at === '.expires_at' && Date.parse(String(now)) - Date.parse(String(then)) === 23 * 86_400_000) return [];
  // The words of advice are for people, but it must not vanish.
  if (at.endsWith('.advice') && typeof now === 'string') return [];
  // A result that had no message may have gained its cause.
  if (then === null && /^\.items\.\d+\.message$/.test(at)) return [];
  if (typeof then !== 'object' || then === null || typeof now !== 'object' || now === null) {
    // A fuse is shown as a stopped lane.
    const expected = at === '.held_by.reason' ? 'stopped' : then;
    const difference = `${at}: ${JSON.stringify(then)} became ${JSON.stringify(now)}`;
    return expected === now || newDefaults.some((pattern) => pattern.test(difference)) ? [] : [difference];
  }
  // The config file brings the new retry period to its upstream.
  if (Reflect.get(then, 'name') === 'filed' && 'retry' in then && 'retry' in now) {
    then = { ...then, retry: { ...(then.retry as object), for_s: null }, updated_at: Reflect.get(now, 'updated_at') };
  }
  // A poll that has gained the warning of doubles has gained its receipt too.
  const warns = (poll: object) => /Each repeat after a/.test(Reflect.get(poll, 'advice') ?? '');
  if (warns(now) && !warns(then))
    now = { ...now, advised_requests: Reflect.get(now, 'advised_requests')?.slice(0, -1) };
  // The test reads without a worker, which a poll of 4.0.0 did not list among its problems.
  const isNoWorkers = ({ kind }: { kind: string }) => kind === 'no_workers';
  if (at === '.problems' && Array.isArray(then) && Array.isArray(now) && !then.some(isNoWorkers))
    now = now.filter((problem) => !isNoWorkers(problem));
  const names = Array.isArray(then) ? [...then.keys(), 'length'] : Object.keys(then);
  return names.flatMap((name) => differences(Reflect.get(then, name), Reflect.get(now, name), `${at}.${name}`));
}

interface Read {
  readonly job_id?: string;
  readonly job_state?: string;
  readonly items?: readonly Read[];
  readonly held_by?: Read | null;
  readonly jobs?: object;
}

/** A read of 0.1.0 as it must be after the upgrade. The `fused` jobs, which that release has held, are ready. */
function withoutFuse(path: string, body: unknown, fused: readonly string[]): unknown {
  if (fused.length === 0) return body;
  const read = body as Read;
  const isFused = (each?: Read | null) => fused.includes(each?.job_id ?? '');
  if (path === '/admin/dead-letter') return { ...read, items: read.items!.filter((item) => !isFused(item)) };
  if (read.items) return { ...read, items: read.items.map((item) => withoutFuse(path, item, fused)) };
  if (isFused(read.held_by)) return { ...read, jobs: { ...read.jobs, held: 0, ready: fused.length } };
  if (!isFused(read)) return read;
  return read.job_state ? { ...read, job_state: 'ready' } : { ...read, state: 'ready', reason: null };
}

/** Adds a test for each of these releases to the running file. */
export async function testStoredData(chosen: readonly (typeof releases)[number][]): Promise<void> {
  const debian = givenServer === undefined ? await useInstalledPostgres(thisFile) : undefined;
  for (const release of chosen) {
    t.test(`a database of ${release}`, needsCommit(release), async (t) => {
      const urls = new Map<string, string>();
      // The upgrade from one release runs all later migrations on both servers, so one server is enough for later releases.
      if (!debian || releases.indexOf(release) <= bySize({ small: 0, full: releases.indexOf('eb8b65f') })) {
        urls.set('the server of the tests', (await createEmptyDatabase(t)).connectionString);
      }
      if (debian) {
        await debian.run('createdb', release);
        urls.set("Debian's PostgreSQL", new URL(`/${release}`, debian.connectionString).href);
      }
      for (const [name, url] of urls) await t.test(`on ${name}`, (t) => checkUpgrade(t, release, url));
    });
  }
}

/** The stop that a fuse has become has a probe after a minute, which a slow test can outlast. */
async function delayProbes(connectionString: string) {
  const client = new pg.Client({ connectionString });
  await client.connect();
  await client.query(`update sluice.stops set probe_at = probe_at + interval '1 hour'`).finally(() => client.end());
}

async function checkUpgrade(t: Test, release: string, databaseUrl: string) {
  const upstream = await useUpstream(t, {
    rules: [
      { path: '/403', answer: { status: 403 } },
      { path: '/expired', times: 1, answer: { status: 401 } },
      tokenRule(2),
      ...rulesThatFinish,
    ],
  });
  const { reads, submissions } = await restore(release, databaseUrl, upstream.url);
  await installFunctions(t, release, databaseUrl);
  const isFormat3 = hasFormat3(release);
  const folder = t.testdir();
  const env = { SLUICE_ADMIN_KEY: adminKey, ...(isFormat3 ? format3Env(release, folder, upstream.url) : {}) };
  // `sluice check` refuses the files of 1.x, so a start with one would not migrate.
  if (isFormat3) await migrate(serviceUrl(databaseUrl), initialQueue, testLogger());
  const { url, client } = await startComposedService(t, serviceUrl(databaseUrl), { ...env, SLUICE_ROLES: 'api' });
  const jobs = reads.filter(({ path }) => /^\/v1\/jobs\/[^/]+$/.test(path)).map(({ body }) => body as Job);

  // This comes first, because a pace is forgotten after 90 s.
  if (isFormat3) {
    await t.test('it has a cooldown, an outage, reported quotas, a pace and a file', async (t) => {
      const shown = (name: string) => client.admin.upstreams.get(name);
      t.match(await shown('busy'), strictly({ cooldowns: [{ status: 429 }] }));
      t.match(await shown('down'), strictly({ cooldowns: [{ reason: 'outage' }] }));
      t.match(await shown('used-up'), strictly({ cooldowns: [{ reason: 'quota_used' }] }));
      t.match(await shown('paced'), strictly({ paces: [{ status: 429 }] }));
      const headers = { authorization: `Bearer ${adminKey}` };
      const file = await fetch(`${url}/v1/batches/${submissions[0]!.batchId}/file`, { headers });
      t.strictSame(Buffer.from(await file.arrayBuffer()), fileBytes);
    });
  }

  await t.test('reads as it did in that release', async (t) => {
    t.equal(new Set(jobs.map(({ state }) => state)).size, 8, 'it has jobs in every state');
    const fused = jobs.filter(({ reason }) => reason === 'fuse').map(({ job_id }) => job_id);
    for (const { path, apiKey, body } of reads) {
      t.strictSame(
        differences(withoutFuse(path, body, fused), await new TestClient(url, apiKey).call('GET', path)),
        [],
        path,
      );
    }
  });

  await t.test('the same submissions are replayed, and the same items are duplicates', async (t) => {
    for (const { body, requestKey, apiKey, batchId, items } of submissions) {
      const post = (headers = {}) =>
        new TestClient(url, apiKey).call<BatchAnswer>('POST', '/v1/batches', { body, headers });
      t.match(await post({ 'idempotency-key': requestKey }), strictly({ batch_id: batchId, replayed: true }));
      t.strictSame(
        (await post()).items.map(({ verdict, job_id = null }) => ({ verdict, job_id })),
        items.map((item) => (item.verdict === 'accepted' ? { ...item, verdict: 'duplicate' } : item)),
      );
    }
  });

  await delayProbes(databaseUrl);
  // The next start finds an edit of both limits in the config file.
  if (isFormat3) format3Env(release, folder, upstream.url, 7);
  await startComposedService(t, serviceUrl(databaseUrl), env);
  await t.test('its waiting jobs stay behind their causes, and then are sent once', async (t) => {
    const idOf = (key: string) => jobs.find((job) => job.idempotency_key === key)!.job_id;
    const succeeded = (jobId: string) => client.waitForJob(jobId, hangMs, ({ state }) => state === 'succeeded');
    const sent = () => upstream.log.requests.map(({ key }) => key).sort();
    for (const key of ['running', 'scheduled']) await succeeded(idOf(key));
    t.strictSame(sent(), ['running', 'scheduled'], 'the window, the cooldown, the stop and the pauses hold');

    const stopped = submissions.find(({ body }) => body.includes('"refusing"'))!;
    await client.resumeBatch(stopped.batchId);
    const more = isFormat3 ? ['upstreams/used-up', 'queues/later', 'queues/down'] : [];
    const resumed = ['upstreams/busy', 'upstreams/paused', 'queues/ordered', ...more];
    // A change of a definition returns only after the open permits have ended.
    await Promise.all([
      ...resumed.map((name) => client.call('POST', `/admin/${name}/resume`)),
      client.putRateLimit('hourly', { limit: 3, per: 3600, upstreams: ['limited'] }),
    ]);
    const waiting = jobs
      .filter(({ queue }) => queue !== openQueue)
      .filter(({ state, reason }) => ['scheduled', 'ready', 'running'].includes(state) || reason === 'fuse');
    for (const { job_id } of waiting) await succeeded(job_id);
    t.strictSame(sent(), waiting.map((job) => job.idempotency_key).sort());
    t.match(await client.job(idOf('unknown')), strictly({ state: 'held' }), 'an unknown outcome still needs a person');
  });

  if (hasQuestions(release)) {
    await t.test('its lookup, its operation and its sealed pack go on where they were', async (t) => {
      const before = upstream.log.requests.length;
      await client.call('POST', `/admin/queues/${openQueue}/resume`);
      const open = jobs.filter(({ queue }) => queue === openQueue);
      for (const { job_id } of open) await client.waitForJob(job_id, hangMs, ({ state }) => state === 'succeeded');
      const requests = upstream.log.requests.slice(before);
      t.strictSame(requests.map(({ path }) => path).sort(), ['/bulk', '/orders?ref=r1', '/tasks/t1']);
      const sealed = open.find(({ upstream }) => upstream === 'packed')!;
      t.has(
        requests.find(({ path }) => path === '/bulk'),
        { key: `sluice-pack-${sealed.attempts[0]!.pack_id}`, body: '[1,2]' },
      );
    });
  }

  if (isFormat3) {
    await t.test('its credentials and tokens open, and the rotated refresh token is used', async (t) => {
      const callOf = (key: string) => upstream.log.requests.findLast((request) => request.key === key)!;
      t.strictSame(
        accountKeys.map((key) => callOf(`waiting-${key}`)).map(({ path, headers }) => [path, headers.authorization]),
        [
          ['/charges', 'token-of-the-upstream'],
          ['/own/charges', 'token-of-the-account'],
          ['/charges', 'value-of-a-secret'],
          ['/charges', `Basic ${btoa('user:password-of-the-account')}`],
          ['/charges', 'Bearer access-token-1'],
        ],
      );
      const item = { idempotency_key: 'refreshed', partition_key: 'oauth', path: '/expired' };
      await client.waitForBatch((await client.submit('shops', [item])).batch_id, hangMs);
      const refreshes = upstream.log.requests.filter(({ path }) => path === '/token');
      t.strictSame(
        refreshes.map(({ body }) => new URLSearchParams(body).get('refresh_token')),
        ['refresh-token-1'],
      );
      t.equal(callOf('refreshed').headers.authorization, 'Bearer access-token-2');
    });

    await t.test('an edit of the config file applies, also to a field that the API has changed', async (t) => {
      t.match(await client.call('GET', '/admin/rate-limits/as-filed'), strictly({ limit: 7 }));
      t.match(await client.call('GET', '/admin/rate-limits/changed'), strictly({ limit: 7 }));
    });
  }

  if (hasTenants(release)) {
    await t.test('an upstream with `tenants` still excludes the others', async (t) => {
      const items = [{ upstream: 'payroll', path: '/charges', idempotency_key: 'excluded' }];
      const { apiKey } = submissions.find((each) => each.apiKey !== adminKey)!;
      const { body } = await new TestClient(url, apiKey).send('POST', '/v1/batches', { body: { items } });
      t.match(JSON.stringify(body), /the tenant acme may not call the upstream payroll/);
    });
  }

  await t.test('an upstream that stopped at a 403 still does', async (t) => {
    expectError(t, /their lane stops/);
    const items = numberedItems('forbidden', 5).map((item) => ({ ...item, path: '/403' }));
    const { batch_id } = await client.submit('strict', items);
    const batch = await client.waitForBatch(batch_id, hangMs, ({ held_by, progress }) => !!held_by || progress === 1);
    t.match(batch, strictly({ held_by: { status: 403 }, jobs: { failed: 0 } }));
  });

  await t.test('a new batch is sent under a new limit', async (t) => {
    const api = await useUpstream(t);
    const allow = (limit: number) => client.putRateLimit('new', { limit, per: 3600, upstreams: ['new'] });
    await client.putUpstream('new', api.url);
    await allow(10);
    const items = numberedItems('new', 20);
    const { batch_id } = await client.submit('new', items);
    await client.waitForBatch(batch_id, hangMs, ({ jobs }) => jobs.succeeded! >= 10);
    t.equal(api.log.requests.length, 10);
    await allow(100);
    await client.waitForBatch(batch_id, hangMs);
    assertOneEffectEach(
      t,
      api.log,
      items.map((item) => item.idempotency_key),
    );
  });
  await assertInvariants(databaseUrl, []);
}
