/** No edit of a definition makes Sluice forget an operation, and a corrected `get` repairs its job. */
import t from 'tap';
import { document, following, task, useOperations } from '../../../../support/operations.ts';
import { elements, lost, response } from '../../../../support/packed-jobs.ts';

const redrive = ({ send }, more = {}) => send('/admin/dead-letter/redrive', { filter: { upstream: 'api' }, ...more });
const acceptance = response(
  202,
  { pad: 'x'.repeat(70_000), id: 7, self: 'https://user:word@other.example.test/7?sig=abc' },
  { location: '/jobs/7' },
);

/** The paths that one claim requests. */
async function pathsAfter(store, seconds, respond = task('done')) {
  const paths = [];
  await store.after(seconds, (_, { path }) => {
    paths.push(path);
    return respond;
  });
  return paths;
}

for (const [name, fields] of Object.entries({
  'a slash at the end of base_url': { base_url: 'https://api.example.test/' },
  'another idempotency header': { idempotency_header: 'Key' },
})) {
  t.test(`${name} does not disturb an operation`, async (t) => {
    const { begin, define, after, states } = await useOperations(t);
    await begin(document('a'));
    await define(fields);
    t.same(await states(), { scheduled: 'a' });
    t.equal(await after(2, task('done')), 'GET a');
  });
}

t.test('a redrive counts an accepted call that it would repeat, although on_unknown says resend', async (t) => {
  const store = await useOperations(t, { on_unknown: 'resend' });
  await store.begin(document('a'));
  await store.define({ base_url: 'https://other.example.test' });
  t.equal((await redrive(store, { dry_run: true })).in_doubt, 1);
});

t.test('the advice of a batch names a poll that gets a 404', async (t) => {
  const { begin, after, job, get } = await useOperations(t);
  await begin(document('a'));
  const advice = async () => (await get(`/v1/batches/${(await job('a')).batch_id}`)).body.advice;
  await after(2, task('busy'));
  t.equal(await advice(), undefined);
  await after(5, response(404));
  t.match(await advice(), /got a 404.*correct follow\.get/);
});

t.test('after base_url was changed and changed back, a redrive polls', async (t) => {
  const store = await useOperations(t);
  await store.begin(document('a'));
  await store.define({ base_url: 'https://other.example.test' });
  t.equal((await store.job('a')).retry_polls, undefined);
  await store.define({ base_url: 'https://api.example.test/' });
  t.hasStrict(await store.job('a'), { state: 'held', reason: 'upstream_changed', retry_polls: true });
  t.match((await store.job('a', '/explain')).advice, /does not repeat the call/);
  t.equal((await redrive(store)).in_doubt, undefined);
  t.equal(await store.after(0, task('done')), 'GET a');
});

for (const [get, path] of [
  ['/jobs/{/id}', '/jobs/7'],
  ['{header:location}', '/jobs/7'],
  ['/jobs/{/missing}', '/tasks/7'],
]) {
  t.test(`after get has become ${get}, a waiting job polls ${path}`, async (t) => {
    const store = await useOperations(t);
    await store.add(document('a'));
    await store.after(0, acceptance);
    await store.define(following({ get }));
    t.same(await pathsAfter(store, 2, task('busy')), [path]);
    t.equal((await store.job('a')).operation_path, path);
  });
}

for (const get of ['/tasks/{/missing}', '{/self}']) {
  t.test(`a pack without an address from ${get} polls after the correction and a redrive`, async (t) => {
    const store = await useOperations(t, following({ get }), { results: [], unlisted: 'success' });
    await store.add(...elements('ab'));
    await store.after(0, acceptance);
    t.same(await store.states(), { held: 'ab' });
    if (get === '{/self}') t.match((await store.job('a')).attempts[0].error, /: https:\/\/other\.example\.test\/7$/);
    t.equal((await redrive(store, { dry_run: true })).in_doubt, 2);
    t.equal((await store.job('a')).retry_polls, undefined);
    await store.define(following());
    t.equal((await store.job('a')).retry_polls, true);
    t.match((await store.job('a', '/explain')).advice, /does not repeat the call/);
    t.equal((await redrive(store)).in_doubt, undefined);
    t.same(await pathsAfter(store, 0), ['/tasks/7']);
    t.same(await store.states(), { succeeded: 'ab' });
  });
}

