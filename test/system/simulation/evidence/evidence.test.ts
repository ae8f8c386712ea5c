/** Wherever features meet, Sluice acts only on evidence about the job. The API's records decide. */
import t from 'tap';
import { useClaims } from '../../../support/claims.ts';
import { bySize } from '../../../support/size.ts';
import { thisFile } from '../../../support/this-file.ts';
import { openService } from '../service/story.ts';
import { changingRecord, drawEvidence, plain } from './draw.ts';
import { withLateRetry } from './draw-keys.ts';
import { findComplaints } from './judge.ts';
import { runScenario } from './run.ts';

const seeds = bySize({ small: 12, full: 48 });
const service = await openService(thisFile, await useClaims(thisFile, { max: 1, breaks: 'all', fresh: true }));
const complaintsOf = async (scenario) => findComplaints(await runScenario(service, scenario));

const lostBehind = (reply) => ({ faults: [{ reply, applies: 'all' }] });
const lost = lostBehind('reset');
const invalid = { flaw: 'invalid' };
const ordered = { orderingKey: 'a' };
const lookups = { absentAfterS: 0 };
const withRules = { lookups: { ...lookups, hasRules: true } };
const follow = { get: '/tasks/{/id}', every_s: 1, for_s: 7200 };
const packs = { matchesBy: 'key', max_items: 4 };
const impatient = { upstream: { retry: { max_attempts: 2 } } };
const slow = { above: 1, reply: 504 };
const middleware = { keyTtlS: 86_400, lateS: 25 };
const stored = { reply: 500, isStored: true };
const erasure = { atS: 0.5, does: 'erase', job: 0 };
const cancelAndRetry = ['cancel', 'retry'].map((does, nth) => ({ atS: 1 + nth / 10, does, by: 'filter', job: 0 }));

