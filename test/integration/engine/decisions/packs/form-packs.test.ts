import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { returnUnstarted } from '../../../../../src/engine/decisions/outcome/settle-row.ts';
import { findPackEntry } from '../../../../../src/engine/decisions/packs/pack-element.ts';
import { settleJobs } from '../../../../../src/engine/io/settle/settle-jobs.ts';
import { codesOf } from '../../../../support/intake.ts';
import { accepting, element, elements, entry, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

const anything = response(200);

t.test('waiting jobs share calls in their order, and each gets its own answer', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(...elements('abcdefghi'));
  const calls = await store.work();
  t.strictSame(
    calls.map(({ names }) => names),
    ['abcd', 'efgh', 'i'],
  );
  t.equal(calls[0]!.body, '{"inputs":[{"id":"a"},{"id":"b"},{"id":"c"},{"id":"d"}]}');
  t.equal(new Set(calls.map(({ key }) => key)).size, 3);
  t.match(calls[2]!.key, /^sluice-pack-[\da-f-]{36}$/);
  for (const id of 'abi') t.strictSame(await store.job(id, '/answer'), { id, stored: true });
  t.strictSame(await store.states(), { succeeded: 'abcdefghi' });
});

t.test('a new entry applies to jobs that are waiting already, unless the API may know their own key', async (t) => {
  const store = await usePackedJobs(t, { packs: [] });
  await store.add(...elements('ab'));
  await store.work(({ names }) => response(names === 'b' ? 500 : 503));
  await store.add(...elements('cd'), element('e', { body: { inputs: [{}] } }));
  await store.define({ packs: [entry] });
  await store.later();
  const calls = await store.work();
  t.strictSame(
    calls.map(({ names, key }) => [names, key!.slice(0, 11)]),
    [
      ['acd', 'sluice-pack'],
      ['b', 'b'],
      ['e', 'e'],
    ],
  );
});

t.test('jobs that differ outside their element do not share a call', async (t) => {
  const differences = [
    { path: '/bulk/companies' },
    { path: '/bulk/contacts?strict=1' },
    { headers: { 'x-mode': 'test' } },
    { timeout_ms: 20_000 },
    { payload_version: '2' },
    { partition_key: 'shop' },
    { supersede: true, ordering_key: 'record' },
    { body: { inputs: [{ id: 'x' }], mode: 'test' } },
    { body: { inputs: [{ id: 'x' }, { id: 'y' }] } },
    { body: { inputs: [] } },
    { body: undefined, body_text: '{"inputs":[{"id":"x"}]}' },
    { body: undefined },
    { body: { inputs: [{ id: 'a' }] } },
  ];
  const store = await usePackedJobs(t, {}, { unlisted: 'success' });
  for (const [nth, fields] of differences.entries()) {
    const [first, odd, last] = ['a', 'x', 'b'].map((name) => `${name}${nth}`);
    await store.add(
      element('a', { idempotency_key: first }),
      element('x', { idempotency_key: odd, ...fields }),
      element('b', { idempotency_key: last }),
    );
    t.strictSame((await store.names(anything)).sort(), [first + last, odd], JSON.stringify(fields));
  }
});

t.test('elements keep their bytes, also those that PostgreSQL cannot read as JSON', async (t) => {
  const store = await usePackedJobs(t);
  const inputs = [
    '{"id":12345678901234567890,"price":10.10}',
    String.raw`{"id":"n","text":"\u0000 \\u \ud800"}`,
    '{"id":"é"}',
  ];
  const items = inputs.map((each, at) => `{"idempotency_key":"${at}","body":{"z":1,"inputs":[${each}],"a":2}}`);
  const payload = `{"defaults":{"upstream":"api","path":"/bulk/x"},"items":[${items}]}`;
  await store.app.app.inject({
    method: 'POST',
    url: '/v1/batches',
    payload,
    headers: { 'content-type': 'application/json' },
  });
  const calls = await store.work(anything);
  t.strictSame(
    calls.map(({ body }) => body),
    [`{"z":1,"inputs":[${inputs}],"a":2}`],
  );
});

t.test('a pack fills max_bytes exactly, and a larger job goes alone', async (t) => {
  const store = await usePackedJobs(t, {}, { max_bytes: '{"inputs":[{"id":"a"},{"id":"b"},{"id":"c"}]}'.length });
  await store.add(
    element('a'),
    element('L', { body: { inputs: [{ id: 'L', text: 'x'.repeat(99) }] } }),
    ...elements('bcd'),
  );
  t.strictSame(await store.names(), ['abc', 'L', 'd']);
});

t.test('a record has one job in a pack, and a FIFO queue has no packs', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(...elements('ab', { ordering_key: 'one' }), ...elements('cd', { ordering_key: 'two' }));
  t.strictSame([await store.names(), await store.names()], [['ac'], ['bd']]);
  await store.putQueue('line', { ordering: 'fifo' });
  await store.add(...elements('ef', { queue: 'line' }));
  t.strictSame(
    (await store.work()).map(({ key }) => key),
    ['e'],
  );
});

t.test('an element without its key is rejected', async (t) => {
  const store = await usePackedJobs(t);
  const bodies = [[{}], [{ id: null }], [{ id: 7 }], [{}, {}]].map((inputs) => ({ inputs }));
  const verdicts = await store.add(...bodies.map((body, at) => element(`${at}`, { body })));
  t.strictSame(verdicts.map(codesOf), [['missing_pack_key'], ['missing_pack_key'], [], []]);
  t.equal(verdicts[0]!.errors![0]!.pointer, '/items/0/body/inputs/0/id');
});

