/** The requests of one tenant leave database connections to the others. */
import pg from 'pg';
import t from 'tap';
import { numberedItems } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { defaults, useIntake } from '../../support/intake.ts';
import { tenantClient } from '../../support/tenants.ts';

t.test('a tenant is served while more batches of another one wait than there are connections', async (t) => {
  const intake = await useIntake(t, { fresh: true, max: 4 });
  await intake.putUpstream('api', { tenants: ['default', 'other'] });
  const other = await tenantClient(intake, 'other');
  await intake.submit([{ idempotency_key: 'first' }]);
  const locker = new pg.Client(intake.connectionString);
  await locker.connect();
  await locker.query('begin; select from sluice.lanes for update');
  // A batch of more than 20 items shares no transaction, so each one asks for a connection at once.
  const waiting = Array.from({ length: 8 }, (_, n) => intake.submit(numberedItems(`slow-${n}`, 21)));
  const { pool } = intake.database;
  await eventually('they use connections', () => pool.totalCount - pool.idleCount >= 2);

  const body = { defaults, items: [{ idempotency_key: 'quick' }] };
  t.equal((await other.send('POST', '/v1/batches', { body })).status, 202);
  await locker.end();
  await Promise.all(waiting);
});

t.test('a tenant is served while more cancellations of another one wait than there are connections', async (t) => {
  const intake = await useIntake(t, { max: 4 });
  await intake.putUpstream('api', { tenants: ['default', 'other'] });
  const other = await tenantClient(intake, 'other');
  const [job] = await intake.submit([{ idempotency_key: 'first' }]);
  const locker = new pg.Client(intake.connectionString);
  await locker.connect();
  await locker.query('begin; select from sluice.ready_jobs for update');
  const cancel = async () => intake.app.app.inject({ method: 'POST', url: `/v1/jobs/${job!.job_id}/cancel` });
  const waiting = Array.from({ length: 8 }, cancel);
  // A lock on a tuple shows that a second cancellation waits behind the first.
  await eventually('two cancellations to wait', async () => {
    const { rowCount } = await locker.query(
      `select from pg_locks l join pg_database d on d.oid = l.database where not l.granted and d.datname = current_database()`,
    );
    return rowCount !== 0;
  });

  const body = { defaults, items: [{ idempotency_key: 'quick' }] };
  t.equal((await other.send('POST', '/v1/batches', { body })).status, 202);
  await locker.end();
  await Promise.all(waiting);
});
