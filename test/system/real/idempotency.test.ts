/**
 * Sluice at real middlewares for idempotency keys, behind a gateway that gives up before a slow call ends. The API's writes are the
 * judge. On a busy machine any call can outlast the gateway, so no test expects a certain number of 504s.
 */

import t from 'tap';
import { waitFor } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';
import { thisFile } from '../../support/this-file.ts';
import { type Contact, type Fault, moments, startContactsApi } from './contacts-api.ts';
import { expressIdempotency, type Middleware, nestIdempotency } from './idempotency-middlewares.ts';

const stage = new Stage(thisFile, await createTestDatabase(thisFile));
let upstreams = 0;

const upTo = (length: number) => Array.from({ length }, (_, number) => number);
const numbersOf = (contacts: Contact[]) => contacts.map(({ number }) => number).sort((one, other) => one - other);

/** Declares the API as the README does, except that the limit counts per second. */
async function setup(t, middleware: Middleware, faultOf: (contact: Contact) => Fault) {
  const [api] = await Promise.all([startContactsApi(t, middleware, faultOf), stage.scaleTo(2)]);
  const upstream = `contacts-${++upstreams}`;
  await stage.client.putUpstream(upstream, api.url, { retry: { for_s: 86_400 }, timeout_ms: undefined });
  await stage.client.putRateLimit(upstream, { limit: 100, per: 1, upstreams: [upstream] });
  async function submit(contacts: Contact[], fields = {}) {
    const items = contacts.map((body) => ({
      idempotency_key: [upstream, body.number, body.plan].join('-'),
      path: '/contacts',
      body,
      ...fields,
    }));
    return (await stage.client.submit(upstream, items)).batch_id;
  }
  return { ...api, submit };
}

async function finalCondition(batchId: string) {
  const batch = await waitFor(
    () => stage.client.getBatch(batchId, { wait: 1 }),
    ({ status, waits_for_person }) => status !== 'processing' || waits_for_person,
    hangMs,
  );
  return batch.condition.state;
}

/** The index of an item is the number of its contact. */
async function finalAnswers(batchId: string) {
  await finalCondition(batchId);
  const answers = [];
  for await (const answer of stage.client.answers(batchId)) answers.push({ ...answer, number: answer.index });
  return answers;
}

/** The test ends the lease itself, because a short lease could also end on a slow machine. */
async function killBusiestReplica() {
  const [busiest] = await stage.query('select worker_id from sluice.running_jobs group by 1 order by count(*) desc');
  const replica = stage.replicas.find(({ workerId }) => workerId === busiest?.worker_id) ?? stage.next();
  await stage.kill(replica);
  await stage.query('update sluice.workers set lease_expires_at = now() where id = $1', [replica.workerId]);
}

/** Acts as a person who follows the advice, and who searches the API only for a job in doubt. */
async function repair(t, api, batchId: string, count: number) {
  const { client } = stage;
  const batches = [batchId];
  const groups = await client.batchFailures(batchId);
  for (const { job_id, number, state } of await finalAnswers(batchId)) {
    if (state === 'succeeded') continue;
    const job = await client.getJob(job_id);
    const group = groups.find(({ reason, status }) => reason === job.reason && status === job.response?.status);
    const record = job.in_doubt && (await api.writes()).find((written) => written.number === number);
    if (record) await client.putReceipt(job.idempotency_key, { status: 200, body: record });
    else if (job.response?.status === 422) {
      batches.push(await api.submit([{ number, plan: 'trial' }], { replaces: job.idempotency_key }));
      // The replacement of a job in doubt waits for the search, which has found no record.
      const [replacement] = await finalAnswers(batches.at(-1));
      t.equal(replacement.state, job.in_doubt ? 'held' : 'succeeded');
      if (job.in_doubt) await client.retryJob(replacement.job_id);
    } else await client.retryJob(job.job_id, { freshKey: group.advised_requests.some(({ body }) => body.fresh_key) });
  }
  const conditions = await Promise.all(batches.map(finalCondition));
  t.strictSame([...new Set(conditions)], ['completed'], 'the repair completes the batch and its replacements');
  t.strictSame(numbersOf(await api.writes()), upTo(count), 'each contact then exists once');
}

