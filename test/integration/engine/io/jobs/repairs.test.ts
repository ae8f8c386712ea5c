/** The order of a record when a person repairs something: retries in bulk, new judgements and receipts. */
import t from 'tap';
import { heldUnknown, neverLeft } from '../../../../support/claims.ts';
import { faultPointsOf } from '../../../../support/fault-points.ts';
import { backsOff, exhausted, refused, update, useOrderedJobs } from '../../../../support/ordered-jobs.ts';
import { stopClock } from '../../../../support/stopped-clock.ts';

type Store = Awaited<ReturnType<typeof useOrderedJobs>>;

const post = async ({ app }: Store, url: string, payload: object = {}) =>
  (await app.app.inject({ method: 'POST', url, payload })).json();
const redrive = (store: Store, fields: object = {}) =>
  post(store, '/admin/dead-letter/redrive', { all: true, ...fields });

/** The names of the jobs in the order of their calls. */
async function workOff({ claim, settle }: Store, fields = {}): Promise<string[]> {
  const names: string[] = [];
  for (let next = await claim(); next.length > 0; next = await claim()) {
    await settle(next, fields);
    names.push(...next);
  }
  return names;
}

const byRecord = (names: string[]) => names.toSorted((a, b) => a[0]!.localeCompare(b[0]!));

t.test('a redrive sends every job in its old order, while a worker runs and new items arrive', async (t) => {
  const afterSteps: Array<() => Promise<void>> = [];
  const pass = (point: string) => (point === 'decision.after_commit' ? afterSteps.shift()?.() : undefined);
  const store = await useOrderedJobs(t, { faultPoints: { pass } });
  // More jobs than one step takes. The record z is not in the first step.
  const versions = Array.from({ length: 11 }, (_, version) => `${version}`.padStart(2, '0'));
  const names = [...versions.flatMap((version) => [...'abcdefghijklmnopqrst'].map((key) => key + version)), 'z00'];
  await store.add(...names.map((name) => update(name)));
  await workOff(store, refused);
  await store.add(update('z01'));
  const counts = { redriven: 221, skipped: 0, by_state: { failed: 221 } };
  t.strictSame(await redrive(store, { dry_run: true }), counts);
  const sent: string[] = [];
  afterSteps.push(async () => {
    // The redrive cannot renew its lease while it waits here.
    await store.database.query(`update sluice.bulk_retries set until = 'infinity'`);
    await store.add(update('a11'), update('y00'));
    sent.push(...(await workOff(store)));
    t.ok(sent.includes('y00'), 'a record without failures is not delayed');
  });
  t.strictSame(await redrive(store), counts);
  sent.push(...(await workOff(store)));
  t.strictSame(byRecord(sent), byRecord([...names, 'z01', 'a11', 'y00']));
});

t.test('if a redrive breaks off, the records that it held back go on by themselves', async (t) => {
  const store = await useOrderedJobs(t, { max: 1, faultPoints: faultPointsOf('decision.before_commit=XX000') });
  const clock = await stopClock(store.database);
  await store.add(update('a1'), update('b1'));
  await store.work(refused);
  await store.add(update('a2'));
  t.equal((await redrive(store)).status, 500);
  t.strictSame(await store.work(), []);
  await clock.pass(31_000);
  t.strictSame(await store.work(), ['a2']);
});

t.test('a redrive holds later jobs back also if it takes longer than its lease', async (t) => {
  const store = await useOrderedJobs(t, { max: 1 });
  const { database } = store;
  const clock = await stopClock(database);
  await store.add(update('a1'));
  await store.work(refused);
  await store.add(update('a2'));
  const sent: string[] = [];
  const query = database.query.bind(database);
  let pages = 0;
  t.capture(database, 'query', async (text: string, ...rest: []) => {
    // One page is read to block the heads, and one to retry the jobs. A later read looks for jobs in doubt.
    if (text.includes('with candidate') && pages < 2) {
      await clock.pass(20_000);
      if (++pages > 1) sent.push(...(await store.work()));
    }
    return query(text, ...rest);
  });
  t.equal((await redrive(store)).redriven, 1);
  await clock.pass(1_000);
  t.strictSame([pages, ...sent, ...(await workOff(store))], [2, 'a1', 'a2']);
});

