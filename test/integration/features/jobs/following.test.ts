/** What the reports say about a job whose call the API has accepted. */
import t from 'tap';
import { explanationLines } from '../../../../src/clients/commands/explain.ts';
import { failureLines } from '../../../../src/clients/commands/failure-lines.ts';
import { lookupAdvice } from '../../../../src/clients/commands/rule-advice.ts';
import { fn } from '../../../../src/db/functions.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { document, following, task, useOperations } from '../../../support/operations.ts';
import { response } from '../../../support/packed-jobs.ts';
import { containing } from '../../../support/patterns.ts';

async function setup(t, follow = {}) {
  const store = await useOperations(t, following(follow));
  const read = async (path) => (await store.get(path)).body;
  return {
    ...store,
    read,
    explain: (name) => read(`/v1/jobs/${store.ids.get(name)}/explain`),
    batch: async (name, part = '') => read(`/v1/batches/${(await store.job(name)).batch_id}${part}`),
  };
}

for (const [order, fields] of Object.entries({ key: { ordering_key: 'order' }, lane: { queue: 'fifo' } })) {
  t.test(`an operation of hours is no problem, also with a job behind it in its ${order}`, async (t) => {
    const store = await setup(t, { for_s: 86_400 });
    const { add, begin, after, batch, explain, read, job, claim, database, send } = store;
    await store.app.app.inject({ method: 'PUT', url: '/admin/queues/fifo', payload: { ordering: 'fifo' } });
    await begin(document('a', fields));
    await add(document('b', fields));
    for (const _ of [1, 2, 3]) t.equal(await after(3600, task('busy')), 'GET a');
    t.equal(await after(200, task('busy')), '');

    const working = { following: 1, eta: null, condition: { cause: 'The API is working on 1 job.' } };
    t.hasStrict(await batch('a'), working);
    const again = await send('/v1/batches', { items: [{ upstream: 'api', ...document('a', fields) }] });
    t.hasStrict(await read(`/v1/batches/${again.batch_id}`), working, 'also for a duplicate');
    t.equal((await batch('b')).eta, null);
    const { condition } = await batch('b');
    if (order === 'key') t.match(condition.cause, /is working on it/);
    else t.equal(condition.state, 'processing');
    for (const name of 'ab') t.match((await explain(name)).waiting_on[0].detail, /is working on it/);
    t.same((await read('/admin/overview')).problems, []);
    t.same(await database.query(`select * from ${fn}.account_troubles('api', false, null)`), []);

    await passTime(store, 300_000);
    await claim();
    t.hasStrict(await job('a'), { state: 'running', reason: 'following' });
    t.equal((await read('/v1/jobs?reason=following')).items.length, 1);
    t.match((await explain('a')).waiting_on[0].detail, /its poll is under way/);
  });
}

t.test('a held or cancelled job says whether its retry polls or calls again', async (t) => {
  const { add, after, act, batch, explain, read, job } = await setup(t);
  await add(document('a'), document('b'), document('c'));
  await after(0, ({ names }) => response(202, names === 'b' ? {} : { id: 0 }));
  await act('c', 'cancel');
  await after(3601, response(404));
  const [groups, results] = [(await batch('a', '/failures')).items, (await read('/v1/results')).items];
  const messages = {
    a: 'answered 404. A retry polls again',
    b: 'A retry sends the call again',
    c: 'the work may go on. A retry polls again',
  };
  for (const [name, message] of Object.entries(messages)) {
    const { job_id, retry_polls = false } = await job(name);
    const [group, result] = [groups, results].map((list) => list.find((each) => each.job_id === job_id));
    for (const each of [group, result]) t.match(each.message, containing(message));
    t.same([retry_polls, group.retry_polls ?? false], [name !== 'b', name === 'a']);
    t.notOk(group.cancelled_in_doubt || (await explain(name)).cancelled_in_doubt);
    // The advice quotes the error of the last poll.
    const { waiting_on, advice } = await explain(name);
    t.match(
      `${waiting_on[0].detail}. ${advice}`.replaceAll('"', ''),
      containing(name === 'b' ? message : message.split('. ')[0]!),
    );
    const lines = explanationLines(await job(name), await explain(name)).join('\n');
    for (const part of message.split('. ')) t.match(lines.replaceAll(/\n |"/g, ''), containing(part));
    t.match(lines, containing(name === 'b' ? ': unknown, 202' : ': accepted, 202'));
  }
  t.match(
    (await read('/admin/overview')).summary,
    /No job is waiting\. .*This is one of 2 causes.*Check at the API whether the call for/,
  );
});

t.test('the status of a deciding poll is not taken for a throttle', async (t) => {
  const rules = [
    { status: 403, then: 'fail' },
    { then: 'success', status: 200 },
  ];
  const { begin, after, batch } = await setup(t, { rules });
  await begin(...[...'abcdefg'].map((name) => document(name)));
  await after(2, ({ names }) => response(names === 'a' ? 200 : 403));
  t.hasStrict((await batch('a', '/failures')).items, [{ jobs: 6, status: 403, rule: null }]);
  t.match(failureLines((await batch('a', '/failures')).items)[0], /the work failed with 403/);
});

t.test('no report proposes lookups for a job that a rule of follow holds', async (t) => {
  const { begin, after, batch, explain, read, job } = await setup(t);
  await begin(document('a'), document('b'));
  await after(2, ({ names }) => task(names === 'a' ? 'odd' : 'busy'));
  const lines = explanationLines(await job('a'), await explain('a')).join('\n');
  t.match(lines, /a person decides/);
  t.notMatch(lines, /lookups|success/);
  t.same(lookupAdvice((await batch('a', '/failures')).items[0], {}), []);
  t.match(
    (await read('/admin/overview')).summary,
    /An API is working on accepted calls\. 1 job is held .*Check at the API whether the call for/,
  );
});
