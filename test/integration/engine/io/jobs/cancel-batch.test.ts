/** The cancel of a batch is an emergency stop from the moment that it is recorded, even if its request gets no further. */
import t from 'tap';
import { readAgenda } from '../../../../../src/engine/io/duties/duty-loop.ts';
import { markBatchCancelled } from '../../../../../src/engine/io/jobs/cancel-jobs.ts';
import { finishAbandonedCancel } from '../../../../../src/features/interventions/cancel.ts';
import { heldUnknown, useApiClaims } from '../../../../support/claims.ts';
import { backsOff, update, useOrderedJobs } from '../../../../support/ordered-jobs.ts';
import { element, elements, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

/** Records the cancel of this job's batch, as a request does before its replica dies. */
async function recordCancel({ database }, jobId) {
  const [{ id }] = await database.query('select batch_id as id from sluice.jobs where id = $1', [jobId]);
  await markBatchCancelled(database, 'default', id);
}

/** Claims often enough to pass some cancelled jobs. */
async function claimOften(store, claim = () => store.claim()) {
  const claimed = [];
  for (let claims = 0; claims < 6; claims++) {
    claimed.push(...(await claim()));
    await store.database.query(`update sluice.lane_groups set opens_at = 'epoch'`);
  }
  return claimed;
}

const plain = (name) => ({ idempotency_key: name });
const statesOf = (store, ...names) => Promise.all(names.map(async (name) => (await store.job(name)).state));
const never = new AbortController().signal;

t.test('no waiting job of a cancelled batch starts, and the batches before and behind it go on', async (t) => {
  const store = await useOrderedJobs(t);
  await store.add(plain('before'));
  await store.add(...Array.from({ length: 50 }, (_, n) => plain(`stop${n}`)));
  await store.add(plain('behind'));
  await recordCancel(store, store.ids.get('stop0'));
  t.same(await claimOften(store), ['before', 'behind']);
  t.same(await statesOf(store, 'stop0', 'stop49'), ['cancelled', 'cancelled']);
});

t.test('the end of a held job starts no later job of its ordering key, except that of another batch', async (t) => {
  const store = await useOrderedJobs(t);
  await store.add(update('a1'), update('a2'), update('a3'));
  await store.add(update('a4'));
  t.same(await store.work(heldUnknown), ['a1']);
  await recordCancel(store, store.ids.get('a1'));
  await store.act('a1', 'cancel');
  t.same(await claimOften(store), ['a4']);
});

t.test('a retry that was due does not start, also if it lets other jobs pass', async (t) => {
  const store = await useOrderedJobs(t);
  await store.add(plain('failing'));
  for (let calls = 0; calls < 3; calls++) {
    t.same(await store.work(backsOff), ['failing']);
    await store.endBackoffs();
  }
  await store.add(plain('other'));
  await recordCancel(store, store.ids.get('failing'));
  t.same(await claimOften(store), ['other']);
});

t.test('a job that a person retries after the cancel is sent, and the rest of the cancel spares it', async (t) => {
  const store = await useOrderedJobs(t);
  await store.add(plain('wanted'), plain('unwanted'));
  await recordCancel(store, store.ids.get('wanted'));
  await store.act('wanted', 'cancel');
  t.equal(await store.act('wanted', 'retry'), 'ok');
  await store.database.query(`update sluice.batch_cancels set until = 'epoch'`);
  await finishAbandonedCancel(store, never);
  t.same(await statesOf(store, 'wanted', 'unwanted'), ['ready', 'cancelled']);
  t.same(await claimOften(store), ['wanted']);
});

t.test('in a fifo queue, no job passes a waiting one because a cancelled job was before both', async (t) => {
  const store = await useOrderedJobs(t);
  await store.putQueue('line', { ordering: 'fifo' });
  const inLine = (name, more = {}) => ({ ...plain(name), queue: 'line', ...more });
  await store.add(inLine('stop'));
  await store.add(inLine('first'), inLine('second'));
  await recordCancel(store, store.ids.get('stop'));
  t.same(await claimOften(store), ['first']);
  await store.settle('first', backsOff);
  t.same(await claimOften(store), []);
});

t.test('the lanes of a cancelled batch leave other accounts their turn', async (t) => {
  const store = await useApiClaims(t);
  for (const partitionKey of 'abcdef') await store.addJobs({ count: 200, partitionKey });
  for (const { id } of await store.database.query('select id from sluice.batches')) {
    await markBatchCancelled(store.database, 'default', id);
  }
  await store.addJobs({ count: 1, partitionKey: 'other' });
  const claimed = await claimOften(store, async () => (await store.claim(1)).jobs);
  t.same(
    claimed.map(({ partitionKey }) => partitionKey),
    ['other'],
  );
});

t.test('no job of a cancelled batch joins the pack of another batch', async (t) => {
  const store = await usePackedJobs(t, { pace: 'off' });
  await store.add(element('a'));
  const [stopped] = await store.add(...elements('bcd'));
  await store.add(element('e'));
  await recordCancel(store, stopped.job_id);
  t.same(await store.names(), ['ae']);
});

t.test('a pack that has lost its response is not repeated with the job of a cancelled batch', async (t) => {
  const store = await usePackedJobs(t, { pace: 'off' });
  await store.add(element('a'));
  const [stopped] = await store.add(element('b'));
  t.same(await store.names(response(502)), ['ab']);
  await store.later();
  await recordCancel(store, stopped.job_id);
  t.same(await claimOften(store), []);
  t.same(await store.states(), { held: 'a', cancelled: 'b' });
});

t.test('a worker finishes a cancel whose request has died, also for jobs that no claim meets', async (t) => {
  const store = await useOrderedJobs(t);
  const { database } = store;
  await store.add(update('a1'), { ...plain('later'), run_at: new Date(Date.now() + 86_400_000).toISOString() });
  await store.add(update('a2'));
  await store.work(heldUnknown);
  await recordCancel(store, store.ids.get('a1'));
  await finishAbandonedCancel(store, never);
  t.same(await statesOf(store, 'a1', 'later'), ['held', 'scheduled'], 'not while the request may live');

  await database.query(`update sluice.batch_cancels set until = 'epoch'`);
  t.equal((await readAgenda(database, false)).cancels, 0);
  await finishAbandonedCancel(store, never);
  t.same(await statesOf(store, 'a1', 'later'), ['cancelled', 'cancelled']);
  t.same(await store.claim(), ['a2']);
  t.equal((await readAgenda(database, false)).cancels, undefined);
});
