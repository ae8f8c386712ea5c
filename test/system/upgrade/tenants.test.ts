/** Release 1.11.0 ignores `tenants`, so none of its workers may run once an upstream has that field. */
import t from 'tap';
import { numberedItems } from '../../support/client.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { adminKey } from '../../support/releases/recordings.ts';
import { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';

const release = '29939b20';

t.test('1.11.0 runs beside this version until the first use of tenants', needsCommit(release), async (t) => {
  const dist = releaseFile(release, 'dist');
  const stage = new Stage(t, await useInstalledPostgres(t), { SLUICE_ADMIN_KEY: adminKey });
  const api = await useUpstream(t);
  const { client } = await stage.add({ env: { SLUICE_ROLES: 'api' } });
  const old = await stage.add({ dist });
  await client.putUpstream('payroll', api.url, { tenants: null });
  const before = await client.submit('payroll', numberedItems('before', 3));
  t.equal((await old.client.waitForBatch(before.batch_id)).jobs.succeeded, 3);

  const bind = () => client.call('PATCH', '/admin/upstreams/payroll', { body: { tenants: [] } });
  await t.rejects(bind(), { status: 409, message: new RegExp(`needs version 1.12.0 .*${old.workerId}`) });
  await stage.stop(old);
  const waiting = await client.submit('payroll', numberedItems('waiting', 3));
  await bind();
  for (const roles of ['api', 'worker']) {
    await t.rejects(
      stage.add({ dist, env: { SLUICE_ROLES: roles } }),
      /taken over the database: it needs version 1\.12\.0/,
      roles,
    );
  }
  await stage.add();
  await client.waitForBatch(waiting.batch_id, undefined, ({ jobs }) => jobs.held === 3);
  t.equal(api.log.requests.length, 3);
});
