/** What the database names as due. Jobs that only wait must cause no duty. */
import t from 'tap';
import { readAgenda } from '../../../../../src/engine/io/duties/duty-loop.ts';
import { refused, update, useOrderedJobs } from '../../../../support/ordered-jobs.ts';

t.test('each occasion comes with its cause, and with no other job', async (t) => {
  const { database, add, work, claim, settle, expire, putUpstream } = await useOrderedJobs(t);
  const due = async () => {
    const { mark, snapshot, ...agenda } = await readAgenda(database, true);
    return Object.keys(agenda).filter((occasion) => agenda[occasion as keyof typeof agenda] === 0);
  };
  await add(update('a'));
  t.strictSame(await due(), ['claim']);
  await work(refused);
  await add(update('b'));
  await claim();
  await settle('b', { next: { kind: 'held', reason: 'outcome_unknown' } });
  await expire('b');
  await add(update('b2'), { idempotency_key: 'c', run_at: new Date(Date.now() + 86_400_000).toISOString() });
  await putUpstream('paused', { paused: true });
  const { mark } = await readAgenda(database, false);
  await add(update('d', { upstream: 'paused' }));
  t.not((await readAgenda(database, false)).mark, mark);
  t.strictSame(await claim(), []);
  t.strictSame(await due(), [], 'failed, held, blocked, scheduled and paused jobs');

  for (const name of ['c', 'd']) {
    await expire(name);
    t.strictSame(await due(), ['claim'], `${name} expires`);
    await claim();
    await claim();
    t.strictSame(await due(), []);
  }
  await database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
  await database.query(`insert into sluice.batch_changes (kind, ids) values ('batch_closed', '{}')`);
  t.strictSame(await due(), ['leases', 'ends']);
});
