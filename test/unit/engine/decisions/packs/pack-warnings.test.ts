/** The warnings about valid entries of `packs`. */
import t from 'tap';
import { packWarnings } from '../../../../../src/engine/decisions/packs/pack-warnings.ts';
import { findWarnings } from '../../../../../src/features/definitions/warnings.ts';

const entry = { method: 'POST', path: '/bulk', items: '', max_items: 50, unlisted: 'success' };
const warnings = (idempotency_header: string | null | undefined, ...entries: object[]) =>
  packWarnings({ idempotency_header, packs: entries.map((each) => ({ ...entry, ...each })) });

t.test('only a pack that cannot be sent again warns of held jobs', async (t) => {
  t.match(
    JSON.stringify(warnings(null, {})),
    /^\[{"pointer":"\/packs\/0","code":"held_pack","message":"one lost response can hold 50 jobs/,
  );
  t.same(warnings(null, { repeatable: true }), []);
  t.same(warnings(null, { max_items: 1 }), []);
  t.same(warnings('Idempotency-Key', {}), []);
  t.same(warnings(undefined, {}), []);
});

for (const [first, second, isHidden] of [
  ['/bulk', '/bulk', true],
  ['/*/bulk', '/a/bulk', true],
  ['/*/bulk', '/a*/bulk', true],
  ['/a/bulk', '/*/bulk', false],
  ['/a*/bulk', '/*a/bulk', false],
  ['/*', '/a/bulk', false],
] as const) {
  t.test(`${first} ${isHidden ? 'hides' : 'does not hide'} ${second}`, async (t) => {
    const pointers = warnings('Key', { path: first }, { path: second }).map(({ pointer }) => pointer);
    t.same(pointers, isHidden ? ['/packs/1'] : []);
    t.same(warnings('Key', { path: first }, { path: second, method: 'PUT' }), []);
  });
}

t.test('a success rule with conditions on the body warns, but only beside packs', async (t) => {
  const body = { '/code': 'exists' };
  const rules = [
    { status: 409, then: 'success' },
    { body, then: 'success' },
    { body, then: 'fail' },
  ];
  t.same(
    packWarnings({ rules, packs: [entry] }).map(({ pointer }) => pointer),
    ['/rules/1'],
  );
  t.same(packWarnings({ rules }), []);
});

t.test('only a token bucket that counts jobs starves packs', async (t) => {
  const limits = [{ per_item: true, algorithm: 'token_bucket' }, { per_item: true }, { algorithm: 'token_bucket' }];
  t.same(
    limits.map((limit) => findWarnings('rate_limits', limit).length),
    [1, 0, 0],
  );
});