t.test('the pointer "/" names the member with an empty name, and not the whole body', async (t) => {
  const store = await usePackedJobs(t, {}, { items: '/' });
  await store.add(element('a', { body: [{ id: 'a' }] }));
  for (const id of 'bc') await store.add(element(id, { body: { '': [{ id }] } }));
  t.strictSame(await store.names(anything), ['a', 'bc']);
});

t.test('the claim and the intake match the same paths', async (t) => {
  const { database } = await usePackedJobs(t);
  const cases = [
    ['/v0/app*/*', '/v0/appX/Table?x=/1', true],
    ['/v0/app*/*', '/v0/appX/Table/1', false],
    ['/v0/app*/*', '/v0/xapp/Table', false],
    ['/api.xro/2.0', '/api-xro/2.0', false],
    ['/a(b)+[c]{1}|$^\\d', '/a(b)+[c]{1}|$^\\d', true],
    ['/ab*ba', '/aba', false],
    ['/a*b*c', '/abbc', true],
    ['/*', '/', true],
  ] as const;
  for (const [pattern, path, matches] of cases) {
    const entries = [{ method: 'POST', path: pattern }];
    const job = { method: 'POST', path, key_source: 'given', idempotency_key: 'k' };
    const [row] = await database.query(
      `select ${fn}.pack_entry_of(jsonb_populate_record(null::sluice.jobs, $1), $2) as entry`,
      [JSON.stringify(job), JSON.stringify(entries)],
    );
    t.strictSame(
      [row.entry !== null, findPackEntry(entries, job) !== undefined],
      [matches, matches],
      `${pattern} ${path}`,
    );
  }
});

t.test('a pack is one call in windows and in flight, and costs as much as its most expensive job', async (t) => {
  const store = await usePackedJobs(t);
  await store.putLimit('calls', { limit: 6, per: 3600, max_in_flight: 2, upstreams: ['api'] });
  await store.add(
    element('a'),
    element('b', { cost: 3 }),
    ...elements('cdefghi'),
    element('j', { cost: 3 }),
    ...elements('klmnopqrs'),
  );
  t.strictSame(await store.names(), ['abcd', 'efgh']);
  t.strictSame(await store.names(), ['iklm'], 'the expensive job does not fit, and then saves the room');
  t.strictSame(await store.database.query('select used::int from sluice.rate_windows'), [{ used: 5 }]);
});

t.test('under a limit that counts items, a pack costs the sum and shrinks to the room', async (t) => {
  for (const counting of [
    { per_item: true, limit: 6 },
    { cost_from: { bytes_per_unit: 10 }, limit: 20 },
  ]) {
    await t.test(JSON.stringify(counting), async (t) => {
      const store = await usePackedJobs(t);
      await store.putLimit('items', { ...counting, per: 3600, upstreams: ['api'] });
      await store.add(...elements('abcdefgh'));
      t.strictSame(await store.names(), ['abcd', 'ef']);
      t.strictSame(await store.names(), []);
    });
  }
});

t.test('settle_from reads the cost of a pack from a response of over 4 MiB', async (t) => {
  const store = await usePackedJobs(t);
  await store.putLimit('tokens', { limit: 999, per: 3600, settle_from: ['/used'], upstreams: ['api'] });
  await store.add(...elements('ab'));
  await store.work(response(200, { results: [{ id: 'a' }, { id: 'b' }], text: 'x'.repeat(4_194_304), used: 500 }));
  t.strictSame(await store.database.query('select used::int from sluice.rate_windows'), [{ used: 500 }]);
});

t.test('a slow claim makes a pack smaller, so that its permit does not run out', async (t) => {
  const store = await usePackedJobs(t, {}, { max_items: 9 }, { fresh: true });
  await store.putLimit('calls', { limit: 9, per: 1, upstreams: ['api'] });
  await store.database.query(
    `alter function ${fn}.joined_costs rename to quickly_joined_costs;
     create function ${fn}.joined_costs(bigint[], bigint[], boolean[], bigint[]) returns bigint[] language sql
         as $$ select ${fn}.quickly_joined_costs($1, $2, $3, $4) from setval('counted.us', nextval('counted.us') + 130000) $$`,
  );
  await store.add(...elements('abcde'));
  t.strictSame(await store.names(accepting, 1), ['ab']);
});

t.test('a pack that never left returns whole, with its charge, and leaves no row', async (t) => {
  const store = await usePackedJobs(t);
  await store.putLimit('items', { limit: 4, per: 3600, per_item: true, upstreams: ['api'] });
  await store.add(...elements('abcd'));
  const [call] = await store.claim();
  await settleJobs(store.database, store.workerId, [returnUnstarted(call!.job)]);
  t.strictSame(await store.database.query('select from sluice.packs'), []);
  t.strictSame(await store.names(), ['abcd']);
});

t.test('the probe of an outage carries one job, and the next packs are full', async (t) => {
  const store = await usePackedJobs(t, { outage: { failures: 2 }, pace: 'off' });
  await store.add(...elements('abcdefghi'));
  await store.work(response(503));
  await store.later();
  t.strictSame(
    (await store.drain(accepting)).map(({ length }) => length),
    [1, 4, 4],
  );
});

t.test('retention deletes a pack with its last job', async (t) => {
  const store = await usePackedJobs(t);
  for (const name of 'ab') await store.add(element(name));
  await store.work();
  const left = [];
  for (const id of store.ids.values()) {
    await store.database.query(
      `select ${fn}.delete_items(${fn}.retire_batches(array[j.batch_id], 0, 1, 'infinity'), 0, 1, 'infinity', 'infinity')
         from sluice.jobs j where j.id = $1`,
      [id],
    );
    left.push((await store.database.query('select from sluice.packs')).length);
  }
  t.strictSame(left, [1, 0]);
});
