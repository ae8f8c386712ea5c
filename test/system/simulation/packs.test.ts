/** A pack gives no job a false result, or a worse one than a call of its own. The API's records decide. */
import t from 'tap';
import { useClaims } from '../../support/claims.ts';
import { thisFile } from '../../support/this-file.ts';
import { changingRecord, drawPacks } from './packs/draw.ts';
import { findComplaints, judgePacks } from './packs/judge.ts';
import { kindsOfResults } from './service/judge-stories.ts';
import { openService } from './service/story.ts';

const seeds = 40;
const service = await openService(thisFile, await useClaims(thisFile, { max: 1, breaks: 'all', fresh: true }));
const complaintsOf = async (scenario) => (await judgePacks(service, scenario)).complaints;

/** The first of two creates is good. */
function pair(endpoint = {}, second = {}, fields = {}) {
  return {
    seed: 1,
    endpoint: { kind: 'all or nothing', refusal: 400, ...endpoint },
    jobs: [{ atS: 0 }, { atS: 0, ...second }],
    writes: 'create',
    matchesBy: 'key',
    entry: { max_items: 2 },
    upstream: { retry: { max_attempts: 2 } },
    ...fields,
  };
}

const lost = { reply: 'reset', applies: 'all' };
const denied = { reply: 401, applies: 'all but the last' };
const slow = { above: 1, reply: 504 };

for (const [name, scenario] of Object.entries({
  'a record that exists does not make its neighbour succeed': pair({}, { flaw: 'exists' }),
  'the 401 of one element does not double its neighbour': pair({ kind: 'one status' }, { faults: [denied] }),
  'a person who comes after the key has expired doubles nothing': pair({ keyTtlS: 150 }, { faults: [lost, lost] }),
  'upserts succeed at an API that is too slow for their pack': pair({ slow }, {}, { writes: 'upsert' }),
  'the advice gets creates past an API that is too slow for their pack': pair({ slow }),
  'beside a refused record that keeps changing, good records catch up and stay current': changingRecord(28, 8),
})) {
  t.test(name, async (t) => t.strictSame(await complaintsOf(scenario), []));
}

t.test(`in ${seeds} seeds, the results of packs agree with the API's records`, async (t) => {
  const kinds = new Set();
  for (let seed = 1; seed <= seeds; seed += 1) {
    const judged = await judgePacks(service, drawPacks(seed));
    t.strictSame(judged.complaints, [], `seed ${seed}`);
    for (const kind of kindsOfResults(judged)) kinds.add(kind);
  }
  for (const kind of ['failed', 'held', 'receipt', 'response']) t.ok(kinds.has(kind), kind);
});

t.test('the judge finds the harm of an entry that does not fit the API', async (t) => {
  const invalid = { flaw: 'invalid' };
  const splitting = pair({ kind: 'one status', isTerse: true }, invalid, { entry: { max_items: 2, split_on: [400] } });
  t.strictSame(await complaintsOf(splitting), ['job 0 exists 2 times']);
  t.strictSame(await complaintsOf(pair({ kind: 'partial', reorders: true }, invalid, { matchesBy: 'position' })), [
    'job 0 has the answer of another job',
    'job 0 has failed, but exists',
    'job 1 has succeeded without its effect',
    'job 1 has the answer of another job',
    'job 0 succeeds only without packs',
  ]);
});

t.test('the judge finds a late record and a wrong order', async (t) => {
  const jobs = Array(2).fill({ atS: 0, record: 'shared' });
  const scenario = pair({}, {}, { jobs, quota: { periodS: 10, currentFromS: 0 } });
  const run = await judgePacks(service, scenario);
  t.strictSame(run.complaints, []);
  const records = [run.records[1], { job: 0, call: { jobs: [0], atS: 31 } }];
  t.strictSame(findComplaints(scenario, { ...run, records }), [
    'job 0 arrived after a later job of its ordering key',
    'job 0 is stored late',
  ]);
});
