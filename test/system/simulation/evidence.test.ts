/** At an API without idempotency keys, Sluice acts only on evidence about the job. The API's records decide. */
import t from 'tap';
import { useClaims } from '../../support/claims.ts';
import { thisFile } from '../../support/this-file.ts';
import { drawEvidence } from './evidence/draw.ts';
import { findComplaints, judgeEvidence } from './evidence/judge.ts';
import { kindsOfResults } from './service/judge-stories.ts';
import { openService } from './service/story.ts';

const seeds = 30;
const service = await openService(thisFile, await useClaims(thisFile, { max: 1, breaks: 'all', fresh: true }));
const complaintsOf = async (scenario) => (await judgeEvidence(service, scenario)).complaints;

/** The API applies one call, and its response is lost. */
function lostResponse(fields = {}, call = {}) {
  return {
    seed: 1,
    tenants: ['default'],
    calls: [{ kind: 'order', atS: 0, shop: 0, key: 'key-1', faults: [{ reply: 'reset', appliesAfterS: 0 }], ...call }],
    search: { kind: 'exact', lagS: 0, faults: [] },
    asksWith: ['reconcile'],
    absentAfterS: 0,
    upstream: { retry: { for_s: 86_400 } },
    ...fields,
  };
}

for (const [name, scenario] of Object.entries({
  "reconcile finds a tenant's order by its item's key": lostResponse({ tenants: ['north'] }),
  'a search for orders does not double a refund': lostResponse({}, { kind: 'refund' }),
  'a search for orders does not hold a PUT': lostResponse({ absentAfterS: undefined }, { kind: 'stock' }),
  'the result of a found order names its evidence': lostResponse(),
})) {
  t.test(name, async (t) => t.strictSame(await complaintsOf(scenario), []));
}

t.test(`in ${seeds} seeds, the results agree with the API's records`, async (t) => {
  const kinds = [];
  for (let seed = 1; seed <= seeds; seed += 1) {
    const judged = await judgeEvidence(service, drawEvidence(seed));
    t.strictSame(judged.complaints, [], `seed ${seed}`);
    kinds.push(...kindsOfResults(judged));
  }
  t.strictSame([...new Set(kinds)].sort(), ['failed', 'held', 'receipt', 'reconciled', 'response']);
});

t.test('the judge finds the harm of a definition that does not fit the API', async (t) => {
  const lagging = lostResponse({ search: { kind: 'exact', lagS: 60, faults: [] } });
  t.strictSame(await complaintsOf(lagging), ['order 0 exists 2 times']);
  const fuzzy = lostResponse({ search: { kind: 'fuzzy', lagS: 0, faults: [] } }, { faults: [{ reply: 'reset' }] });
  t.strictSame(await complaintsOf(fuzzy), ['order 0 has succeeded without its effect']);
  t.strictSame(await complaintsOf(lostResponse({ asksWith: [] })), ['order 0 has waited for a person']);
});

t.test('the judge finds a wrong answer and a wrong order', async (t) => {
  const calls = ['a', 'b'].flatMap((key) => lostResponse({}, { key, isOrdered: true }).calls);
  const scenario = lostResponse({ asksWith: ['lookups'], calls });
  const { records, results, complaints } = await judgeEvidence(service, scenario);
  t.strictSame(complaints, []);
  t.strictSame(findComplaints(scenario, records.toReversed(), new Map(results).set('1', results.get('0'))), [
    'order 0 arrived after a later call of its ordering key',
    'order 1 has the answer of another call',
  ]);
});
