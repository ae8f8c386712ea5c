/** Small batches that arrive together share a transaction, and no client can tell. */
import t from 'tap';
import { withOwnClient } from '../../../../../src/db/own-client.ts';
import { GroupCommits } from '../../../../../src/features/submit/store/group-commits.ts';
import { waitsForALock } from '../../../../support/claims.ts';
import { faultPointsOf } from '../../../../support/fault-points.ts';
import { defaults, submissionOf, useIntake, useStore } from '../../../../support/intake.ts';
import { strictly } from '../../../../support/patterns.ts';

const batchOf = (items: unknown[], { tenant = 'default', key, ...more }: Record<string, string> = {}) => ({
  tenant,
  requestKey: key ? { key, fingerprint: 'ab'.repeat(32) } : null,
  ...submissionOf(items, more),
});

const mixed = [
  batchOf([{ idempotency_key: 'a' }, { idempotency_key: 'b', upstream: 'nowhere' }], { correlation_id: 'one "\\' }),
  batchOf([{ idempotency_key: 'b' }, { idempotency_key: 'a', body: 1 }], { key: 'request', name: 'two' }),
  batchOf([{ idempotency_key: 'replayed' }], { key: 'request' }),
  batchOf([{ idempotency_key: 'a' }], { tenant: 'other', key: 'request' }),
  batchOf([7, { idempotency_key: 'a' }, { idempotency_key: 'c', upstream: 'second' }], { correlation_id: 'three' }),
  batchOf([{ idempotency_key: 'old', ordering_key: 'k', supersede: true }]),
  batchOf([{ idempotency_key: 'new', ordering_key: 'k', supersede: true }]),
];

t.test('batches that share a commit are answered and stored as if they came one after the other', async (t) => {
  const outcomeOf = async (isTogether: boolean) => {
    const { database, putUpstream } = await useStore(t);
    for (const name of ['api', 'second']) await putUpstream(name, { tenants: ['default', 'other'] });
    const commits = new GroupCommits();
    const sent = [];
    for (const batch of mixed)
      sent.push(isTogether ? commits.insert(database, batch) : await commits.insert(database, batch));
    const answers = await Promise.all(sent);
    const stored = await database.query(
      `select to_jsonb(b) - '{id,created_at}'::text[] as batch, to_jsonb(i) - '{batch_id,job_id,writer}'::text[] as item,
              j.correlation_id, j.batch_id = b.id and j.created_at = b.created_at as is_own, d.reason
         from sluice.batches b join sluice.batch_items i on i.batch_id = b.id
         left join sluice.jobs j on j.id = i.job_id left join sluice.done_jobs d on d.job_id = j.id
        order by b.tenant, b.id, i.index`,
    );
    const transactions = await database.query('select distinct xmin::text from sluice.batches');
    const verdicts = answers.map((answer) => answer?.items.map(({ jobId: _, ...verdict }) => verdict));
    return { seen: { verdicts, stored }, transactions: transactions.length };
  };
  const [alone, together] = [await outcomeOf(false), await outcomeOf(true)];
  t.strictSame(together.seen, alone.seen);
  t.equal(together.seen.stored.length, 10);
  t.same([alone.transactions, together.transactions], [6, 2], 'one for each tenant');
});

t.test('a batch that the database refuses fails alone', async (t) => {
  const { database, count } = await useStore(t, { fresh: true });
  await database.query(`alter table sluice.batches add check (name <> 'bad')`);
  const commits = new GroupCommits();
  const results = await Promise.allSettled(
    ['a', 'bad', 'c'].map((name) => commits.insert(database, batchOf([{ idempotency_key: name }], { name }))),
  );
  t.same(
    results.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  );
  t.equal(await count('jobs'), 2);
});

t.test('a batch that waits for a lock does not hold up later ones', async (t) => {
  const intake = await useIntake(t);
  await intake.putUpstream('locked');
  await withOwnClient(intake.connectionString, 'test', async (other) => {
    await other.query(`begin; select from sluice.upstreams where name = 'locked' for update`);
    const waiting = intake.post({ defaults, items: [{ idempotency_key: 'a', upstream: 'locked' }] });
    await waitsForALock(intake);
    t.match(await intake.submit([{ idempotency_key: 'b' }]), strictly([{ verdict: 'accepted' }]));
    await other.query('commit');
    t.equal((await waiting).status, 202);
  });
});

for (const [what, faults, expected] of [
  ['conflicts use up the repeats', '40001*4', 'fulfilled'],
  ['the disk is full', '53100', 'fulfilled'],
  ['the connection is lost', '57P01', 'rejected'],
]) {
  t.test(`${what} in a shared transaction: its batches are ${expected}`, async (t) => {
    const { database, submit } = await useIntake(t, { max: 1 });
    await submit([{ idempotency_key: 'first' }]);
    const faulty = { ...database, faultPoints: faultPointsOf(`intake.before_commit=${faults}`) };
    const commits = new GroupCommits();
    const sent = ['a', 'b'].map((key) => commits.insert(faulty, batchOf([{ idempotency_key: key }], { key })));
    t.match(await Promise.allSettled(sent), strictly([{ status: expected }, { status: expected }]));
  });
}

t.test('the long bodies of a replay are not examined again', async (t) => {
  const { database, putLimit } = await useStore(t);
  await putLimit('tokens', { limit: 1000, per: 1, upstreams: ['api'], cost_from: { bytes_per_unit: 1000 } });
  const batch = batchOf([{ idempotency_key: 'a', body: { text: 'x'.repeat(200_000) } }], { key: 'request' });
  let examined = 0;
  const examineInThread = async () => {
    examined++;
    return { costs: null, issue: null };
  };
  const send = () =>
    new GroupCommits().insert(database, { ...batch, items: [{ ...batch.items[0]!, examineInThread }] });
  t.ok(await send());
  t.equal(await send(), null);
  t.equal(examined, 1);
});
