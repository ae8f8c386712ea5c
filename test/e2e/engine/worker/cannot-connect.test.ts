/** Real calls that cannot connect, as the overview shows them. */
import { createServer } from 'node:https';
import t, { type Test } from 'tap';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import type { OverviewProblem as Problem } from '../../../../src/features/advice/schemas.ts';
import { createAuthority } from '../../../support/certificates.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { listen } from '../../../support/listen.ts';
import { strictly } from '../../../support/patterns.ts';
import { newKey, recordingServer, useVault } from '../../../support/vault-api.ts';
import { startWorker } from '../../../support/worker.ts';

const authority = createAuthority();

async function setup(t: Test, jobs: number) {
  const server = createServer(authority.issue('127.0.0.1'), (_request, response) => response.end('{}'));
  const base_url = `https://127.0.0.1:${await listen(t, server)}`;
  const intake = await useIntake(t);
  const retry = { max_attempts: 100, base_ms: 100, cap_ms: 200 };
  const define = (more: object) =>
    intake.putUpstream('api', { base_url, allow_private_addresses: true, retry, ...more });
  await define({});
  await intake.post({ defaults, items: Array.from({ length: jobs }, (_, i) => ({ idempotency_key: `k${i}` })) });
  return {
    server,
    define,
    start: () => startWorker(t, { connectionString: intake.connectionString, awake: true }),
    outage: () =>
      eventually('an outage', async () => {
        const rows = await intake.database.query(`select 1 from sluice.targets where reason = 'outage'`);
        return rows.length > 0;
      }),
    async problems(until: (problems: Problem[]) => boolean) {
      return eventually('the problems', async () => {
        await intake.database.query('delete from sluice.snapshots');
        const { problems } = (await intake.get<{ problems: Problem[] }>('/admin/overview')).body;
        return until(problems) && problems;
      });
    },
  };
}

for (const jobs of [1, 30]) {
  t.test(`${jobs} jobs meet an untrusted certificate: it needs action until calls succeed`, async (t) => {
    const { start, define, problems, outage } = await setup(t, jobs);
    await start();
    if (jobs > 1) await outage();
    const found = await problems((all) => all.length > 0);
    t.equal(found.length, 1, 'the upstream is not also called down');
    t.match(
      found[0],
      strictly({
        kind: 'cannot_connect',
        needs_action: true,
        upstream: 'api',
        title: /^Sluice cannot connect to api: the certificate is not trusted \(.*UNABLE_TO_VERIFY_LEAF_SIGNATURE/,
        advice: /tls\.ca/,
      }),
    );
    await define({ tls: { ca: authority.ca } });
    await problems((all) => all.every(({ needs_action }) => !needs_action));
  });
}

t.test('a server that drops connections is down, which needs no action', async (t) => {
  const { server, start, problems, outage } = await setup(t, 30);
  server.on('connection', (socket) => socket.destroy());
  await start();
  await outage();
  t.match(
    await problems((all) => all.length > 0),
    strictly([{ kind: 'cooling', needs_action: false, title: /is down/ }]),
  );
});

for (const [lack, options, title] of [
  ['the encryption key', { vault: new Vault([newKey()]) }, /cannot read the credentials .*lacks their key/],
  ['a secret', { readSecret: () => undefined }, /lacks a secret .*API_KEY/],
] as const) {
  t.test(`jobs that wait because the worker lacks ${lack} need action`, async (t) => {
    const api = await useVault(t, (await recordingServer(t)).url);
    await api.putApi({ credentials: { type: 'header', value: `\${API_KEY}` } });
    await api.work(options);
    await api.reach('scheduled', await api.add([null]));
    await api.database.query('delete from sluice.snapshots');
    const { body } = await api.get<{ problems: Problem[] }>('/admin/overview');
    t.match(body.problems, strictly([{ kind: 'cannot_connect', needs_action: true, upstream: 'api', title }]));
  });
}
