/**
 * A switchover or a change of the role needs no person: calls go on within 30 s, and none is lost or doubled. Each story has its own
 * servers, and happens at a drawn moment of a drawn load. A TCP proxy stands for the server's name.
 */
// cspell:ignore backend_xid
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { grantsFor } from '../../../src/db/grants.ts';
import { migrate } from '../../../src/db/migrate.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { systemClock as clock } from '../../../src/system/clock.ts';
import { draw } from '../../../src/testing/practice-api/draw.ts';
import { numberedItems, type TestClient } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { addUpstream, assertOneEffectEach } from '../../support/fleet.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { testLogger } from '../../support/log.ts';
import { type OwnPostgres, useOwnPostgres, useStandby } from '../../support/own-postgres.ts';
import { seed } from '../../support/seed.ts';
import { startService } from '../../support/service.ts';
import { bySize, seedsUpTo } from '../../support/size.ts';
import { startTcpProxy } from '../../support/tcp-proxy.ts';

const moments = seedsUpTo(bySize({ small: 1, full: 20 }));
const withinMs = 30_000;
/** The name leads to the old server for this time after the switchover. */
const staleNameMs = 5_000;

/** Submits while `change` happens, and once more afterwards. Returns when the change was complete. */
async function assertCallsGoOn(t: Test, client: TestClient, change: () => Promise<void>): Promise<number> {
  const upstream = await addUpstream(t, client, 'api');
  const keys: string[] = [];
  const submit = (prefix: string) => {
    const items = numberedItems(prefix, 2);
    keys.push(...items.map((item) => item.idempotency_key));
    return eventually('a submission to be accepted', () => client.submit('api', items), 2 * withinMs);
  };
  const haveAllEffects = async () => {
    const effects = (await upstream.log()).effectsByKey();
    return keys.every((key) => effects.has(key));
  };
  await client.waitForBatch((await submit('first')).batch_id);

  // From a busy hour to a quiet one.
  const pauseMs = 200 * 100 ** draw(seed, `${t.name} pause`);
  const changed = new AbortController();
  const submitMeanwhile = async () => {
    for (; !changed.signal.aborted; await clock.sleep(pauseMs, changed.signal)) await submit(`during-${keys.length}`);
  };
  let changedMs = 0;
  const changeAtMoment = async () => {
    await clock.sleep(5_000 * draw(seed, `${t.name} moment`));
    await change().finally(() => changed.abort());
    changedMs = clock.monotonicMs();
  };
  await Promise.all([submitMeanwhile(), changeAtMoment()]);

  const { batch_id } = await submit('last');
  await eventually('all calls', haveAllEffects, withinMs);
  const tookMs = Math.round(clock.monotonicMs() - changedMs);
  t.ok(tookMs < withinMs, `all calls have arrived ${tookMs} ms after the change`);
  await eventually('the last batch to end', async () => (await client.batch(batch_id)).status === 'completed');
  assertOneEffectEach(t, await upstream.log(), keys);
  return changedMs;
}

async function countSessions(server: OwnPostgres, condition: string): Promise<number> {
  return (await server.admin(`select from pg_stat_activity where ${condition}`)).length;
}

async function switchOver(t: Test): Promise<void> {
  const old = await useOwnPostgres(t);
  const next = await useStandby(t, old, { synchronous: true });
  const name = await startTcpProxy(t, old.connectionString);
  const service = await startService(t, { databaseUrl: name.connectionString });
  const changedMs = await assertCallsGoOn(t, service.client, async () => {
    await old.admin('alter system set default_transaction_read_only = on');
    await old.admin('select pg_reload_conf()');
    await eventually('the last writes', async () => (await countSessions(old, 'backend_xid is not null')) === 0);
    await next.promote();
    await clock.sleep(staleNameMs);
    name.pointTo(next.connectionString);
  });
  const hasMoved = async () =>
    (await countSessions(old, `application_name like 'sluice%'`)) === 0 &&
    (await countSessions(next, `application_name = 'sluice listen'`)) === 1;
  await t.resolves(eventually('all sessions to move', hasMoved, changedMs + withinMs - clock.monotonicMs()));
  await service.stop();
  await assertInvariants(next.connectionString);
}

async function dropFirstRole(t: Test): Promise<void> {
  const server = await useOwnPostgres(t);
  await migrate(server.connectionString, initialQueue, testLogger());
  const file = join(t.testdir(), 'url');
  const useRole = async (role: string) => {
    await server.admin([`create role ${role} login password 'secret'`, ...grantsFor(role)].join(';'));
    await writeFile(file, Object.assign(new URL(server.connectionString), { username: role, password: 'secret' }).href);
  };
  await useRole('first');
  const service = await startService(t, { env: { DATABASE_URL_FILE: file } });
  await assertCallsGoOn(t, service.client, async () => {
    await useRole('second');
    await server.admin('drop owned by first; drop role first');
  });
  await service.stop();
  await assertInvariants(server.connectionString);
}

t.test('calls go on', async (t) => {
  // The stories mostly wait.
  t.jobs = 6;
  for (const moment of moments) {
    t.test(`after a switchover that leaves the old server read-only, moment ${moment}`, switchOver);
    t.test(`after the first role is dropped, moment ${moment}`, dropFirstRole);
  }
});
