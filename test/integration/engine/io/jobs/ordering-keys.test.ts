/** The rules of ordering keys and of `supersede`, case by case. */
import t from 'tap';
import { exitCodeOf } from '../../../../../src/clients/commands/follow-batch.ts';
import type { BatchProgress } from '../../../../../src/clients/library/index.ts';
import { fn } from '../../../../../src/db/functions.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { lockOrdersOf } from '../../../../../src/engine/io/jobs/ordering-keys.ts';
import { readWaits } from '../../../../../src/features/submit/store/callback-rows.ts';
import { heldUnknown } from '../../../../support/claims.ts';
import { passTime } from '../../../../support/counted-clock.ts';
import { defaults } from '../../../../support/intake.ts';
import { backsOff, refused, update, useOrderedJobs } from '../../../../support/ordered-jobs.ts';
import { strictly } from '../../../../support/patterns.ts';
import { stopClock } from '../../../../support/stopped-clock.ts';
import { stopLaneOf } from '../../../../support/stops.ts';

const supersede = true;

t.test('a backoff blocks only its own key, across queues and priorities, and explain names the job', async (t) => {
  const { add, work, job, get, ids, putQueue, endBackoffs } = await useOrderedJobs(t);
  await putQueue('other', {});
  await add(update('a1'));
  await work(backsOff);
  await add(update('a2', { queue: 'other', priority: 9 }), update('b1'), update('a3', { partition_key: 'p' }));
  t.strictSame(await work(), ['a3', 'b1']);
  t.match(
    await job('a2', '/explain'),
    strictly({ state: 'ready', runnable: false, waiting_on: [{ kind: 'order', name: ids.get('a1') }] }),
  );
  const { body } = await get(`/v1/batches/${(await job('a2')).batch_id}`);
  t.match(body, strictly({ status: 'processing', jobs: { ready: 1, succeeded: 2 } }));
  await endBackoffs();
  t.strictSame([await work(), await work()], [['a1'], ['a2']]);
});

t.test('an item is rejected if its fields contradict an order', async (t) => {
  const { add, putQueue } = await useOrderedJobs(t);
  await putQueue('fifo', { ordering: 'fifo' });
  const future = '2999-01-01T00:00:00Z';
  const verdicts = await add(
    update('a0', { queue: 'fifo' }),
    update('a1', { run_at: future }),
    update('a2', { supersede, ordering_key: null }),
    update('a3', { supersede, expires_at: future }),
    update('a4', { ordering_key: 'k'.repeat(256) }),
    update('a5', { ordering_key: 'k'.repeat(255), run_at: '2020-01-01T00:00:00Z', expires_at: future }),
  );
  t.strictSame(
    verdicts.map(({ errors }) => errors?.[0]?.pointer?.split('/')[3]),
    ['ordering_key', 'run_at', 'supersede', 'expires_at', 'ordering_key', undefined],
  );
});

t.test('a retry or a replacement goes first, until a later call may have taken effect', async (t) => {
  const { add, work, act, job, app, retain, count } = await useOrderedJobs(t);
  for (const name of ['a1', 'a2']) {
    await add(update(name));
    await work(refused);
  }
  await add(update('a3'));
  t.equal(await act('a1', 'retry'), 'ok');
  t.strictSame(await work(refused), ['a1']);
  await add({ idempotency_key: 'fixed', replaces: 'a2' });
  t.strictSame([await work(refused), await work()], [['fixed'], ['a3']]);
  await retain('a3');
  t.equal(await act('a1', 'retry'), 'overtaken', 'also after retention has deleted the later job');
  t.equal((await add(update('a4', { replaces: 'a1' })))[0]!.verdict, 'rejected');
  const url = `/v1/batches/${(await job('a1')).batch_id}/retry`;
  for (const dry_run of [true, false]) {
    const response = await app.app.inject({ method: 'POST', url, payload: { dry_run } });
    t.match(response.json(), strictly({ retried: 0, skipped: 1 }));
  }
  for (const name of ['a1', 'a2', 'fixed']) await retain(name);
  t.strictSame([await count('ordering_keys'), await count('order_checks')], [0, 0]);
});

