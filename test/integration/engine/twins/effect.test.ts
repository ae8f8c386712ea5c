/** The worker and `fn.effect_of` agree on the effect of each kind of call. */
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { decideSettlement } from '../../../../src/engine/decisions/outcome/settle.ts';
import { decidePack } from '../../../../src/engine/decisions/packs/decide-pack.ts';
import { meanings } from '../../../../src/engine/model/definitions/rule.ts';
import { claimedJob, upstream } from '../../../support/claimed-job.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { failedServer, notPassedOn } from '../../../support/gateway-pages.ts';
import { entry, lost, response } from '../../../support/packed-jobs.ts';

const context = { random01: 0.5, nowWallMs: 0 };
const results = [
  ...[200, 303, 400, 401, 408, 409, 413, 429, 500, 502, 503].map((status) => response(status)),
  ...Object.values({ ...failedServer, ...notPassedOn }),
  response(200, { errors: [{ id: 'a', message: 'locked' }, { id: 'b' }] }),
  { ...response(200), bodyError: 'timeout', bodyTimedOut: true },
  { kind: 'not_sent', code: 'ECONNREFUSED', error: 'refused' },
  { kind: 'lease_expired' },
  lost,
];

const keysAndStatuses = [null, 'Idempotency-Key'].flatMap((idempotency_header) =>
  [null, [], [503]].map((retry_statuses) => ({ idempotency_header, retry_statuses })),
);

function* attempts() {
  for (const rules of [[], ...meanings.map((then) => [{ then }])]) {
    for (const terms of keysAndStatuses) {
      const api = upstream({ rules, ...terms, packs: [entry] });
      for (const [result, flag] of results.flatMap((each) => [
        [each, false],
        [each, true],
      ])) {
        const job = claimedJob({ outcomeUnknown: flag });
        const elements = ['a', 'b'].map((id) => Buffer.from(JSON.stringify({ id })));
        const pack = { jobs: [job, job], isSealed: false, isRepeatable: flag, entry: api.packs[0], elements };
        const decided = [decideSettlement(job, api, result, context), ...decidePack(pack, api, result, context).jobs];
        for (const { outcome, charge, code, effect } of decided)
          yield { outcome, charged: charge, code, effect, status: result.answer?.status };
      }
    }
  }
}

t.test('a stored attempt has the effect that its worker has decided', async (t) => {
  const { database } = await createTestDatabase(t);
  const all = [...attempts()];
  const different = await database.query(
    `select distinct x from jsonb_array_elements($1) x
      where ${fn}.effect_of(jsonb_populate_record(null::sluice.attempts, x)) <> x ->> 'effect'`,
    [JSON.stringify(all)],
  );
  t.same(different, []);
  t.equal(new Set(all.map(({ effect }) => effect)).size, 5);
});
