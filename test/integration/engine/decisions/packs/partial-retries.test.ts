import t from 'tap';
import { SluiceClient } from '../../../../../src/clients/library/client.ts';
import { carryOut, noSteps } from '../../../../../src/clients/spreadsheet/submission/carry-out.ts';
import { element, elements, lost, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

/** The pack `abc` has lost its response, and is held. `c` is of another batch. */
async function held(t, answer = lost) {
  const store = await usePackedJobs(t, { pace: 'off', retry: { max_attempts: 1 } });
  await store.add(...elements('ab'));
  await store.add(element('c'));
  const calls = await store.work(answer);
  const { job_id, batch_id, attempts } = await store.job('a');
  return { store, calls, job_id, batch_id, pack_id: attempts[0].pack_id };
}

for (const [name, request] of Object.entries({
  'one job': ({ job_id }) => [`/v1/jobs/${job_id}/retry`],
  'many jobs': ({ batch_id }) => ['/v1/jobs/retry', { filter: { batch_id, state: 'held' } }],
  'dead letters by id': ({ job_id }) => ['/admin/dead-letter/redrive', { job_ids: [job_id] }],
  'the dead letters of a batch': ({ batch_id }) => [
    '/admin/dead-letter/redrive',
    { filter: { batch_id, state: 'held' } },
  ],
  'a batch': ({ batch_id }) => [`/v1/batches/${batch_id}/retry`, { filter: { state: 'held' } }],
})) {
  t.test(`the retry of ${name} leaves a pack whole, and names the request that repeats it`, async (t) => {
    const pack = await held(t);
    const { store, calls } = pack;
    const [path, body] = request(pack);
    for (const answer of [lost, undefined]) {
      const { detail, warnings } = await store.send(path, body);
      t.strictSame(await store.work(), []);
      const [, named, json] = /POST (\S+) with (\{.*\})/.exec(detail ?? warnings?.join()) ?? [];
      t.has(await store.send(named, JSON.parse(json)), { changed: 3 });
      t.strictSame(await store.work(answer), calls);
    }
    t.strictSame(await store.states(), { succeeded: 'abc' });
  });
}

for (const [cause, happen] of Object.entries({
  'another job is cancelled': (store) => store.act('c', 'cancel'),
  'another job has a receipt': (store) => store.app.app.inject({ method: 'PUT', url: '/v1/receipts/c', payload: {} }),
  'the entry changes': (store) => store.define({}, { max_items: 5 }),
  'the API may have forgotten the key': (store) =>
    store.database.query(`update sluice.attempts set started_at = started_at - interval '2 days'`),
})) {
  t.test(`a person may retry one job of a pack if ${cause}`, async (t) => {
    const { store } = await held(t);
    await happen(store);
    await store.act('a', 'retry');
    t.strictSame(await store.names(), ['a']);
  });
}

t.test('a person may retry one job of a pack whose error the API has stored', async (t) => {
  const { store } = await held(t, response(500, {}, { 'idempotent-replayed': 'true' }));
  t.has(await store.act('a', 'retry'), { state: 'ready' });
});

t.test('the replacement of a job in a held pack is held too', async (t) => {
  const { store } = await held(t);
  await store.add(element('d', { replaces: 'a' }));
  t.strictSame(await store.work(), []);
  t.has(await store.job('d'), { state: 'held', reason: 'replaced_outcome_unknown' });
});

t.test('a table repeats a pack if its list names all jobs, and otherwise says how', async (t) => {
  const { store, calls, batch_id, pack_id } = await held(t);
  const client = new SluiceClient({ baseUrl: await store.app.app.listen({ host: '127.0.0.1', port: 0 }) });
  const retry = (names: string) => {
    const steps = { ...noSteps(), listedJobs: [...names].map((name) => store.ids.get(name)!) };
    return carryOut(client, { steps }, batch_id, new AbortController().signal);
  };
  t.match((await retry('ab')).join(), new RegExp(pack_id));
  t.strictSame(await store.work(), []);
  t.strictSame(await retry('abc'), []);
  t.strictSame(await store.work(), calls);
});
