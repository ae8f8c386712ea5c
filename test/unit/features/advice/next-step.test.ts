/** The next step for each kind of unsuccessful job, its words and its requests. */
import t from 'tap';
import type { JobFacts } from '../../../../src/features/advice/job-facts.ts';
import { nextStep } from '../../../../src/features/advice/next-step.ts';
import { showAdvice } from '../../../../src/features/advice/say.ts';
import { describeStep } from '../../../../src/features/advice/words.ts';
import { signsOfMethods } from '../../../../src/system/effect-question.ts';
import { withRequests } from '../../../support/advice-text.ts';
import { containing } from '../../../support/patterns.ts';

const failed: JobFacts = {
  jobId: 'J',
  batchId: 'B',
  tenant: 'default',
  method: 'POST',
  searchAfter: '2026-03-02T09:40:00.000Z',
  key: "a/b&c'",
  call: {
    tenant: 'default',
    key: 'a',
    keySource: 'given',
    label: null,
    method: 'POST',
    path: '/orders',
    sentOutboundKey: false,
  },
  state: 'failed',
  reason: 'attempts_exhausted',
  status: 500,
  message: 'oops',
  closed: null,
  last: { jobId: 'J', batchId: 'B', result: 'open' },
  keyOwner: 'J',
  repeatedBy: null,
  isInDoubt: false,
  upstream: 'api',
  proof: { is: 'no_effect' },
  isSearchable: false,
  hasFailedAfterAbsence: false,
  succeedsIfJudged: null,
  isPassed: false,
  wasRetried: false,
  hasUnknownOutcome: false,
  hasStoredError: false,
  hasFailedAgain: false,
  hadFreshKey: false,
  isDefined: true,
  idempotencyHeader: 'Idempotency-Key',
};
const refused = { reason: 'rejected_by_upstream', status: 422 };
const doubt = { isInDoubt: true, proof: { is: 'same_key', untilMs: 0 } } as const;
const unsafe = { ...doubt, proof: null };
const again = { hasFailedAgain: true };
const held = (reason: string) => ({ state: 'held' as const, reason });
const replaced = (result: JobFacts['last']['result']) => ({ last: { jobId: 'N', batchId: 'C', result } });

const overtakenRow = {
  closed: 'overtaken',
  key: `row-${'0'.repeat(32)}`,
  call: { ...failed.call, label: 'row 2: mug' },
} as const;

const cases: [name: string, facts: Partial<JobFacts>, jobs: number, step: string, words: RegExp][] = [
  ['refused', refused, 1, 'correct', /^Fix the cause.*"replaces":"a\/b&c'"\. POST \S+jobs\/J\/retry$/],
  ['refused', refused, 30, 'correct', /batches\/B\/retry \{"filter":\{"like_job":"J","in_doubt":false\}\}$/],
  ['refused, key expired', { ...refused, keyOwner: null }, 1, 'correct', /new key, then poll the new batch/],
  [
    'refused in doubt',
    { ...refused, ...doubt },
    1,
    'search',
    /If not, retry\. An absence proves nothing before 2026.*"replaces"/,
  ],
  ['redirected', { ...refused, status: 303, proof: null }, 1, 'search', /has taken effect, dismiss.*POST \S+dismiss/],
  ['duplicates', { batchId: 'A', state: 'cancelled' }, 5, 'retry', /has not sent.*batches\/B\/retry/],
  ['young keys', doubt, 30, 'retry', /until 1970.*\{"like_job":"J"\}\}$/],
  ['unsafe', unsafe, 30, 'search', /key=a%2Fb%26c%27 POST \/v1\/jobs\/J\/retry$/],
  ['unsafe, key expired', { ...unsafe, keyOwner: null }, 1, 'search', /has taken effect, dismiss.*POST \S+dismiss/],
  ['unsafe, with a lookup', { ...unsafe, isSearchable: true }, 30, 'look_only', /"J"\},"look_only":true\}$/],
  ['young keys, with a lookup', { ...doubt, isSearchable: true }, 1, 'retry', /retry$/],
  ['omitted 2xx', { ...refused, status: 201, proof: null, succeedsIfJudged: 'once_listed' }, 3, 'judge', /B\/judge$/],
  [
    'stored error',
    { hasStoredError: true },
    3,
    'fresh_key',
    /The redrive needs.*"in_doubt":false\},"fresh_key":true\}$/,
  ],
  ['same error again', again, 1, 'fresh_key', /retry \{"fresh_key":true\}$/],
  ['again in doubt', { ...again, ...doubt }, 1, 'search', /If not, retry under a new key.*"fresh_key"/],
  ['again, unknown', { ...again, ...doubt, hasUnknownOutcome: true }, 1, 'search', /If not, submit/],
  ['again under a fresh key', { ...again, hadFreshKey: true }, 1, 'correct', /"replaces"/],
  ['again without keys', { ...again, idempotencyHeader: null }, 1, 'correct', /retry\. If the item.*retry$/],
  ['operation failed again', { ...again, ...refused, status: 200 }, 1, 'correct', /"fresh_key":true/],
  ['503 again', { ...again, status: 503 }, 1, 'retry', /retry$/],
  ['502 again', { ...again, ...doubt, status: 502 }, 20, 'search', /fresh_key/],
  ['502 again', { ...again, ...doubt, status: 502 }, 21, 'retry', /until/],
  ['no secret', held('missing_secret'), 1, 'retry', /secret first/],
  [
    'unsendable secret',
    { isUnreached: true, message: 'header x-key has a value with characters that no header can hold' },
    1,
    'retry',
    /secret in the header x-key/,
  ],
  ['unsendable body', { isUnreached: true, message: 'the body must be an object' }, 1, 'retry', /cannot build/],
  ['held correction', { ...held('replaced_outcome_unknown'), ...unsafe }, 1, 'search', /does not send the correction/],
  ['operation', { ...held('operation_unknown'), proof: { is: 'only_polls' } }, 1, 'poll_again', /retry$/],
  ['repeated', { repeatedBy: 'N' }, 3, 'dismiss', /^Job N .*batches\/B\/dismiss/],
  ['key taken', { keyOwner: 'N' }, 3, 'dismiss', /job N.*jobs\/J\/dismiss$/],
  [
    'overtaken',
    { ...unsafe, closed: 'overtaken' },
    2,
    'none',
    /^A retry is refused.*overtaken.*may have taken effect\.$/,
  ],
  ['overtaken row', overtakenRow, 1, 'none', /\("row 2: mug"\) was not applied.*send a table with only that row\./],
  ['overtaken rows', overtakenRow, 3, 'none', /\("row 2: mug"\), were not applied.*a table with only these rows\./],
  ['replaced', replaced('open'), 1, 'see_replacement', /GET \/v1\/batches\/C /],
  ['not corrected', replaced('unsent'), 1, 'correction_unsent', /not sent.*poll the new batch/],
  ['deleted', replaced('deleted'), 1, 'none', /no longer keeps/],
];

