/**
 * Four places say whether a call may go again: the worker (effect.ts), a person's retry (repeat-proof.ts), doubts.sql and proofs.sql.
 * Their questions differ, so their answers are not equal. These tests give them the same drawn calls and definitions, and check what
 * must follow from one answer to the other.
 */
import * as fc from 'fast-check';
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { isUnsafeCall, keyMayBeForgotten } from '../../../../src/engine/decisions/outcome/doubts/effect.ts';
import { holdsAlone } from '../../../../src/engine/decisions/outcome/doubts/repeat-proof.ts';
import { decideSettlement } from '../../../../src/engine/decisions/outcome/settle.ts';
import { findUnsafeRepeats, proveRepeats } from '../../../../src/engine/io/jobs/repeats.ts';
import { methods } from '../../../../src/system/job-values.ts';
import { claimedJob, upstream } from '../../../support/claimed-job.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { failedServer } from '../../../support/gateway-pages.ts';
import { lookup } from '../../../support/looked-up-jobs.ts';
import { element, entry, lost, response, usePackedJobs } from '../../../support/packed-jobs.ts';
import { seed } from '../../../support/seed.ts';

const oneOf = fc.constantFrom;
const dayMs = 86_400_000;

const unsent = { kind: 'not_sent', code: 'ECONNREFUSED', error: 'refused' };
const toResult = (call) => ({ lost, unsent, ...failedServer })[call] ?? response(call);
const calls = fc.oneof(
  oneOf('lost', 500, 502, 'Varnish', 'Envoy'),
  oneOf('unsent', 302, 303, 307, 408, 409, 422, 422, 429, 503),
);
// These PUTs have no reference, so no search takes the place of a hold.
const lookups = [{ ...lookup, method: 'PUT' }];
const terms = {
  idempotency_header: oneOf(null, 'Idempotency-Key'),
  on_unknown: oneOf(null, null, 'hold', 'resend'),
  resend_paths: oneOf([], ['/resent/*']),
  retry_statuses: oneOf(null, null, [500], [502, 503]),
  rules: oneOf([], [], ...['retry', 'retry', 'fail', 'hold'].map((then) => [{ status: 500, then }])),
  packs: oneOf([entry], [{ ...entry, repeatable: true }]),
};
const cases = fc.record({
  definition: fc.record(terms),
  change: fc.record(terms, { requiredKeys: [] }),
  jobs: fc.array(
    fc.record({
      kind: oneOf(...methods, 'POST', 'POST', 'resent POST', 'creating PUT', 'supersede', 'packed'),
      calls: fc.tuple(calls, calls),
    }),
    { minLength: 10, maxLength: 10 },
  ),
});

type Store = Awaited<ReturnType<typeof usePackedJobs>>;
type Answers = Awaited<ReturnType<typeof askAll>>[number];
type Claim = (answers: Answers) => boolean;

const isUnsafeForWorker: Claim = (a) => isUnsafeCall(a, { lookups, rules: a.change.rules ?? a.definition.rules });

const laws: Record<string, [given: Claim, follows: Claim]> = {
  'a job in doubt has a call that the API has not refused': [(a) => a.doubt !== null, (a) => a.hasUnrefusedCall],
  'a job that the worker holds is in doubt for everyone': [
    (a) => a.state === 'held',
    (a) => a.holdsReplacement && !a.isAllowed && !holdsAlone(a.proof),
  ],
  'what the worker is about to repeat, a person may repeat': [
    (a) => a.moment === 'after a call' && a.state === 'scheduled' && a.kind !== 'packed',
    (a) => holdsAlone(a.proof),
  ],
  'a retry of many jobs skips no job that has a proof': [(a) => holdsAlone(a.proof), (a) => a.isAllowed],
  'calls without an effect would pass the most careful worker': [
    (a) => a.proof?.is === 'no_effect',
    (a) => !a.wouldBeHeld && !a.holdsReplacement,
  ],
  'a proof that rests on the key frees no replacement, and the key goes on ageing': [
    (a) => a.proof?.is === 'same_key',
    (a) => a.holdsReplacement && a.keepsKeyAge && !a.isKeyForgotten,
  ],
  'after an error, SQL trusts no key that the worker has given up': [
    (a) => a.doubt === 'error' && a.isKeyForgotten,
    (a) => !a.keepsKeyAge,
  ],
  'a replacement goes ahead in doubt only if a retry with a new key may': [
    (a) => a.moment === 'after a call' && a.doubt !== null && !a.holdsReplacement,
    (a) => a.isAllowedWithFreshKey,
  ],
  'a rejection frees no replacement that is unsafe under a new key': [
    (a) => a.moment === 'after a call' && a.doubt !== null && !a.isAllowedWithFreshKey,
    (a) => a.holdsReplacementIfRejected,
  ],
  "a gateway's page for a failed server leaves a doubt by default": [
    (a) => a.definition.retry_statuses === null && a.got.some((call) => call in failedServer),
    (a) => a.doubt !== null,
  ],
  'SQL knows each call that is unsafe to repeat': [isUnsafeForWorker, (a) => a.isUnsafeCall],
  'SQL knows no other such call': [(a) => a.isUnsafeCall, isUnsafeForWorker],
  'a PUT with an entry of lookups is such a call': [(a) => a.kind === 'creating PUT', (a) => a.isUnsafeCall],
};

