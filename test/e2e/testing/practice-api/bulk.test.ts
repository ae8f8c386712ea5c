import t from 'tap';
import { useUpstream } from '../../../support/upstream.ts';

async function setup(t, bulk = {}) {
  const upstream = await useUpstream(t, { bulk: { path: '/bulk', ...bulk } });
  const post = async (key, records) => {
    const init = { method: 'POST', headers: { 'idempotency-key': key }, body: JSON.stringify({ records }) };
    const response = await fetch(`${upstream.url}/bulk`, init);
    return { status: response.status, body: await response.json() };
  };
  return { upstream, post, applied: () => upstream.log.requests.flatMap(({ applied }) => applied ?? []) };
}

const records = [...'abcdefgh'].map((id, value) => ({ id, value }));
const idsOf = (list) => list.map(({ id }) => id);

t.test('a known key is replayed with the same bytes, and refused with other bytes', async (t) => {
  const { post, applied } = await setup(t);
  const first = await post('k', records);
  t.notSame(idsOf(first.body.results), idsOf(records), 'the results are shuffled');
  t.strictSame(idsOf(first.body.results).sort(), idsOf(records));
  t.strictSame(await post('k', records), first);
  t.equal((await post('k', records.slice(1))).status, 409);
  t.strictSame(applied(), records);
});

t.test('an invalid record fails alone, or with the whole call', async (t) => {
  const mixed = [records[0], { id: 'bad' }];
  const error = { id: 'bad', code: 'invalid', message: 'record bad has no value' };
  const partial = await setup(t);
  t.strictSame((await partial.post('k', mixed)).body.errors, [error]);
  t.strictSame(partial.applied(), [records[0]]);
  const whole = await setup(t, { refusesWhole: true });
  t.strictSame(await whole.post('k', mixed), { status: 400, body: error });
  t.equal((await whole.post('k', [null])).status, 400);
  t.strictSame(whole.applied(), []);
});

t.test('an omitted record is applied, and a locked record is not', async (t) => {
  const omitting = await setup(t, { omitted: 1 });
  t.equal((await omitting.post('k', records)).body.results.length, records.length - 1);
  t.strictSame(omitting.applied(), records);
  const locking = await setup(t, { locked: 1 });
  t.equal((await locking.post('k', records)).body.errors.length, records.length);
  t.strictSame(locking.applied(), []);
});

t.test('after a late 500, the key has the real response', async (t) => {
  const { upstream, post, applied } = await setup(t);
  upstream.setFaults({ failedLate: 1 });
  t.equal((await post('k', records)).status, 500);
  t.strictSame(applied(), records);
  upstream.setFaults({});
  t.equal((await post('k', records)).body.results.length, records.length);
  t.strictSame(applied(), records);
});