t.test('a dry run skips the jobs that the retry skips', async (t) => {
  const store = await useOrderedJobs(t);
  await store.putQueue('gone', {});
  await store.add(update('a1'), update('b1', { queue: 'gone' }), update('c1'), update('d1'));
  await store.claim();
  for (const name of ['a1', 'b1', 'c1']) await store.settle(name, refused);
  await store.settle('d1', heldUnknown);
  await store.add(update('a2'));
  await store.work();
  await store.app.app.inject({ method: 'DELETE', url: '/admin/queues/gone' });
  for (const dry_run of [true, false]) {
    const { warnings, ...counts } = await redrive(store, { dry_run, fresh_key: true });
    t.match(warnings[0], /fresh_key/);
    t.strictSame(counts, {
      redriven: 1,
      skipped: 3,
      overtaken: 1,
      by_state: { failed: 1 },
    });
  }
});

t.test('a later job overtakes only if the API may have handled a call without refusing it', async (t) => {
  const { add, work, act } = await useOrderedJobs(t);
  const cases = [
    ['a', { status: 503 }, 'ok'],
    ['b', { status: 200, code: 'unavailable', effect: 'none' }, 'ok'],
    ['c', { status: null, outcome: 'not_sent', effect: 'none' }, 'ok'],
    ['d', { status: 500 }, 'overtaken'],
    ['e', { status: null, outcome: 'timeout', outcomeUnknown: true }, 'overtaken'],
  ] as const;
  for (const [key, call, expected] of cases) {
    await add(update(`${key}1`), update(`${key}2`));
    await work(refused);
    await work({ ...exhausted, ...call });
    t.equal(await act(`${key}1`, 'retry'), expected, JSON.stringify(call));
    await work();
  }
});

const errorInSuccess = { excerpt: '{"ok":false}' };
const failsErrors = JSON.parse('{"rules": [{"body": {"/ok": false}, "then": "fail"}]}');

for (const method of ['PUT', 'PATCH']) {
  t.test(
    `after a new judgement has found errors in the successes of a ${method}, a retry sends all in order`,
    async (t) => {
      const store = await useOrderedJobs(t);
      const names = ['a1', 'a2', 'a3'];
      await store.add(...names.map((name) => update(name, { method })));
      await workOff(store, errorInSuccess);
      await store.putUpstream('api', failsErrors);
      const batch = `/v1/batches/${(await store.job('a1')).batch_id}`;
      await post(store, `${batch}/judge`);
      const filter = { state: (await store.job('a1')).state };
      t.equal((await post(store, `${batch}/retry`, { filter })).retried, 3);
      t.strictSame(await workOff(store), names);
    },
  );
}

t.test('a new judgement does not forget the effect of a job that retention has deleted', async (t) => {
  const store = await useOrderedJobs(t);
  for (const [name, fields] of Object.entries({ a1: refused, a2: {}, a3: refused, a4: errorInSuccess })) {
    await store.add(update(name));
    await store.work(fields);
  }
  await store.retain('a2');
  await store.putUpstream('api', failsErrors);
  await post(store, `/v1/batches/${(await store.job('a4')).batch_id}/judge`);
  t.strictSame([await store.act('a1', 'retry'), await store.act('a3', 'retry')], ['overtaken', 'ok']);
});

t.test('after a receipt for a running job, the next job waits until that call has ended', async (t) => {
  const { add, claim, settle, putReceipt, database } = await useOrderedJobs(t, { max: 1 });
  const clock = await stopClock(database);
  await add(...['a', 'b', 'c', 'd'].flatMap((key) => [update(`${key}1`), update(`${key}2`)]));
  for (const name of await claim()) await putReceipt(name);
  t.strictSame(await claim(), []);
  await settle('a1', backsOff);
  await settle('b1', neverLeft);
  t.strictSame(await claim(), ['a2', 'b2']);
  await clock.pass(2_000);
  await database.query(`update sluice.ordered_jobs set called_by = gen_random_uuid()
                         where job_id = (select id from sluice.jobs where idempotency_key = 'c1')`);
  t.strictSame(await claim(), ['c2'], 'its worker is gone');
  await clock.pass(80_000);
  t.strictSame(await claim(), ['d2'], 'its worker never reports it');
});