t.test('all who decide about a repeat agree', async (t) => {
  const store = await usePackedJobs(t, { outage: null, lookups, key_ttl_s: dayMs / 1000 });
  const all: Answers[] = [];
  for (const drawn of await fc.sample(cases, { seed, numRuns: 16 })) all.push(...(await play(store, drawn)));
  for (const [law, [given, follows]] of Object.entries(laws)) {
    const met = all.filter(given);
    t.ok(met.length > 0, `has cases: ${law}`);
    t.strictSame(met.filter((each) => !follows(each)).slice(0, 3), [], law);
  }
});

/** Makes up to two calls for each job, changes the definition, and lets the keys expire. Asks after each step. */
async function play(store: Store, { definition, change, jobs: drawn }): Promise<Answers[]> {
  const jobs = drawn.map((job, nth) => ({ ...job, key: `<${store.ids.size + nth}>`, definition, got: [] }));
  await store.define(definition);
  await store.add(...jobs.map(toItem));
  const answers: Answers[] = [];
  for (const round of [0, 1]) {
    await store.database.query('delete from sluice.targets');
    await store.later();
    await store.work(({ names }) => {
      const sent = jobs.filter(({ key }) => names.includes(key));
      for (const job of sent) job.got = [...job.got, sent[0].calls[round]];
      return toResult(sent[0].calls[round]);
    });
    answers.push(...(await askAll(store, jobs, 'after a call')));
  }
  await store.send(`/v1/batches/${(await store.job(jobs[0].key)).batch_id}/cancel`);
  await store.define({ ...definition, ...change });
  answers.push(...(await askAll(store, jobs, 'after a change', change)));
  await passTime(store, dayMs + 1);
  return [...answers, ...(await askAll(store, jobs, 'a day later', change))];
}

function toItem({ key, kind }) {
  if (kind === 'packed') return element(key);
  if (kind === 'resent POST') return { idempotency_key: key, path: '/resent/a?b=c/d' };
  if (kind === 'creating PUT') return { idempotency_key: key, method: 'PUT', path: lookup.path, body: {} };
  return {
    idempotency_key: key,
    ...(kind === 'supersede' ? { supersede: true, ordering_key: key } : { method: kind }),
  };
}

async function askAll({ database, ids: byKey }: Store, jobs, moment: string, change = {}) {
  const ids = jobs.map(({ key }) => byKey.get(key));
  const proofs = await proveRepeats(database, ids);
  const unsafe = await findUnsafeRepeats(database, ids, false);
  const unsafeWithFreshKey = await findUnsafeRepeats(database, ids, true);
  const rows = await database.query(
    `select j.id, j.method, j.path, j.supersede, x.state, ${fn}.is_unsafe_call(j) as "isUnsafeCall",
            ${fn}.own_doubt(j.id, x.outcome_unknown) as doubt, ${fn}.has_unrefused_call(j.id) as "hasUnrefusedCall",
            ${fn}.holds_replacement(j.id, x.outcome_unknown, null) as "holdsReplacement",
            ${fn}.holds_replacement(j.id, x.outcome_unknown, 'rejected_by_upstream') as "holdsReplacementIfRejected",
            ${fn}.keeps_key_age(j, x.outcome_unknown, x.first_sent_at, now()) as "keepsKeyAge",
            ${fn}.age_ms(x.first_sent_at, now()) as "firstSentAgeMs"
       from sluice.jobs j
       join (select job_id, state::text, outcome_unknown, first_sent_at from sluice.parked_jobs union all
             select job_id, state::text, outcome_unknown, first_sent_at from sluice.done_jobs) x on x.job_id = j.id
      where j.id = any ($1)`,
    [ids],
  );
  return rows.map((row) => {
    const { kind, got, definition } = jobs[ids.indexOf(row.id)];
    return {
      ...row,
      kind,
      got,
      definition,
      change,
      moment,
      proof: proofs.get(row.id),
      isAllowed: !unsafe.includes(row.id),
      isAllowedWithFreshKey: !unsafeWithFreshKey.includes(row.id),
      isKeyForgotten: keyMayBeForgotten(row, { key_ttl_s: dayMs / 1000 }),
      wouldBeHeld: got.some((call) => isHeldWithoutKey(call, definition.rules)),
    };
  });
}

function isHeldWithoutKey(call, rules): boolean {
  const api = upstream({ idempotency_header: null, rules });
  return decideSettlement(claimedJob(), api, toResult(call), { random01: 0.5, nowWallMs: 0 }).next.kind === 'held';
}
