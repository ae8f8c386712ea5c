/** The example's main.mjs with its database, and three replicas behind a load balancer. */
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import type pg from 'pg';
import type { Test } from 'tap';
import { parse } from 'yaml';
// @ts-expect-error: the example is plain JavaScript
import { openPool } from '../../../examples/contacts/app.mjs';
import { builtFile } from '../../support/built.ts';
import { readDocument } from '../../support/documents.ts';
import { listen } from '../../support/listen.ts';
import { startNode } from '../../support/program.ts';
import { shortLease } from '../../support/service.ts';
import { Stage } from '../../support/stage.ts';

/** The outbox keeps only the last result of an event, so it would hide a result that was handled twice. */
const countResults = `
  alter table outbox add results int not null default 0;
  create index on outbox (results) where results = 0;
  create function count_result() returns trigger language plpgsql as 'begin new.results = old.results + 1; return new; end';
  create trigger count_result before update on outbox for each row
    when (new.state not in ('accepted', 'duplicate')) execute function count_result()`;

/** Each kill is a SIGKILL, and is followed by a new start. */
export async function startExample(t: Test, { database, APP_DATABASE_URL, crmUrl, callsPerSecond }) {
  const pool: pg.Pool = openPool(APP_DATABASE_URL);
  t.teardown(() => pool.end());
  await pool.query(readDocument('examples/contacts/schema.sql') + countResults);

  const config = parse(readDocument('examples/contacts/sluice.yaml'));
  config.upstreams.crm.allow_private_addresses = true;
  config.rate_limits.crm.limit = callsPerSecond;
  const SLUICE_CONFIG = join(t.testdir({ 'sluice.json': JSON.stringify(config) }), 'sluice.json');
  const env = { ...shortLease, SLUICE_CONFIG, CRM_URL: crmUrl, SLUICE_SECRETS: 'CRM_KEY', CRM_KEY: 'key-of-the-test' };
  const stage = await new Stage(t, database, env).scaleTo(3);
  const balancer = createServer({ noDelay: true }, (socket) => {
    const port = Number(new URL(stage.next().url).port);
    pipeline(socket, connect({ host: '127.0.0.1', port, noDelay: true }), socket, () => socket.destroy());
  });
  const SLUICE_URL = `http://127.0.0.1:${await listen(t, balancer)}`;

  const startApplication = () => {
    const started = startNode(t, [builtFile('../examples/contacts/main.mjs')], {
      env: { APP_DATABASE_URL, SLUICE_URL },
    });
    void started.ended.then(({ code, stderr }) => code === null || t.fail('the application has exited', { stderr }));
    return started;
  };
  let application = startApplication();
  return {
    pool,
    /** Kills the replica that makes the call with this idempotency key. */
    async killReplica(key: string) {
      const text =
        'select worker_id from sluice.running_jobs join sluice.jobs on id = job_id where idempotency_key = $1';
      const [job] = await stage.query(text, [key]);
      // After a stall of the machine, the sender may have lost its lease.
      await stage.kill(stage.replicas.find(({ workerId }) => workerId === job?.worker_id) ?? stage.next());
      await stage.add();
    },
    async killApplication() {
      application.child.kill('SIGKILL');
      await application.ended;
      application = startApplication();
    },
  };
}
