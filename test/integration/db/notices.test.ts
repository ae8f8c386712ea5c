/** Hints at work between processes, over real connections that may fail. */
import t, { type Test } from 'tap';
import { Notices } from '../../../src/db/notices.ts';
import { type Clock, systemClock } from '../../../src/system/clock.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { testLogger } from '../../support/log.ts';
import { startTcpProxy } from '../../support/tcp-proxy.ts';
import { listenForWork } from '../../support/work-notices.ts';
import { Gate } from '../../support/worker.ts';

interface Options {
  readonly clock?: Clock;
  /** Where a process listens, if not straight at the database. */
  readonly address?: (direct: string) => Promise<string>;
}

async function setup(t: Test) {
  const { database, connectionString } = await createTestDatabase(t);
  return {
    database,
    connectionString,
    /** The notices of one process, and how often its callback was called. */
    async process({ address = async (direct: string) => direct, clock = systemClock }: Options = {}) {
      const logger = testLogger();
      const listenAt = await address(connectionString);
      const notices = new Notices({ database, connectionString: listenAt, logger, clock, heartbeatMs: 600_000 });
      t.teardown(() => notices.stop());
      const seen = { work: 0 };
      notices.onWork(() => {
        seen.work += 1;
      });
      return { notices, seen };
    },
    listeners: () =>
      database.query<{ pid: number }>(
        `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'sluice listen'`,
      ),
    notifyAsOther: () => database.query(`SELECT pg_notify('sluice_work', 'by another process')`),
  };
}

t.test('work wakes its own process at once and the others by a hint', async (t) => {
  const { process } = await setup(t);
  const [one, other] = [await process(), await process()];
  await one.notices.start();
  await other.notices.start();
  t.same([one.seen, other.seen], [{ work: 1 }, { work: 1 }], 'all are called at the start');
  one.notices.notifyWorkers();
  t.equal(one.seen.work, 2, 'at once');
  await eventually('the hint', () => other.seen.work === 2);
  other.notices.notifyWorkers();
  await eventually('the hint back', () => one.seen.work === 3);
  t.same([one.seen, other.seen], [{ work: 3 }, { work: 3 }], 'nobody hears its own hint');
});

t.test('a process that only watches for work sends its hint at once', async (t) => {
  const { database, connectionString } = await setup(t);
  const query = t.capture(database, 'query', database.query);
  const notices = new Notices({ database, connectionString, logger: testLogger(), clock: systemClock });
  t.teardown(() => notices.stop());
  notices.onWork(() => undefined, { claims: false });
  notices.notifyWorkers();
  t.equal(query.calls.length, 1);
});

t.test('the first hint follows the own claim, those of the pause after it are merged, and none is lost', async (t) => {
  const { process, connectionString } = await setup(t);
  const hints = await listenForWork(t, connectionString);
  const [claimed, pause] = [new Gate(), new Gate()];
  const clock: Clock = {
    ...systemClock,
    sleep: (ms, signal) => (signal?.aborted ? Promise.resolve() : (ms < 50 ? claimed : pause).pass()),
  };
  const { notices } = await process({ clock });
  const sent = async () => (await hints.take()).length;
  notices.notifyWorkers();
  await eventually('the time for the claim', () => claimed.waiting === 1);
  t.equal(await sent(), 0);
  claimed.open();
  await eventually('the first hint', async () => (await sent()) === 1);
  for (let i = 0; i < 20; i += 1) notices.notifyWorkers();
  await eventually('the pause', () => pause.waiting === 1);
  t.equal(await sent(), 0);
  const stopped = notices.stop();
  pause.open();
  await stopped;
  t.equal(await sent(), 1, 'one for the 20, also when the process stops');
});

t.test('a session that is ended is replaced, and hints come again', async (t) => {
  const { database, process, listeners, notifyAsOther } = await setup(t);
  const { notices, seen } = await process();
  await notices.start();
  await eventually('the sessions of earlier tests to end', async () => (await listeners()).length === 1);
  const [before] = await listeners();
  await database.query('SELECT pg_terminate_backend($1, 120000)', [before?.pid]);
  await eventually('a call for what may have been missed', () => seen.work === 2);
  const [after] = await listeners();
  t.not(after?.pid, before?.pid);
  await notifyAsOther();
  await eventually('the notification', () => seen.work === 3);
});

t.test('where PostgreSQL is away it does not throw, and listens as soon as it is back', async (t) => {
  const { process } = await setup(t);
  let proxy: Awaited<ReturnType<typeof startTcpProxy>> | undefined;
  const { notices, seen } = await process({
    address: async (direct) => {
      proxy = await startTcpProxy(t, direct);
      proxy.refuse();
      return proxy.connectionString;
    },
  });
  await notices.start();
  t.equal(seen.work, 0);
  proxy?.heal();
  await eventually('it to listen', () => seen.work === 1);
});

t.test('stopped, it leaves no session, also while it waits for its next try', async (t) => {
  const { process, listeners } = await setup(t);
  const { notices } = await process();
  await notices.start();
  await t.resolves(eventually('its session to be the only one', async () => (await listeners()).length === 1));
  await notices.stop();
  await eventually('the session to be gone', async () => (await listeners()).length === 0);
  const away = await process({ address: async () => 'postgresql://u:p@127.0.0.1:1/x' });
  await away.notices.start();
  await away.notices.stop();
});
