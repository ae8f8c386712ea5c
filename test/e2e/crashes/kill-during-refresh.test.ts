/**
 * A kill -9 at each step of a refresh; then another process goes on. The provider revokes a grant if it sees a refresh token
 * twice. So the grant is lost exactly if the provider has replaced the token, and Sluice has not stored the new one.
 */
import { randomBytes } from 'node:crypto';
import t from 'tap';
import { Vault } from '../../../src/engine/decisions/credentials/vault.ts';
import { type FaultPoint, faultPointSpecs } from '../../../src/system/fault-points.ts';
import { eventually } from '../../support/eventually.ts';
import { useIntake } from '../../support/intake.ts';
import { expectError } from '../../support/log.ts';
import { OAuthProvider } from '../../support/oauth-provider.ts';
import { strictly } from '../../support/patterns.ts';
import { startService } from '../../support/service.ts';

expectError(t, /their lanes? stop/);

/** The refresh tokens that the provider sees, and whether the grant survives. */
const scenarios: Readonly<Record<Extract<FaultPoint, `token.${string}`>, readonly [seen: number, survives: boolean]>> =
  {
    'token.leased': [1, true],
    'token.sent': [3, false],
    'token.before_write': [3, false],
    'token.after_write': [1, true],
  };

t.test('a kill at each step of a refresh costs the grant only between the request and the commit', async (t) => {
  const key = randomBytes(32);
  const intake = await useIntake(t, { app: { vault: new Vault([key]) } });
  const provider = await OAuthProvider.start(t);
  await intake.putUpstream('api', {
    accounts: 'optional',
    base_url: provider.url,
    allow_private_addresses: true,
    timeout_ms: 1_000,
  });
  const start = (plan?: string) =>
    startService(t, {
      databaseUrl: intake.connectionString,
      env: {
        NODE_ENV: 'test',
        SLUICE_ENCRYPTION_KEYS: key.toString('base64'),
        ...(plan && { SLUICE_FAULT_POINTS: plan }),
      },
    });
  const put = (account: string, credentials: object) =>
    intake.app.app.inject({ method: 'PUT', url: `/admin/upstreams/api/accounts/${account}`, payload: { credentials } });
  const read = async (id: string) =>
    (await intake.get<{ status: string; held_by: object | null }>(`/v1/batches/${id}`)).body;

  const batches = new Map<string, string>();
  for (const point of Object.keys(scenarios)) {
    const victim = await start(`${point}=kill`);
    await put(point, provider.credentials(point));
    const item = { upstream: 'api', path: '/ok', partition_key: point, idempotency_key: point };
    batches.set(point, (await intake.post({ items: [item] })).body.batch_id);
    await intake.database.query('notify sluice_work');
    t.same(await victim.exited, { code: null, signal: 'SIGKILL' }, `a process dies at ${point}`);
    // The next victim must not take over this fetch.
    await intake.database.query(
      `update sluice.tokens set fetch_at = now() + interval '1 hour' where fetch_at is not null`,
    );
  }
  await intake.database.query('update sluice.tokens set fetch_at = lease_until');
  await start();

  for (const [point, [seen, survives]] of Object.entries(scenarios)) {
    await t.test(`kill -9 at ${point}: ${faultPointSpecs[point as FaultPoint].what}`, async (t) => {
      const id = batches.get(point)!;
      const batch = await eventually('the batch ends or stops', async () => {
        const now = await read(id);
        return (now.status === 'completed' || now.held_by !== null) && now;
      });
      t.equal(provider.refreshTokensSeen.filter((token) => token?.includes(point)).length, seen);
      if (!survives) {
        t.match(batch, strictly({ held_by: { reason: 'stopped', message: /needs new consent/ } }));
        await put(point, provider.credentials(`new.${point}`));
        await eventually('the end of the batch', async () => (await read(id)).status === 'completed');
      }
      t.equal(provider.revoked.has(point), !survives);
      t.match(await read(id), strictly({ jobs: { succeeded: 1 } }));
    });
  }
});
