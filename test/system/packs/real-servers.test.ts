/**
 * Servers that others wrote judge packs. CouchDB names results by position, and jayson by the id of the request. Apollo Server gives
 * a whole call the status of one element.
 */

import t from 'tap';
import { ApolloServer, GraphQLError, startStandaloneServer } from '../../../tools/exports/apollo.ts';
import { jayson } from '../../../tools/exports/jayson.ts';
import { bulkDocs, startCouchDb } from '../../support/couchdb.ts';
import { createTestDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { listen } from '../../support/listen.ts';
import { expectError } from '../../support/log.ts';
import { startService } from '../../support/service.ts';
import { thisFile } from '../../support/this-file.ts';

const maxRequestBytes = 20_000;
const { connectionString } = await createTestDatabase(thisFile);
const [couch, { client }] = await Promise.all([
  startCouchDb(t, { maxRequestBytes }),
  startService(t, { databaseUrl: connectionString }),
]);
const withoutKeys = { idempotency_header: null, timeout_ms: 60_000 };

/** One upstream and one database for each test. CouchDB gives a document without `_id` a new one, so it stores a repeat twice. */
async function setup(name, entry = {}, upstream = {}) {
  const path = await couch.createDatabase(name);
  await client.putUpstream(name, couch.url, { ...withoutKeys, ...upstream, packs: [{ ...bulkDocs, ...entry }] });
  return {
    run: (docs) =>
      runPacked(
        name,
        docs.map((doc, at) => ({ idempotency_key: `${name}-${at}`, path, body: { docs: [doc] } })),
      ),
    stored: async () => (await couch.send('GET', `/${name}/_all_docs?include_docs=true`)).rows.map(({ doc }) => doc),
    statuses: async () => (await couch.bulkCalls(name)).map(({ status }) => status),
  };
}

/** Stores the items during a pause. Returns the answers in the order of the items. */
async function runPacked(upstream, items) {
  await client.admin.upstreams.pause(upstream);
  const { batch_id, counts } = await client.submit(upstream, items);
  if (counts.accepted !== items.length) throw new Error(`not all items were accepted: ${JSON.stringify(counts)}`);
  await client.admin.upstreams.resume(upstream);
  await client.waitForBatch(batch_id, hangMs, ({ jobs }) => jobs.ready! + jobs.running! + jobs.scheduled! === 0);
  const answers = [];
  for await (const answer of client.answers(batch_id, { follow: false })) answers.push(answer);
  return answers.sort((one, other) => one.index - other.index);
}

const numbered = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const ascending = (numbers) => numbers.toSorted((one, other) => one - other);

/** CouchDB has each good document once, and the answer of its job names it. */
function assertStoredOnce(t, docs, stored, answers, isGood) {
  const good = docs.map(({ number }) => number).filter(isGood);
  t.strictSame(ascending(stored.map(({ number }) => number)), good, 'each good document is stored once');
  const idOf = new Map(stored.map(({ number, _id }) => [number, _id]));
  t.strictSame(
    good.map((number) => [answers[number].state, answers[number].body?.id]),
    good.map((number) => ['succeeded', idOf.get(number)]),
    'its job has succeeded with its own id',
  );
}

t.test('CouchDB: each job gets the result at its position, and a conflict fails alone', async (t) => {
  const { run, stored, statuses } = await setup('positions');
  const exists = (number) => number % 7 === 3;
  const docs = numbered(300, (number) => ({ _id: `doc-${number}`, number }));
  for (const { _id, number } of docs) if (exists(number)) await couch.send('PUT', `/positions/${_id}`, { old: true });

  const answers = await run(docs);
  const added = (await stored()).filter(({ old }) => !old);
  assertStoredOnce(t, docs, added, answers, (number) => !exists(number));
  t.strictSame(
    answers.filter(({ index }) => exists(index)).map(({ state, body }) => [state, body.id, body.error]),
    docs.filter(({ number }) => exists(number)).map(({ _id }) => ['failed', _id, 'conflict']),
  );
  t.strictSame(await statuses(), [201, 201, 201]);
});

t.test('CouchDB: 1 % of malformed documents fail alone, in at most a fifth of the calls', async (t) => {
  const { run, stored, statuses } = await setup('malformed');
  // The worst spread: each pack has one, at another position.
  const isBad = (number) => number % 100 === (Math.floor(number / 100) * 37) % 100;
  const docs = numbered(2_000, (number) => ({ number, ...(isBad(number) && { [`_bad${number}`]: true }) }));

  const answers = await run(docs);
  assertStoredOnce(t, docs, await stored(), answers, (number) => !isBad(number));
  const bad = answers.filter(({ index }) => isBad(index));
  t.equal(bad.length, 20);
  t.strictSame(
    bad.map(({ state, status, body }) => [state, status, body.reason]),
    bad.map(({ index }) => ['failed', 400, `Bad special document member: _bad${index}`]),
  );
  const calls = (await statuses()).length;
  t.ok(calls <= docs.length / 5, `${calls} calls for ${docs.length} jobs`);
});

t.test('CouchDB: without split_on, a refused pack is held and not sent again', async (t) => {
  const { run, statuses } = await setup('undeclared', { split_on: [] });
  const answers = await run([{ number: 0 }, { _bad: true }, { number: 2 }]);
  t.strictSame(
    answers.map(({ state }) => state),
    ['held', 'held', 'held'],
  );
  t.strictSame(await statuses(), [400]);
});

t.test('CouchDB: a rule that calls a refusal a success holds only for the refused document', async (t) => {
  const { run, stored } = await setup('excused', {}, { rules: [{ status: 400, then: 'success' }] });
  const bad = 13;
  const docs = numbered(100, (number) => ({ number, ...(number === bad && { _bad: true }) }));

  const answers = await run(docs);
  assertStoredOnce(t, docs, await stored(), answers, (number) => number !== bad);
  t.strictSame([answers[bad].state, answers[bad].status], ['succeeded', 400]);
});

t.test('CouchDB: a 413 splits the pack, and only a document that is too large by itself fails', async (t) => {
  const { run, stored, statuses } = await setup('large', { split_on: [] });
  const huge = 41;
  const docs = numbered(100, (number) => ({ number, text: 'x'.repeat(number === huge ? maxRequestBytes : 1_000) }));

  const answers = await run(docs);
  assertStoredOnce(t, docs, await stored(), answers, (number) => number !== huge);
  t.strictSame([answers[huge].state, answers[huge].status], ['failed', 413]);
  const calls = (await statuses()).length;
  t.ok(calls <= 30, `${calls} calls for ${docs.length} jobs`);
});

t.test('jayson: each job gets the element with its id, and a job whose id comes back as null is held', async (t) => {
  const doubled = [];
  let calls = 0;
  const server = new jayson.Server({
    double([number], done) {
      if (number % 10 === 4) return done({ code: 1, message: `cannot double ${number}` });
      doubled.push(number);
      done(null, 2 * number);
    },
  }).http();
  server.on('request', () => calls++);
  const results = [{ list: '', key: '/id', then: 'success', rules: [{ body: { '/error/code': 1 }, then: 'fail' }] }];
  const packs = [{ method: 'POST', path: '/', items: '', max_items: 50, key: '/id', results }];
  await client.putUpstream('rpc', `http://127.0.0.1:${await listen(t, server)}`, { ...withoutKeys, packs });

  const malformed = 17;
  const requests = numbered(100, (number) => ({
    jsonrpc: '2.0',
    id: number % 2 === 0 ? number : `request-${number}`,
    method: number === malformed ? 5 : 'double',
    params: [number],
  }));
  const items = requests.map((request, at) => ({ idempotency_key: `rpc-${at}`, path: '/', body: [request] }));
  const answers = await runPacked('rpc', items);

  const expected = requests.map(({ id, params: [number] }) => {
    if (number === malformed) return ['held', undefined, undefined];
    return number % 10 === 4 ? ['failed', id, `cannot double ${number}`] : ['succeeded', id, 2 * number];
  });
  t.strictSame(
    answers.map(({ state, body }) => [state, body?.id, body?.result ?? body?.error.message]),
    expected,
  );
  t.strictSame(
    ascending(doubled),
    expected.flatMap(([state], number) => (state === 'succeeded' ? [number] : [])),
  );
  t.equal(calls, 2);
});

const forbidden = 17;
const isAllowed = (number) => number !== forbidden;

/** Runs 50 mutations that each create a record. The resolver refuses one of them with this status. */
async function runMutations(t, name, status, entry = {}) {
  const stored = [];
  function create(_, { number }) {
    if (!isAllowed(number)) throw new GraphQLError('not yours', { extensions: { http: { status } } });
    stored.push(number);
    return number;
  }
  const server = new ApolloServer({
    typeDefs: 'type Query { unused: Int } type Mutation { create(number: Int!): Int }',
    resolvers: { Mutation: { create } },
    allowBatchedHttpRequests: true,
    stopOnTerminationSignals: false,
  });
  const { url } = await startStandaloneServer(server, { listen: { host: '127.0.0.1', port: 0 } });
  t.teardown(() => server.stop());
  const results = [{ list: '', then: 'success', rules: [{ body: { '/errors': { empty: false } }, then: 'fail' }] }];
  const packs = [{ method: 'POST', path: '/', items: '', max_items: 50, results, ...entry }];
  await client.putUpstream(name, new URL(url).origin, { ...withoutKeys, packs });
  const items = numbered(50, (number) => ({
    idempotency_key: `${name}-${number}`,
    path: '/',
    body: [{ query: `mutation { create(number: ${number}) }` }],
  }));
  const answers = await runPacked(name, items);
  t.strictSame(ascending(stored), [...items.keys()].filter(isAllowed), 'each allowed record is stored once');
  return answers;
}

// The 401 also stops its lane. That line can come after the end of its test.
expectError(t, /their lane stops/);

for (const status of [401, 403]) {
  t.test(`Apollo Server: the ${status} of one mutation holds its pack, and no job fails or goes again`, async (t) => {
    const answers = await runMutations(t, `apollo-${status}`, status);
    t.strictSame(
      answers.map(({ state }) => state),
      numbered(50, () => 'held'),
    );
  });

  t.test(`Apollo Server: with ${status} in statuses, only the refused mutation fails`, async (t) => {
    const answers = await runMutations(t, `apollo-listed-${status}`, status, { statuses: [200, status] });
    t.strictSame(
      answers.map(({ state, body }) => [state, body.data.create]),
      numbered(50, (number) => (isAllowed(number) ? ['succeeded', number] : ['failed', null])),
    );
  });
}