async function checkConflicts(t, api) {
  const statuses = (await api.stop()).map(({ status }) => status);
  t.ok(statuses.includes(504) && statuses.includes(409), 'calls have outlasted nginx, and repeats have met them');
}

for (const [name, middleware, storesErrors] of [
  ['express-idempotency', expressIdempotency, false],
  ['@node-idempotency/nestjs', nestIdempotency, true],
] as const) {
  t.test(`${name}: of 300 creates with a kill, exactly those with a record succeed`, async (t) => {
    const errors = { 31: 500, 91: 429, 151: 500, 211: 429, 271: 500 };
    const api = await setup(t, middleware, ({ number }) => (number % 20 === 5 ? 'slow' : errors[number]));
    const contacts = upTo(300).map((number) => (number % 50 === 7 ? { number } : { number, plan: 'trial' }));
    const batchId = await api.submit(contacts);
    await api.reached('began', contacts[145]);
    await killBusiestReplica();

    const succeeded = (await finalAnswers(batchId)).filter(({ state }) => state === 'succeeded');
    const writes = await api.writes();
    t.comment(`${succeeded.length} jobs have succeeded, and the API has ${writes.length} records`);
    t.strictSame(
      succeeded.map(({ number, body }) => [number, body.id]).sort(),
      writes.map(({ number, id }) => [number, id]).sort(),
      'each record belongs to one succeeded job, which has its id',
    );
    t.strictSame(
      numbersOf(writes),
      numbersOf(contacts.filter(({ number, plan }) => plan && !(storesErrors && errors[number]))),
      'only an invalid contact or a stored error needs a person',
    );
    await repair(t, api, batchId, contacts.length);
    await checkConflicts(t, api);
  });

  for (const supersede of bySize({ small: [storesErrors], full: [false, true] })) {
    t.test(`${name}: with supersede ${supersede}, 50 records end with the last of four updates`, async (t) => {
      const plans = ['lead', 'free', 'trial', 'paid'];
      // Three of ten contacts have a slow update: the first, the second or the third.
      const slowIndex = (number: number) => [0, 3, 6].indexOf(number % 10);
      const api = await setup(t, middleware, ({ number, plan }) =>
        plan === plans[slowIndex(number)] ? 'slow' : undefined,
      );
      async function update(number: number) {
        const fields = { method: 'PATCH', ordering_key: `${api.url}/${number}`, supersede };
        const updates = plans.map((plan) => ({ number, plan }));
        const batches = [];
        // The updates after the slow one arrive at each of its moments.
        const early = updates.splice(0, slowIndex(number) + 1);
        if (early.length > 0) {
          batches.push(await api.submit(early, fields));
          await api.reached(moments[Math.floor(number / 10) % moments.length], early.at(-1));
        }
        return [...batches, await api.submit(updates, fields)];
      }
      const conditions = new Set();
      for (const batchId of (await Promise.all(upTo(50).map(update))).flat())
        conditions.add(await finalCondition(batchId));

      const writes = await api.writes();
      const histories = upTo(50).map((number) =>
        writes.filter((each) => each.number === number).map(({ plan }) => plan),
      );
      t.strictSame(
        upTo(50).filter((number) => histories[number].at(-1) !== 'paid'),
        [],
        'no record ends with an older value',
      );
      t.strictSame(
        histories,
        histories.map((history) => plans.filter((plan) => !supersede || history.includes(plan))),
        'the updates take effect once and in order, and only supersede skips one',
      );
      t.strictSame([...conditions], ['completed']);
      await checkConflicts(t, api);
    });
  }
}

t.test('twelve stored errors fail at their first replay, and fresh keys and receipts repair them', async (t) => {
  const faults: Fault[] = [500, 429, 500, 'error after the write'];
  const api = await setup(t, nestIdempotency, ({ number }) => (number < 12 ? faults[number % 4] : undefined));
  const batchId = await api.submit(upTo(12).map((number) => ({ number, plan: 'trial' })));
  t.strictSame(
    (await finalAnswers(batchId)).map(({ state }) => state),
    Array(12).fill('failed'),
  );
  t.equal(await finalCondition(await api.submit([{ number: 12, plan: 'trial' }])), 'completed', 'other jobs go on');
  await repair(t, api, batchId, 13);
  t.equal((await api.stop()).filter(({ status, isReplay }) => isReplay && status >= 400).length, 12);
});
