/** Lanes that a 401 has stopped, and the files of their secrets. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { loadConfig } from '../../../../../src/config.ts';
import { SecretWatch } from '../../../../../src/engine/io/credentials/secret-watch.ts';
import { systemClock as clock } from '../../../../../src/system/clock.ts';
import { eventually } from '../../../../support/eventually.ts';
import { expectError, testLogger } from '../../../../support/log.ts';
import { OAuthProvider } from '../../../../support/oauth-provider.ts';
import { recordingServer, useVault } from '../../../../support/vault-api.ts';

expectError(t, /their lanes? stop/);

/** The upstream accepts only `renewed`. The account `own` has another secret, and `sealed` has the same one in credentials. */
async function setup(t: Test, duringCall: (renew: () => void) => void = () => {}) {
  const folder = t.testdir({ key: 'old', other: 'old' });
  const renew = () => writeFileSync(join(folder, 'key'), 'renewed');
  const server = await recordingServer(t, ({ headers }) => {
    duringCall(renew);
    return { status: headers.authorization === 'renewed' ? 200 : 401 };
  });
  const api = await useVault(t, server.url);
  await api.putApi({ account_secrets: ['API_KEY', 'OTHER_KEY'], headers: { Authorization: `\${API_KEY}` } });
  await api.putAccount('own', { credentials: { type: 'header', value: `\${OTHER_KEY}` } });
  await api.putAccount('sealed', { credentials: { type: 'header', value: `\${API_KEY}` } });
  const stopsOf = () =>
    api.database.query<{ key: string; at: Date }>(
      `select l.partition_key as key, s.at from sluice.stops s join sluice.lanes l on l.id = s.lane_id
        where s.state <> 'resumed' order by 1`,
    );
  return {
    ...api,
    server,
    renew,
    stopsOf,
    stopped: (count: number) => eventually('lanes are stopped', async () => (await stopsOf()).length === count),
    /** As a process does it. @param polls false: only calls notice a change */
    async start(polls = true) {
      const files = { API_KEY_FILE: join(folder, 'key'), OTHER_KEY_FILE: join(folder, 'other') };
      const { readSecret, filesWrittenMs } = loadConfig({ SLUICE_SECRETS: 'API_KEY,OTHER_KEY', ...files });
      const logger = testLogger();
      const secretWatch = new SecretWatch({ ...api, clock, logger, readSecret, filesWrittenMs, onResumed() {} });
      const running = new AbortController();
      const ran = polls && secretWatch.run(running.signal);
      const worker = await api.work({ readSecret, secretWatch, concurrency: 1 });
      return async () => {
        running.abort();
        await Promise.all([ran, worker.drain(1_000)]);
      };
    },
  };
}

t.test('when the file of a secret changes, only the lanes that use it continue', async (t) => {
  const api = await setup(t);
  const stop = await api.start();
  const ids = await api.add([null, null, 'sealed', 'sealed']);
  await api.add(['own']);
  await eventually('each job was refused', async () => (await api.count('attempts')) === 5);
  const [, own] = await api.stopsOf();
  api.renew();
  await api.reach('succeeded', ids);
  await stop();
  t.same(await api.stopsOf(), [own]);
  t.equal(api.server.calls.length, 9);
});

t.test('a start continues a stopped lane only if the file has changed since the refusal', async (t) => {
  const api = await setup(t);
  const stop = await api.start();
  const ids = await api.add([null]);
  await api.stopped(1);
  await stop();
  const stops = await api.stopsOf();
  await (await api.start())();
  t.same(await api.stopsOf(), stops);
  api.renew();
  const last = await api.start();
  await api.reach('succeeded', ids);
  await last();
});

t.test('a job whose secret is renewed during its call is sent again, and does not fail', async (t) => {
  const api = await setup(t, (renew) => renew());
  const ids = await api.add([null, null]);
  await api.start(false);
  await api.reach('succeeded', ids);
  t.equal(api.server.calls.length, 3);
});

t.test('a refused job does not fail because the next job is the first to use the renewed secret', async (t) => {
  const api = await setup(t);
  await api.start(false);
  const ids = await api.add([null]);
  await api.stopped(1);
  api.renew();
  await api.reach('succeeded', [...ids, ...(await api.add([null]))]);
  t.same(await api.stopsOf(), []);
});

/** The account `oauth` has the secret of its client in the file, and its first token request is refused. */
async function setupClient(t: Test) {
  const api = await setup(t);
  const provider = await OAuthProvider.start(t);
  provider.script.push({ status: 401, body: { error: 'invalid_client' } });
  const credentials = provider.credentials('a', { client_secret: `\${API_KEY}` });
  await api.putAccount('oauth', { base_url: provider.url, credentials });
  return { ...api, provider };
}

t.test('a secret that is renewed during a token request stops no lane', async (t) => {
  const api = await setupClient(t);
  api.provider.beforeReply = async () => api.renew();
  await api.start(false);
  await api.reach('succeeded', await api.add(['oauth']));
  t.equal(api.provider.tokenRequests.length, 2);
});

t.test('a renewed secret ends a refusal that has stopped no lane', async (t) => {
  const api = await setupClient(t);
  // As if a job had asked for the next token, and ended.
  const ask = () =>
    api.database.query('update sluice.tokens set fetch_at = now() where failures < 2 and lease_id is null');
  api.provider.script.push(...api.provider.script);
  await ask();
  const stop = await api.start();
  const refused = async () =>
    (await api.database.query('select from sluice.tokens where refused_at is not null')).length;
  await eventually('the refusal', async () => (await ask()) && (await refused()) === 1);
  api.renew();
  await eventually('the end of the refusal', async () => (await refused()) === 0);
  await api.reach('succeeded', await api.add(['oauth']));
  await stop();
  t.equal(api.provider.tokenRequests.length, 3);
});
