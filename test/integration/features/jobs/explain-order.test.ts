/** A job waits behind a job of its ordering key that cannot run: its explanation and its batch name the cause. */

import t from 'tap';
import { heldUnknown } from '../../../support/claims.ts';
import { backsOff, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { containing } from '../../../support/patterns.ts';
import { thisFile } from '../../../support/this-file.ts';

const store = await useOrderedJobs(thisFile);
const { add, claim, settle, job, ids, putQueue, putLimit, putUpstream } = store;

async function views(name: string) {
  const { batch_id } = await job(name);
  const { waiting_on } = await job(name, '/explain');
  const { condition, eta, held_by } = (await store.app.app.inject(`/v1/batches/${batch_id}`)).json();
  const { items } = (await store.app.app.inject('/v1/batches')).json();
  const listed = items.find((each: { batch_id: string }) => each.batch_id === batch_id).condition;
  const kinds = waiting_on.map(({ kind }: { kind: string }) => kind);
  return { kinds, order: waiting_on[0], condition, listed, eta, held_by };
}

const behind = (name: string) => `The earlier job ${ids.get(name)} with the same ordering key`;

t.test('a paused queue', async (t) => {
  await putQueue('slow', { paused: true });
  await add(update('a1', { queue: 'slow' }));
  for (const name of ['a2', 'a3', 'a4', 'a5', 'a6', 'a7', 'z1']) await add(update(name));
  const { kinds, order, condition, listed, eta } = await views('a2');
  t.strictSame(kinds, ['order', 'queue_paused']);
  t.match(order.detail, containing('The queue slow is paused'));
  const cause = `${behind('a1')} cannot start. The queue slow is paused.`;
  t.strictSame([condition, eta], [{ state: 'paused', cause, until: null }, null]);
  t.strictSame(listed, condition);
  t.equal((await views('z1')).listed.state, 'processing', 'another key of the lane is not behind it');
  t.strictSame(await store.work(), ['z1']);

  await putUpstream('api', { paused: true });
  t.hasStrict(await views('a2'), { condition: { cause: 'The upstream api is paused.' } });
  t.strictSame(
    (await views('a2')).kinds,
    ['order', 'queue_paused', 'upstream_paused'],
    'a shared cause is listed once',
  );
  await putUpstream('api', { paused: false });

  await putQueue('slow', { paused: false });
  const resumed = await views('a2');
  t.strictSame([resumed.kinds, resumed.condition.state], [['order'], 'processing']);
  while ((await store.work()).length > 0);
});

t.test('a limit of 0 on the other queue', async (t) => {
  await putQueue('zero', {});
  await putLimit('none', { limit: 0, per: 1, queues: ['zero'] });
  await add(update('b1', { queue: 'zero' }));
  await add(update('b2'));
  const { kinds, condition, eta } = await views('b2');
  t.strictSame(kinds, ['order', 'window']);
  t.strictSame(
    [condition.cause, eta],
    [`${behind('b1')} cannot start. The rate limit none is paused, because its limit is 0.`, null],
  );
});

t.test('a held job', async (t) => {
  await add(update('c1'));
  await store.work(heldUnknown);
  await add(update('c2'));
  const { order, condition } = await views('c2');
  t.match(order.detail, containing('and is held: a person decides'));
  t.equal(condition.cause, `${behind('c1')} is held, and needs your decision.`);
});

t.test('a job that is scheduled, unless the batch has other work', async (t) => {
  await add(update('d1'));
  await store.work(backsOff);
  await add(update('d2'), update('e1'));
  t.equal((await views('d2')).condition.state, 'processing');
  await claim();
  t.equal((await views('d2')).condition.state, 'processing');
  await settle('e1');
  const { order, condition } = await views('d2');
  t.match(order.detail, containing('and is scheduled: call 1 failed'));
  t.equal(condition.state, 'waiting');
  t.ok(Math.abs(Date.parse(condition.until) - Date.parse(order.until)) <= 1, 'both name its time, rounded');
  t.match(condition.cause, containing(`${behind('d1')} is scheduled for `));
});

t.test('a job with its own run_at', async (t) => {
  await add(update('g1', { supersede: true, run_at: '2999-01-01T00:00:00Z' }));
  await add(update('g2'));
  const { order, condition } = await views('g2');
  t.match(order.detail, containing('and is scheduled: its run_at is in the future'));
  t.equal(condition.cause, `${behind('g1')} is scheduled for 2999-01-01 00:00 UTC.`);
});

t.test('a job that a receipt has ended during its call', async (t) => {
  await add(update('h1'));
  await add(update('h2'));
  await claim();
  await store.putReceipt('h1');
  const { kinds, order, condition } = await views('h2');
  t.strictSame(kinds, ['order']);
  t.match(order.detail, containing('has a receipt, but its call is still running'));
  t.equal(condition.cause, `${behind('h1')} has a receipt, but its call is still running.`);
});

t.test('a stopped lane of the other queue', async (t) => {
  await putQueue('refused', {});
  await add(update('f1', { queue: 'refused' }));
  await add(update('f2'));
  await store.database.query(
    `insert into sluice.stops (lane_id, state, job_id, status, at, refused)
     select j.lane_id, 'stopped', j.id, 401, now(), array[j.id] from sluice.jobs j where j.id = $1`,
    [ids.get('f1')],
  );
  const { kinds, order, condition, held_by } = await views('f2');
  t.strictSame(kinds, ['order', 'stopped']);
  t.match(order.detail, containing(`/v1/batches/${(await job('f1')).batch_id}/resume`));
  t.equal(condition.cause, `${behind('f1')} cannot start. api refuses all calls (401).`);
  t.equal(held_by, null, 'a resume of this batch would not help');

  await store.database.query(`update sluice.stops set state = 'asking'`);
  t.hasStrict(await views('f2'), { condition, eta: null }, 'the same if no job is left for a try');
});
