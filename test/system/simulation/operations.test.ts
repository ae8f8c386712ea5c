/** At an API that answers 202, a job ends as its operation does. The API's records and its log decide. */
import t from 'tap';
import { useClaims } from '../../support/claims.ts';
import { thisFile } from '../../support/this-file.ts';
import { drawOperations } from './evidence/operations/draw.ts';
import { findComplaints, judgeOperations } from './evidence/operations/judge.ts';
import { bulkEndpoints } from './evidence/operations/scenario.ts';
import { kindsOfResults } from './service/judge-stories.ts';
import { openService } from './service/story.ts';

const seeds = 40;
const service = await openService(thisFile, await useClaims(thisFile, { max: 1, breaks: 'all', fresh: true }));
const complaintsOf = async (scenario) => (await judgeOperations(service, scenario)).complaints;

const follow = { get: '/tasks/{/id}', every_s: 1, for_s: 7200 };
const erased = { act: { kind: 'erase', afterS: 0.5 } };

function creates(jobs, fields = {}) {
  return {
    seed: 1,
    tenants: ['default'],
    jobs: jobs.map((job) => ({ atS: 0, shop: 0, takesS: 2, ...job })),
    endpoint: 'single',
    writes: 'create',
    recovery: 'person',
    follow,
    upstream: { retry: { for_s: 86_400 } },
    ...fields,
  };
}

t.test('a pack that takes an hour costs under 50 polls, also if its token expires', async (t) => {
  const fields = { endpoint: 'all or nothing', token: { lifeS: 1000, isLifeStated: false } };
  const run = await judgeOperations(service, creates([{ takesS: 3600 }, {}, {}], fields));
  const polls = run.log.filter(({ kind }) => kind === 'poll');
  t.strictSame(run.complaints, []);
  t.ok(polls.length < 50, `${polls.length} polls`);
  t.match(findComplaints({ ...run, log: [...run.log, ...polls] }).join(), /^an operation costs \d+ polls in an hour$/);
});

for (const endpoint of bulkEndpoints) {
  t.test(`${endpoint}: the erasure of a good or a bad job gives its pack no false result`, async (t) => {
    const invalid = { flaw: 'invalid' };
    t.strictSame(await complaintsOf(creates([erased, {}, invalid], { endpoint })), []);
    t.strictSame(await complaintsOf(creates([{ ...erased, ...invalid }, {}], { endpoint })), []);
  });
}

t.test('with lookups, a cancel and a retry do not double a call whose 202 had no address', async (t) => {
  const job = { faults: [{ reply: 202, isAccepted: true }], act: { kind: 'cancel', afterS: 1, retriesAfterS: 0 } };
  t.strictSame(await complaintsOf(creates([job], { recovery: 'lookups' })), []);
});

t.test(`in ${seeds} seeds, the results agree with the API's operations`, async (t) => {
  const kinds = new Set();
  for (let seed = 1; seed <= seeds; seed += 1) {
    const judged = await judgeOperations(service, drawOperations(seed));
    t.strictSame(judged.complaints, [], `seed ${seed}`);
    for (const kind of kindsOfResults(judged)) kinds.add(kind);
  }
  t.strictSame([...kinds].sort(), ['cancelled', 'failed', 'held', 'receipt', 'reconciled', 'response']);
});

t.test('without a follow rule, the judge finds the false success and the broken order', async (t) => {
  const scenario = creates([{ flaw: 'invalid', record: 'a' }, { record: 'a' }], { endpoint: 'all or nothing' });
  t.strictSame(await complaintsOf(scenario), []);
  t.strictSame(await complaintsOf({ ...scenario, follow: undefined }), [
    'job 0 has succeeded without its effect',
    'job 0 is overtaken while the API works on it',
    'job 1 has succeeded before its effect',
  ]);
});

t.test('after a lost 202, the judge finds the double if for_s is shorter than the operation', async (t) => {
  const scenario = creates([{ takesS: 60, faults: [{ reply: 'reset', isAccepted: true }] }], { recovery: 'lookups' });
  const within = (for_s) => complaintsOf({ ...scenario, follow: { ...follow, for_s } });
  t.strictSame(await within(60), []);
  t.strictSame(await within(2), ['job 0 exists 2 times']);
});

t.test('the judge finds a wrong answer, a quote of an erased job and a poll over the limit', async (t) => {
  const run = await judgeOperations(service, creates([erased, {}, {}], { endpoint: 'lists by position' }));
  t.strictSame(run.complaints, []);
  const wrong = { ...run.results.get('1').at(-1), body: run.operations[0].report.results[0] };
  const scenario = { ...run.scenario, limits: [{ limit: 2, per: 10 }] };
  t.strictSame(findComplaints({ ...run, scenario, results: new Map(run.results).set('1', [wrong]) }), [
    'job 0 is erased, but job 1 quotes it',
    'job 1 has the answer of another job',
    'a poll exceeds limit 0',
  ]);
});
