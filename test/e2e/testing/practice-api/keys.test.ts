import t, { type Test } from 'tap';
import { systemClock } from '../../../../src/system/clock.ts';
import { Upstream, type UpstreamOptions } from '../../../../src/testing/practice-api/upstream.ts';

async function setup(t: Test, options: UpstreamOptions) {
  const time = { nowMs: 0 };
  const api = new Upstream(options, { ...systemClock, monotonicMs: () => time.nowMs });
  await api.listen(0);
  t.teardown(() => api.close());
  /** Resolves with the status, and the replay marker if there is one. */
  const post = async (key: string | null, path = '/pay'): Promise<string> => {
    const response = await fetch(api.url + path, {
      method: 'POST',
      headers: key === null ? {} : { 'idempotency-key': key },
      body: '{"records":[{"id":"a","value":1}]}',
    });
    await response.text();
    return `${response.status}${response.headers.get('idempotent-replayed') === 'true' ? ' replayed' : ''}`;
  };
  return { api, post, time };
}

const slowFirstCall = { gatewayTimeoutMs: 5, rules: [{ times: 1, answer: { gate: 'slow' } }] };

t.test("after the gateway's 504, a repeat gets a 409 until the first call has ended", async (t) => {
  const { api, post } = await setup(t, { ...slowFirstCall, keys: { conflicts: true, storesErrors: true } });
  t.strictSame([await post('a'), await post('a'), await post('b'), await post('a')], ['504', '409', '200', '409']);
  api.release('slow');
  t.equal(await post('a'), '200 replayed');
  t.equal(api.log.effects('a'), 1);
});

t.test('without the option or without a key, a running call causes no 409', async (t) => {
  const plain = await setup(t, slowFirstCall);
  t.strictSame([await plain.post('a'), await plain.post('a')], ['504', '200']);
  const guarded = await setup(t, { ...slowFirstCall, keys: { conflicts: true } });
  t.strictSame([await guarded.post(null), await guarded.post(null)], ['504', '200']);
});

for (const status of [429, 500]) {
  t.test(`a stored ${status} is replayed until its key expires`, async (t) => {
    const rules = [{ times: 1, answer: { status } }];
    const { api, post, time } = await setup(t, { rules, keys: { storesErrors: true, ttlMs: 1000 } });
    t.strictSame([await post('a'), await post('a'), await post('b')], [`${status}`, `${status} replayed`, '200']);
    t.equal(api.log.effects('a'), 0);
    time.nowMs = 1000;
    t.equal(await post('a'), '200');
  });
}

for (const path of ['/pay', '/bulk']) {
  t.test(`a repeat at ${path} takes effect again once its key has expired`, async (t) => {
    const { api, post, time } = await setup(t, { bulk: { path: '/bulk' }, keys: { ttlMs: 1000 } });
    for (const nowMs of [0, 999, 1000]) {
      time.nowMs = nowMs;
      await post('a', path);
    }
    const outcomes = api.log.requests.map(({ outcome }) => outcome);
    t.strictSame(outcomes, ['effect', 'replayed', 'effect']);
  });
}
