/** What `sluice check` says about how long an upstream tries. */
import t from 'tap';
import { describeDoubts, describeKeyLife } from '../../../src/cli/check.ts';
import { describeTries } from '../../../src/features/definitions/retry-warnings.ts';
import { containing } from '../../support/patterns.ts';

for (const [upstream, words] of [
  [{}, 'tries a failing job for 24 h'],
  [{ idempotency_header: null, on_unknown: 'resend' }, 'for 24 h, but only 5 times if each call can take effect'],
  [{ retry: { for_s: 0 } }, '5 times, with pauses of up to 7.5 s in total'],
  [{ retry: { for_s: 5 } }, '5 times'],
  [{ retry: { for_s: 60 } }, 'for 60 s'],
  [{ retry: { max_attempts: 20 } }, 'up to 7.03 min'],
  [{ retry: { max_attempts: 1 } }, 'sends a failing job once'],
  [{ retry: { max_attempts: 1, for_s: 3600 } }, 'once, and tries for 60 min if it cannot connect'],
] as const) {
  t.test(`${JSON.stringify(upstream)}: ${words}`, async (t) => {
    t.match(describeTries(upstream), containing(words));
  });
}

t.test('check names lookups where a lost response holds a create', async (t) => {
  const notes = (fields) => describeDoubts({ idempotency_header: null, ...fields }).join('\n');
  const lookup = { method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}' };
  const lookups = [{ ...lookup, absent_after_s: 60 }];
  t.match(notes({}), /^holds a POST .*"lookups"$/);
  t.match(notes({ lookups: [lookup] }), /^holds POST \/orders .*absent_after_s$/);
  t.equal(notes({ lookups }), '');
  t.equal(notes({ idempotency_header: 'Idempotency-Key' }), '');
});

t.test('check names key_ttl_s where it ends the repeats before for_s does', async (t) => {
  const retry = { for_s: 3 * 86_400 };
  t.match(describeKeyLife({ retry }).join(), /^repeats a POST, PUT, PATCH or DELETE .* only 24 h.* \(key_ttl_s\)$/);
  t.same(describeKeyLife({ retry, idempotency_header: null }), []);
  t.same(describeKeyLife({ retry, key_ttl_s: retry.for_s }), []);
  t.same(describeKeyLife({}), []);
  t.match(describeKeyLife({ key_ttl_s: 300 }).join(), /only 5 min/);
});