for (const [name, scenario] of Object.entries({
  "a gateway's 503 does not double a create": plain([lostBehind(503)], { lookups }),
  'a status in retry_statuses does not double a create': plain([lostBehind(504)], {
    lookups,
    upstream: { retry: {}, retry_statuses: [504] },
  }),
  'the rules of a lookup fail a declined order': plain([{ ...lost, ...invalid }], withRules, { stores: 'failed' }),
  'without rules, a declined order is suspect': plain([{ ...lost, ...invalid }], { lookups }, { stores: 'failed' }),
  'an unfinished record that fails later is no success': plain(
    [{ ...lost, ...invalid, takesS: 60 }],
    { ...withRules, follow },
    { stores: 'unfinished' },
  ),
  'an empty page before further pages proves no absence': plain([lost], { lookups }, { search: 'paged' }),
  'a 404 for a reference with a slash proves no absence': plain(
    [lost],
    { lookups, keyPrefix: 'INV/2026/' },
    { search: 'path' },
  ),
  'a lookup names the branch from the query of its call': plain([lost, lost], { lookups }, { hasBranches: true }),
  'jobs that were held before the lookup existed look first after a cancel and a retry': plain([lost], {
    lookups,
    setting: { lacksLookups: true },
    acts: [{ atS: 0.5, does: 'edit', to: { lacksLookups: false } }, ...cancelAndRetry],
  }),
  'the cancel of a batch during a call does not prevent its lookup': plain([lostBehind(504)], {
    lookups,
    acts: [{ atS: 0.1, does: 'cancel', by: 'batch', job: 0 }],
  }),
  'an expiry during a call does not prevent its lookup': plain([{ ...lost, expiresAfterS: 0.15 }], { lookups }),
  'a refused element fails in a FIFO queue': plain([{}, invalid], { packs, isFifo: true }, { bulk: 'partial' }),
  "a lookup finds a tenant's order": plain([lost], { lookups, tenants: ['north'] }),
  'a search for orders does not double a refund': plain([{ ...lost, kind: 'refund' }], { lookups }),
  'a search for orders does not hold a PUT': plain([{ ...lost, kind: 'stock' }], { lookups: {} }),
  'a cancel and a retry do not double a call whose 202 had no address': plain([lostBehind(202)], {
    lookups,
    follow,
    acts: cancelAndRetry,
  }),
  'a record that exists does not make its neighbour succeed': plain([{}, { flaw: 'exists' }], { packs }),
  'the 401 of one element does not double its neighbour': plain(
    [{}, { faults: [{ reply: 401, applies: 'all but the last' }] }],
    { packs },
    { bulk: 'one status' },
  ),
  'a person who comes after the key has expired doubles nothing': plain(
    [{}, { faults: [...lost.faults, ...lost.faults] }],
    { packs, ...impatient },
    { keyTtlS: 150 },
  ),
  'a value that outlasts the gateway succeeds, and the next value waits for it': plain(
    [
      { ...lostBehind(504), ...ordered, kind: 'value' },
      { ...ordered, kind: 'value', atS: 1 },
    ],
    {},
    middleware,
  ),
  'a create that outlasts the gateway succeeds': plain([lostBehind(504)], {}, middleware),
  'a replacement does not double a create behind a 502': plain(
    [lostBehind(502)],
    { acts: [{ atS: 0.3, does: 'replace', job: 0 }] },
    middleware,
  ),
  'a retry shortly before the key expires doubles nothing': withLateRetry(plain([lostBehind(502)]), 'batch'),
  'the advice repairs a stored error, with and without a record': plain(
    [{ faults: [stored] }, { faults: [{ ...stored, applies: 'all' }] }],
    { repairs: true },
    middleware,
  ),
  'the advice does not repeat a pack with a stored error': plain([{ faults: [stored] }, {}], { packs }, middleware),
  "the overview's advice does not double a failed job whose key has expired": plain(
    [{ faults: [{ ...stored, applies: 'all' }] }],
    { readsOverview: true },
    { keyTtlS: 150 },
  ),
  'beside a refused record that keeps changing, good records catch up and stay current': changingRecord(28, 8),
})) {
  t.test(name, async (t) => t.strictSame(await complaintsOf(scenario), []));
}

t.test('lookups do not spend each window on a token that has expired while the window was full', async (t) => {
  const fields = { lookups, limits: [{ limit: 2, per: 60 }], upstream: { retry: { base_ms: 500, cap_ms: 1000 } } };
  const run = await runScenario(service, plain([lost, lost], fields, { token: { lifeS: 20, isLifeStated: false } }));
  const refusals = run.log.filter(({ fault }) => fault?.reply === 401).length;
  t.strictSame(findComplaints(run), []);
  t.ok(refusals <= 4, `${refusals} refusals`);
});

t.test('upserts, and creates after the advice, succeed at an API that is too slow for their pack', async (t) => {
  for (const repeatable of [true, false]) {
    const run = await runScenario(
      service,
      plain([{}, {}], { packs: { ...packs, repeatable }, ...impatient }, { slow }),
    );
    t.strictSame([findComplaints(run), run.shown.map(({ state }) => state)], [[], ['succeeded', 'succeeded']]);
  }
});

t.test('the erasure of a good or a bad job gives its followed pack no false result', async (t) => {
  for (const matchesBy of ['key', 'position', 'errors by key', 'errors by index', 'nothing']) {
    for (const split_on of matchesBy === 'nothing' ? [[], [422]] : [[]]) {
      const fields = { follow, packs: { ...packs, matchesBy, split_on }, acts: [erasure] };
      const api = { bulk: matchesBy === 'nothing' ? 'all or nothing' : 'partial' };
      for (const jobs of [
        [{}, {}, invalid],
        [invalid, {}],
      ])
        t.strictSame(await complaintsOf(plain(jobs, fields, api)), [], matchesBy);
    }
  }
});

