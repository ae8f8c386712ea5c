/** `reconcile` with only a path. Its 404 proves nothing, so it repeats only a call that is safe to repeat. */
import t from 'tap';
import { created, order, useLookedUpJobs } from '../../../../../support/looked-up-jobs.ts';
import { response } from '../../../../../support/packed-jobs.ts';

const onlyPath = { lookups: undefined, packs: [], reconcile: { path: '/orders/{key}' } };
const keyed = { ...onlyPath, idempotency_header: 'Idempotency-Key', key_ttl_s: 300 };
const notFound = response(404, {});
const search = ['GET /orders/a'];

t.test('with keys, a lost call goes again after a 404', async (t) => {
  const { lose, after, job } = await useLookedUpJobs(t, keyed);
  await lose(order('a'));
  t.same([await after(1, notFound), await after(1, created)], [search, ['POST /orders']]);
  t.hasStrict(await job('a'), { state: 'succeeded', evidence: 'response' });
});

t.test('a job that is then rejected stays in doubt', async (t) => {
  const { lose, after, job } = await useLookedUpJobs(t, keyed);
  await lose(order('a'));
  await after(1, notFound);
  await after(1, response(422, {}));
  t.hasStrict(await job('a'), { state: 'failed', in_doubt: true });
});

for (const [name, upstream] of Object.entries({
  'a key that the API may have forgotten': keyed,
  'no key': onlyPath,
  'no key, although the upstream says resend': { ...onlyPath, on_unknown: 'resend' },
})) {
  t.test(`with ${name}, a 404 only leads to the next search`, async (t) => {
    const { lose, after } = await useLookedUpJobs(t, upstream);
    await lose(order('a'));
    t.same([await after(301, notFound), await after(60, notFound)], [search, search]);
  });
}
