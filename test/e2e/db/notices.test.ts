/** The heartbeat of the connection that listens, under a real deadline. */
import t from 'tap';
import { Notices } from '../../../src/db/notices.ts';
import { systemClock } from '../../../src/system/clock.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { testLogger } from '../../support/log.ts';
import { startTcpProxy } from '../../support/tcp-proxy.ts';

t.test('a connection that fell silent without an error is found out and replaced', async (t) => {
  const { database, connectionString } = await createTestDatabase(t);
  const proxy = await startTcpProxy(t, connectionString);
  const notices = new Notices({
    database,
    connectionString: proxy.connectionString,
    logger: testLogger(),
    clock: systemClock,
    heartbeatMs: 500,
  });
  t.teardown(() => notices.stop());
  let calls = 0;
  notices.onWork(() => {
    calls += 1;
  });
  const notifyAsOther = () => database.query(`SELECT pg_notify('sluice_work', 'by another process')`);
  await notices.start();
  // With so short a heartbeat, a slow answer leads to a new connection too.
  const atSilence = await eventually('it to listen', () => calls > 0 && calls);
  proxy.silence();
  await notifyAsOther();
  proxy.heal();
  await eventually('the heartbeat to find out', () => calls > atSilence);
  const replaced = calls;
  await notifyAsOther();
  await t.resolves(eventually('the notification', () => calls > replaced));
});