t.test('a job that a new judgement holds blocks its key until it is dismissed', async (t) => {
  const { add, work, act, job, app, putUpstream } = await useOrderedJobs(t);
  await add(update('a1'));
  await work();
  await add(update('a2'));
  await putUpstream('api', JSON.parse('{"rules": [{"status": 200, "then": "hold"}]}'));
  await app.app.inject({ method: 'POST', url: `/v1/batches/${(await job('a1')).batch_id}/judge`, payload: {} });
  t.strictSame(await work(), []);
  await act('a1', 'dismiss');
  t.strictSame(await work(), ['a2']);
});

t.test('a job that has its key to itself is never parked, and is the head of the key', async (t) => {
  const { add, work, claim, act, database } = await useOrderedJobs(t);
  await add(update('a1'), update('b1'));
  await work(refused);
  await database.query('alter table sluice.parked_jobs add constraint stays_empty check (false) not valid');
  await add(update('a2'), update('c1'));
  await database.query('alter table sluice.parked_jobs drop constraint stays_empty');
  t.equal(await act('a1', 'retry'), 'ok');
  t.strictSame(await claim(), ['a1', 'c1']);
});

t.test('the only job of a key waits for a bulk retry, and inherits the limit for packs', async (t) => {
  const { add, work, claim, database, ids } = await useOrderedJobs(t);
  await add(update('a1'), update('b1'));
  await work(refused);
  await database.query('update sluice.jobs set pack_cap = 2 where id = $1', [ids.get('a1')]);
  await add(update('a2'));
  t.strictSame(await database.query('select pack_cap from sluice.jobs where id = $1', [ids.get('a2')]), [
    { pack_cap: 2 },
  ]);
  await database.query(`insert into sluice.bulk_retries (id, tenant, began_at, until)
                        select gen_random_uuid(), max(tenant), 'infinity', 'infinity' from sluice.jobs`);
  await add(update('b2'));
  t.strictSame(await claim(), ['a2']);
});

t.test('no settle or claim waits for a locked key', async (t) => {
  const { add, work, database, ids } = await useOrderedJobs(t);
  await add(update('a1'), update('a2'), update('b1'), update('b2'));
  await inTransaction(database, async (client) => {
    await lockOrdersOf(client, [ids.get('a1')!]);
    t.strictSame([await work(), await work()], [['a1', 'b1'], ['b2']]);
  });
  t.strictSame(await work(), ['a2']);
});

t.test('the newest value inherits position, backoff and attempts, and the older ones are no failures', async (t) => {
  const { add, work, claim, act, job, get, post, ids, endBackoffs } = await useOrderedJobs(t);
  await add(update('a1', { supersede }));
  await work(backsOff);
  const { next_eligible_at, batch_id } = await job('a1');
  await add(update('b1'), update('a2', { supersede }), update('a3', { supersede }));
  t.match(
    await job('a1'),
    strictly({ state: 'cancelled', reason: 'superseded', superseded_by: ids.get('a2'), replaced_by: null }),
  );
  t.match(await job('a3'), strictly({ state: 'scheduled', attempts_used: 1, next_eligible_at }));
  await add(update('a4', { supersede, max_attempts: 1 }));
  t.equal((await job('a4')).attempts_used, 0);
  for (const which of ['a duplicate', 'its replay']) {
    const { body } = await post({ defaults, items: [update('a1', { supersede })] }, { 'idempotency-key': 'again' });
    t.equal(body.items[0]!.verdict, 'duplicate');
    t.notOk('needs_retry' in body.items[0]!, which);
  }
  t.equal(await act('a1', 'retry'), 'conflict');
  t.equal(exitCodeOf((await get<BatchProgress>(`/v1/batches/${batch_id}`)).body), 0);
  await endBackoffs();
  t.strictSame(await claim(1), ['a4']);
});

