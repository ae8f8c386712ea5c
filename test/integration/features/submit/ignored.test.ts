/** A duplicate says what it leaves undone, and derived keys keep accounts apart on request. */
import t from 'tap';
import { workerByHand } from '../../../support/claims.ts';
import { defaults, formsOf, type Intake, useIntake } from '../../../support/intake.ts';
import { retain } from '../../../support/old-rows.ts';

const [past, later, latest] = ['2001-01-01T00:00:00Z', '2101-01-01T00:00:00.123Z', '2102-01-01T00:00:00Z'];
const ignoredOf = (items) => items.map(({ ignored }) => ignored);
const verdictsOf = (items) => items.map(({ verdict }) => verdict);
const withKey = (key: string, ...all: object[]) => all.map((fields) => ({ idempotency_key: key, ...fields }));

async function succeedOne({ database }: Intake) {
  await (await workerByHand(database)).work(1);
}

t.test('each field in which a duplicate differs is named, in every form of a submission and later', async (t) => {
  const intake = await useIntake(t);
  await intake.putQueue('other', {});
  const changes = { run_at: later, expires_at: latest, priority: 1, queue: 'other' };
  const changed = [...Object.entries(changes).map(([field, value]) => ({ [field]: value })), { ordering_key: 'r' }];
  const fields = [{}, ...changed, changes, { cost: 2 }];
  const expected = [undefined, ...changed.map(Object.keys), Object.keys(changes), undefined];
  for (const form of ['batch', 'stream'] as const) {
    const forms = formsOf(intake, withKey(form, ...fields));
    t.strictSame(ignoredOf((await forms.dryRun()).items), expected, 'a dry run, within the batch');
    const first = await forms[form](form);
    t.strictSame(ignoredOf(first.items), expected, `within a ${form}`);
    t.equal(first.warnings, undefined);
    t.strictSame(ignoredOf((await forms[form]()).items), expected, 'of a stored job');
    t.strictSame(ignoredOf((await forms.dryRun()).items), expected, 'a dry run, of a stored job');
    await succeedOne(intake);
    t.strictSame(ignoredOf((await forms[form](form)).items), expected, 'a replay after the end');
    const { body } = await intake.get(`/v1/batches/${first.batch_id}/items`);
    t.strictSame(ignoredOf(body.items), expected, 'the items after the end');
    t.strictSame(
      ignoredOf((await forms[form]()).items),
      Array(fields.length).fill(undefined),
      'of a job that has ended',
    );
  }
});

t.test('an unchanged item has no ignored field, and an omitted field is one', async (t) => {
  const { submit } = await useIntake(t);
  const item = { run_at: later, expires_at: latest, priority: -3 };
  await submit(withKey('k', item));
  const again = await submit(withKey('k', item, { ...item, run_at: '2101-01-01T01:00:00.123+01:00' }, {}));
  t.strictSame(ignoredOf(again), [undefined, undefined, Object.keys(item)]);
});

t.test('all times in the past mean now', async (t) => {
  const { submit } = await useIntake(t);
  const items = withKey('k', { run_at: past }, { run_at: '2002-01-01T00:00:00Z' }, {}, { run_at: later });
  for (const which of ['within the batch', 'of a stored job']) {
    t.strictSame(ignoredOf(await submit(items)), [undefined, undefined, undefined, ['run_at']], which);
  }
});

t.test('a conflict has no ignored field, and an item with duplicate_of has', async (t) => {
  const { submit } = await useIntake(t);
  const [{ job_id }] = await submit(withKey('k', {}));
  const other = { body: 1, priority: 1 };
  const items = await submit(withKey('k', other, { ...other, duplicate_of: job_id }));
  t.strictSame(verdictsOf(items), ['conflict', 'duplicate']);
  t.strictSame(ignoredOf(items), [undefined, ['priority']]);
});

t.test('an expiry that a retry has removed is not ignored', async (t) => {
  const { submit, app } = await useIntake(t);
  const [{ job_id }] = await submit(withKey('k', { expires_at: past }));
  for (const action of ['cancel', 'retry'])
    await app.app.inject({ method: 'POST', url: `/v1/jobs/${job_id}/${action}` });
  const items = await submit(withKey('k', { expires_at: past }, {}, { expires_at: later }));
  t.equal(items[0].job_state, 'ready');
  t.strictSame(ignoredOf(items), [undefined, undefined, ['expires_at']]);
});

t.test('an inherited ordering key is not ignored, and a deleted job is not compared', async (t) => {
  const { submit, database } = await useIntake(t);
  const [old] = await submit(withKey('old', { ordering_key: 'r', partition_key: 'a' }));
  const correction = { body: 2, replaces: 'old', partition_key: 'a' };
  await submit(withKey('new', correction));
  const again = () => submit(withKey('new', correction, { ...correction, ordering_key: 's' }));
  t.strictSame(ignoredOf(await again()), [undefined, ['ordering_key']]);
  t.equal((await retain(database, { retentionDays: 0, keyRetentionDays: 7 })).jobs, 1);
  t.strictSame(ignoredOf(await again()), [undefined, ['ordering_key']], 'after the replaced job is deleted');
  const [{ verdict, job_id, ignored }] = await submit(withKey('old', { ordering_key: 'r', partition_key: 'a' }));
  t.strictSame([verdict, job_id, ignored], ['duplicate', old.job_id, undefined]);
});

const accounts = ['a', 'b', 'c'].map((partition_key) => ({ method: 'GET', partition_key }));

t.test('with_partition gives each account its own job, and leaves the key of other items as it is', async (t) => {
  const intake = await useIntake(t);
  const items = [...accounts, { method: 'GET' }, { ...accounts[0], idempotency_key: 'own' }];
  const forms = formsOf(intake, items, 'with_partition');
  const [dry, first, second] = [await forms.dryRun(), await forms.batch(), await forms.stream()];
  t.equal(dry.counts.accepted, 5);
  t.equal(first.counts.accepted, 5);
  t.strictSame([verdictsOf(second.items), second.warnings], [Array(5).fill('duplicate'), undefined]);
  t.strictSame(ignoredOf(second.items), Array(5).fill(undefined));
  // From sha256sum: of {"method":"GET","path":"/charges","upstream":"api"}, and of that hash followed by ":a".
  t.equal(first.items[3].idempotency_key, 'sluice-12adaa3075c9b63929a88e7daa4631ef5c91fceb1aa1569708a1c5f7572baf10');
  t.equal(first.items[0].idempotency_key, 'sluice-4fcc2be4435ded263873a3ddc61047013058b5d827467808b178dbdbce9ca5f1');
  const [plain] = await intake.submit([accounts[0]], { derive_keys: true });
  t.equal(plain.idempotency_key, first.items[3].idempotency_key);
  const [byDefault] = await intake.submit([{}], {
    derive_keys: 'with_partition',
    defaults: { ...defaults, ...accounts[1] },
  });
  t.equal(byDefault.job_id, first.items[1].job_id);
});