const searchWarnings = [
  signsOfMethods('POST'),
  /If you cannot tell.*?, send nothing\./,
  /An absence proves nothing before \S+/,
];

for (const [name, facts, jobs, expected, words] of cases) {
  t.test(`${name} (${jobs}): ${expected}`, async (t) => {
    const job = { ...failed, ...facts };
    const step = nextStep(job, jobs)!;
    t.equal(step.is, expected);
    const advised = showAdvice(describeStep(step, job, { batchId: 'B', jobs, inDoubt: job.isInDoubt ? jobs : 0 }));
    t.match(withRequests(advised), containing(words));
    t.notMatch(advised.advice, /(POST|PUT) \/(v1|admin)/, 'no request is pasted');
    const own = searchWarnings.reduce<string>((text, warning) => text.replace(warning, ''), advised.advice);
    t.ok(own.trim().split(/ +/).length <= 60, own);
    if (expected === 'search') for (const warning of searchWarnings) t.match(advised.advice, containing(warning));
  });
}

t.test('a job whose replacement has succeeded needs no step', async (t) => {
  t.equal(nextStep({ ...failed, closed: 'dismissed', ...replaced('passed') }), null);
});

t.test('after a failed retry, no listed request asks only whether the same call is still wanted', async (t) => {
  const questions = (facts: Partial<JobFacts>) => {
    const job = { ...failed, isPassed: true, ...facts };
    const said = describeStep(nextStep(job)!, job, { batchId: 'B', jobs: 1, inDoubt: 0 });
    t.match(withRequests(showAdvice(said)), /jobs\/J\/retry/);
    return said.requests.map(({ when }) => when);
  };
  const retried = { wasRetried: true, hasFailedRetry: true };
  t.strictSame(questions({}), ['still_wanted', 'not_wanted']);
  t.strictSame(questions(retried), ['cause_fixed_and_still_wanted', 'not_wanted']);
  t.strictSame(questions({ ...retried, ...refused }), ['cause_fixed_and_still_wanted', 'not_wanted']);
  t.strictSame(questions({ wasRetried: true, proof: { is: 'only_polls' } }), [
    'cause_fixed_and_still_wanted',
    'not_wanted',
  ]);
  t.strictSame(questions({ ...retried, ...unsafe })[1], 'record_absent_and_cause_fixed_and_still_wanted');
  t.strictSame(questions({ ...retried, hasStoredError: true }), ['still_wanted', 'not_wanted'], 'a new key may help');
});