t.test('a pack that takes an hour costs under 50 polls, also if its token expires', async (t) => {
  const token = { lifeS: 1000, isLifeStated: false };
  const run = await runScenario(service, plain([{ takesS: 3600 }, {}], { follow, packs }, { token }));
  const polls = run.log.filter(({ kind }) => kind === 'poll');
  t.strictSame(findComplaints(run), []);
  t.ok(polls.length < 50, `${polls.length} polls`);
  t.match(findComplaints({ ...run, log: [...run.log, ...polls] })[0], /^job 0 costs \d+ polls in an hour$/);
});

t.test(`in ${seeds} seeds, the results agree with the API's records`, async (t) => {
  const kinds = new Set();
  for (let seed = 1; seed <= seeds; seed += 1) {
    const run = await runScenario(service, drawEvidence(seed));
    t.strictSame(findComplaints(run), [], `seed ${seed}`);
    for (const { state, evidence } of run.results) kinds.add((state === 'succeeded' && evidence) || state);
  }
  const rareKinds = bySize({ small: [], full: ['cancelled', 'expired', 'held', 'receipt'] });
  for (const kind of ['failed', 'reconciled', 'response', ...rareKinds]) t.ok(kinds.has(kind), kind);
});

t.test('the judge finds the harm of a definition that does not fit the API', async (t) => {
  const operations = { showsBy: 'body' };
  for (const [scenario, expected] of [
    [plain([lost], { lookups }, { searchLagS: 60 }), ['job 0 exists 2 times']],
    [plain([{ ...lost, takesS: 60 }], { lookups, follow: { ...follow, for_s: 2 } }), ['job 0 exists 2 times']],
    [
      plain([{}, invalid], { packs: { ...packs, split_on: [400] } }, { bulk: 'one status', isTerse: true }),
      ['job 0 exists 2 times'],
    ],
    [
      plain([{}, invalid], { packs: { ...packs, matchesBy: 'position' } }, { bulk: 'partial', reorders: true }),
      [
        'job 0 has the answer of another job',
        'job 0 is failed and not in doubt, but exists',
        'job 0 is good, but has failed',
        'job 1 has the answer of another job',
        'job 1 has succeeded without its effect',
      ],
    ],
    [
      plain([{ ...invalid, ...ordered }, ordered], {}, { operations }),
      [
        'job 0 has succeeded without its effect',
        'job 0 lacks its answer',
        'job 0 is overtaken while the API works on it',
        'job 1 has succeeded before its effect',
        'job 1 lacks its answer',
      ],
    ],
  ]) {
    t.strictSame(await complaintsOf(scenario), expected);
  }
});

t.test('the judge finds a needless hold, a wrong order and a late record', async (t) => {
  const run = await runScenario(service, plain([{ ...lost, ...ordered }, ordered]));
  const complaintsIf = (fields) => findComplaints({ ...run, scenario: { ...run.scenario, ...fields } });
  t.strictSame(findComplaints(run), []);
  t.strictSame(complaintsIf({ lookups }), ['job 0 has waited for a person with outcome_unknown']);
  t.strictSame(complaintsIf({ currentFromS: 0, limits: [{ limit: 2, per: 10 }] }), ['job 1 is stored late']);
  t.strictSame(findComplaints({ ...run, log: run.log.toReversed() }), ['job 0 arrived after a later job']);
});

t.test('the judge finds a quote of an erased job and a poll over the limit', async (t) => {
  const run = await runScenario(service, plain([{}, {}], { follow, packs, acts: [erasure] }));
  t.strictSame(findComplaints(run), []);
  const results = run.results.map((each) => (each.job === 1 ? { ...each, body: run.operations[0].results[0] } : each));
  t.strictSame(findComplaints({ ...run, results, scenario: { ...run.scenario, limits: [{ limit: 1, per: 10 }] } }), [
    'job 0 is erased, but job 1 quotes it',
    'job 1 has the answer of another job',
    'a poll exceeds limit 0',
  ]);
});