t.test('a corrected get leads to no address outside base_url, and to none with a redacted secret', async (t) => {
  const store = await useOperations(t);
  await store.add(document('a'));
  await store.after(0, response(202, { id: 7, self: 'https://other.example.test/7', token: '********' }));
  for (const get of ['{/self}', '/tasks/{/token}']) {
    await store.define(following({ get }));
    t.same(await pathsAfter(store, 100, task('busy')), ['/tasks/7']);
  }
});

t.test('after the erasure of one job, the database has only the address of its acceptance', async (t) => {
  const store = await useOperations(t, {}, { results: [], unlisted: 'success' });
  await store.add(...elements('ab'));
  await store.after(0, response(202, { id: 7, owner: 'private-words' }, { location: '/private-words' }));
  const tablesWith = async (text) => {
    const tables = await store.database.query(`select tablename from pg_tables where schemaname = 'sluice'`);
    const searches = tables.map(
      ({ tablename }) =>
        `select '${tablename}' as name where exists (select from sluice.${tablename} x where strpos(x::text, $1) > 0)`,
    );
    return (await store.database.query(searches.join(' union all '), [text])).map(({ name }) => name);
  };
  t.same(await tablesWith('private-words'), ['attempts']);
  await store.send('/v1/jobs/erase', { filter: { idempotency_key: 'a' } });
  t.same([await tablesWith('private-words'), await tablesWith('/tasks/7')], [[], ['jobs']]);
  await store.define(following({ get: '/jobs/{/id}' }));
  t.same(await pathsAfter(store, 2), ['/tasks/7'], 'the other job keeps the last address');
});

t.test('a group that has a job without an operation does not promise that its retry only polls', async (t) => {
  const store = await useOperations(t, { idempotency_header: 'Key' });
  await store.add(document('a'), document('b'));
  await store.after(0, ({ names }) => (names === 'a' ? lost : acceptance));
  await store.define({ base_url: 'https://other.example.test' });
  await store.define({ idempotency_header: null });
  const { items } = (await store.app.app.inject(`/v1/batches/${(await store.job('a')).batch_id}/failures`)).json();
  t.strictSame(
    items.map(({ jobs, retry_polls }) => [jobs, retry_polls]),
    [[2, undefined]],
  );
});

t.test('explain promises a poll only if the corrected get finds an address in the stored response', async (t) => {
  const store = await useOperations(t, following({ get: '{header:x-other}' }));
  await store.add(document('a'));
  await store.after(0, response(202, { id: 7 }, { 'x-task': '/tasks/7' }));
  const adviceWith = async (get) => {
    await store.define(following({ get }));
    return (await store.job('a', '/explain')).advice;
  };
  t.notMatch(await adviceWith('{header:x-task}'), /a retry polls/i, 'that header was not stored');
  t.match(await adviceWith('/tasks/{/id}'), /does not repeat the call/);
});

t.test('a corrected get asks no other address of an account, also after its lane was removed', async (t) => {
  const store = await useOperations(t, { ...following({ get: '/tasks/{/missing}' }), accounts: 'optional' });
  const move = async (base_url) => {
    const request = { method: 'PUT', url: '/admin/upstreams/api/accounts/shop', payload: { base_url } };
    t.ok((await store.app.app.inject(request)).statusCode < 300);
  };
  await move('https://one.example.test');
  await store.begin(document('a', { partition_key: 'shop' }));
  await store.act('a', 'cancel');
  await store.database.query('delete from sluice.lanes');
  await move('https://two.example.test');
  await store.define(following());
  await store.act('a', 'retry');
  t.equal((await store.job('a')).operation_path, undefined);
});

t.test('the retry of a job whose record has failed makes the call, also after get was corrected', async (t) => {
  const rules = [
    { body: { '/status': 'done' }, then: 'success' },
    { body: { '/status': 'failed' }, then: 'fail' },
  ];
  const lookups = [{ method: 'POST', path: '/documents', key: '/name', get: '/documents/{key}', rules }];
  const store = await useOperations(t, { lookups, ...following({ get: '/tasks/{/missing}' }) });
  await store.begin(document('a'));
  await store.act('a', 'retry');
  await store.after(0, task('failed', { name: 'a' }));
  t.same(await store.states(), { failed: 'a' });
  await store.define(following());
  await store.act('a', 'retry');
  t.equal(await store.after(0, acceptance), 'POST a');
});