t.test('only the same kind of call is superseded', async (t) => {
  const { add, job, count, putQueue } = await useOrderedJobs(t);
  await putQueue('other', {});
  const same = { supersede, headers: { x: '1', y: '2' } };
  const changes = [{ supersede: false }, { queue: 'other' }, { method: 'PATCH' }, { path: '/other' }, { headers: {} }];
  await add(...changes.flatMap((change, at) => [update(`a${at}`, same), update(`a${at}x`, { ...same, ...change })]));
  await add(update('a8', same), update('a9', { supersede, headers: { Y: '2', x: '1' } }));
  t.strictSame([await count('done_jobs'), (await job('a8')).reason], [1, 'superseded']);
});

t.test('a stop of a batch with supersede: a refused probe is settled, and other credentials pass', async (t) => {
  const { add, claim, settle, work, count, database } = await useOrderedJobs(t, { max: 1 });
  const clock = await stopClock(database);
  await database.query('select setseed(0.5)');
  const stops = { ...refused, next: { kind: 'stopped', probeSeconds: 600 }, status: 401, charge: 'none' } as const;
  const refuseOne = async () => {
    await settle((await claim(1))[0]!, stops);
    await clock.pass(10);
  };
  await add(update('a1', { supersede }), update('b1', { supersede }));
  await refuseOne();
  await refuseOne();
  await database.query(`update sluice.stops set probe_at = 'epoch'`);
  await add(update('c1'));
  await refuseOne();
  t.equal(await count('running_jobs'), 0);
  await add(update('d1', { headers: { 'x-account': 'other' } }));
  t.strictSame(await work(), ['d1']);
});

t.test('a batch needs action if only a job with an inherited position waits in a stopped lane', async (t) => {
  const { add, job, ids, database } = await useOrderedJobs(t);
  await add(update('a1', { supersede }));
  await add(update('b1', { partition_key: 'p' }), update('a2', { supersede }), update('c1', { partition_key: 'p' }));
  await stopLaneOf(database, { jobId: ids.get('a2')! });
  const { batch_id } = await job('a2');
  t.equal((await readWaits(database, [batch_id])).get(batch_id)![0]?.cause, 'stopped');
  await inTransaction(database, async (client) => {
    const resize = (accepted: number) =>
      client.query('update sluice.batches set accepted = $2 where id = $1', [batch_id, accepted]);
    await resize(20_000);
    t.equal((await client.query(`select from ${fn}.batch_stops($1)`, [batch_id])).length, 1, 'also in a large batch');
    await resize(3);
  });
});

t.test('the eta of a batch includes the earlier jobs of its keys, and is null if they wait for a person', async (t) => {
  const { add, work, act, job, get, putLimit, putQueue, endBackoffs, database } = await useOrderedJobs(t);
  await putLimit('wide', { limit: 100_000, per: 1, upstreams: ['api'] });
  const etaMs = async (name: string) => {
    const { eta } = (await get<BatchProgress>(`/v1/batches/${(await job(name)).batch_id}`)).body;
    return eta && Date.parse(eta.at);
  };
  await add(...Array.from({ length: 100 }, (_, nth) => update(`a${nth}`)));
  await work(backsOff);
  await add(update('a-last'));
  const dueMs = Date.parse((await job('a0')).next_eligible_at);
  t.equal(
    Math.round(((await etaMs('a-last'))! - dueMs) / 1_000),
    10,
    'the backoff, and 100 calls of an assumed 100 ms',
  );
  await endBackoffs();
  await work(heldUnknown);
  await passTime({ database }, 5_000);
  t.equal(await etaMs('a-last'), null);
  await act('a0', 'dismiss');
  t.type(await etaMs('a-last'), 'number');
  await putQueue('other', { paused: true });
  await add(update('b1', { queue: 'other' }));
  await add(update('b2'));
  t.equal(await etaMs('b2'), null);
});
