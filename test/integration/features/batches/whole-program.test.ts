/** Runs examples/advice/finish.mjs as written. Each of its pauses lets a minute pass, and a worker run. */
import t, { type Test } from 'tap';
import { loadFinish, type User } from '../../../support/advice-program.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { databaseNowMs } from '../../../support/counted-clock.ts';
import { readDocument } from '../../../support/documents.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { lost, type Respond, response } from '../../../support/packed-jobs.ts';

/** What the program gets instead of Sluice's response. `deliver` passes the request on. */
type Network = (method: string, deliver: () => Promise<Response>) => Promise<Response>;

async function setup(t: Test, names: string[], api: Respond, network: Network = (_, deliver) => deliver()) {
  const store = await useAdvisedJobs(t);
  await store.add(...names.map((name) => order(name)));
  const seen = { minutes: 0, requests: 0 };
  let nowMs = await databaseNowMs(store);
  const finish = loadFinish({
    nowMs: () => nowMs,
    async pause() {
      seen.minutes += 1;
      if (seen.minutes > 100) throw new Error('The program does not end.');
      await store.after(60, api);
      nowMs = await databaseNowMs(store);
    },
    async fetch(url: string, { method, headers, body }) {
      if (method !== 'GET') seen.requests += 1;
      return network(method, async () => {
        const reply = await store.inject(method, url, body, { ...headers });
        return new Response(reply.body, { status: reply.statusCode });
      });
    },
  });
  return {
    ...store,
    seen,
    async finish(user: Partial<User>, { bound, name = names[0] }: { bound?: number; name?: string } = {}) {
      const { batch_id } = await store.job(name);
      return (await finish(batch_id, { replacedKey: () => undefined, ...user }, bound)).conclusion;
    },
  };
}

t.test('it repairs a lost call, a slow insert and a refused token, and doubles nothing', async (t) => {
  const records: string[] = [];
  const called = new Set<string>();
  let isRefused = true;
  const s = await setup(t, ['slow', 'lost', 'refused'], ({ names }) => {
    const isLost = !called.has(names) && names !== 'refused';
    called.add(names);
    if (isLost ? names === 'slow' : !isRefused) records.push(names);
    if (isLost) return lost;
    return isRefused ? response(403) : created;
  });
  const user = {
    tookEffect: async (key: string) => s.seen.minutes > 5 && records.includes(key),
    async isFixed() {
      isRefused = false;
      return true;
    },
  };
  t.equal(await s.finish(user), 'success');
  t.strictSame(records.sort(), ['lost', 'refused', 'slow']);
});

t.test('it stops at a step that it may not take, at its bound, and at a dismissed job', async (t) => {
  const s = await setup(t, ['a'], response(422));
  t.strictSame([await s.finish({ isFixed: () => false }), s.seen.requests], ['action_required', 0]);
  t.strictSame([await s.finish({ isFixed: () => true }, { bound: 2 }), s.seen.requests], ['action_required', 2]);
  t.strictSame([await s.finish({ isFixed: () => true }), s.seen.requests], ['action_required', 22]);
  await s.act('a', 'dismiss');
  t.equal(await s.finish({}), 'failure');
});

t.test('isFixed gets only the titles that the request covers', async (t) => {
  const titlesFor = async (responses: Record<string, ReturnType<typeof response>>) => {
    const s = await setup(t, Object.keys(responses), ({ names }) => responses[names]!);
    const asked: string[] = [];
    const isFixed = (_key: string | undefined, titles: string) => {
      asked.push(titles);
      return false;
    };
    await s.finish({ isFixed });
    return asked;
  };
  const suspect = response(200, { ok: false });
  const noCredit = response(402, { message: 'no credit' });
  t.strictSame(await titlesFor({ a: noCredit, b: suspect }), ['1 job failed with 402: "no credit"']);
  const busy = response(503, { message: 'busy' });
  const [ofAll = ''] = await titlesFor({ a: busy, b: suspect, c: response(503, { message: 'read only' }) });
  t.strictSame(ofAll.split('\n').sort(), ['1 job failed with 503: "busy"', '1 job failed with 503: "read only"']);
});

t.test('it stops if the record cannot show the effect', async (t) => {
  const s = await setup(t, ['a'], lost);
  t.strictSame([await s.finish({ tookEffect: () => null }), s.seen.requests], ['action_required', 0]);
});

t.test('it sends a correction only if no replaced item has taken effect', async (t) => {
  const s = await setup(t, ['a'], ({ names }) => (names === 'a' ? lost : created));
  await s.after(60, lost);
  await s.add(order('b', { replaces: 'a' }));
  await s.add(order('c', { replaces: 'b' }));
  const replacedKey = (key: string) => ({ c: 'b', b: 'a' })[key];
  const stopped = await s.finish({ replacedKey, tookEffect: (key: string) => key === 'a' }, { name: 'c' });
  t.strictSame([stopped, s.seen.requests], ['action_required', 0]);
  t.equal(await s.finish({ replacedKey, tookEffect: () => false }, { name: 'c' }), 'success');
});

const breakOff = () => Promise.reject(new TypeError('fetch failed'));
const mishaps = {
  'a 503': async () => new Response('<html>', { status: 503 }),
  'a 429': async () => new Response('{}', { status: 429 }),
  'a broken connection': breakOff,
  'a broken body': async () => new Response(new ReadableStream({ pull: breakOff })),
};

for (const [name, mishap] of Object.entries(mishaps)) {
  t.test(`after ${name} it polls again, and repeats only a request that is still listed`, async (t) => {
    const tries = { GET: 0, PUT: 0 };
    const s = await setup(t, ['a'], lost, async (method, deliver) => {
      tries[method] += 1;
      if (tries[method] === 1) return mishap();
      const reply = await deliver();
      return method === 'PUT' ? mishap() : reply;
    });
    t.strictSame([await s.finish({ tookEffect: () => true }), tries.PUT], ['success', 2]);
  });
}

t.test('any other error ends it', async (t) => {
  const s = await setup(t, ['a'], lost, async () => new Response('no such key', { status: 401 }));
  await t.rejects(s.finish({}), { message: 'no such key' });
});

t.test('its default bound is above the jobs that a crash leaves in doubt', async (t) => {
  const [, jobs] = /that is ([\d,]+) jobs/.exec(readDocument('docs/reference/unknown-outcomes.md'))!;
  let held = Number(jobs!.replace(',', ''));
  const finish = loadFinish({
    nowMs: () => 0,
    pause: async () => {},
    async fetch(_url: string, { method }) {
      if (method === 'PUT') held -= 1;
      const receipt = { when: 'record_exists', method: 'PUT', path: `/v1/receipts?key=${held}` };
      return Response.json({ conclusion: held > 0 ? 'action_required' : 'success', advised_requests: [receipt] });
    },
  });
  t.equal((await finish('id', { tookEffect: () => true })).conclusion, 'success');
});

t.test('it cancels only the unwanted ones of the jobs that keep failing, although a cancel meets a call', async (t) => {
  let conflicts = 0;
  const s = await setup(
    t,
    ['a'],
    ({ names }) => (names.startsWith('bad') ? response(500) : created),
    async (method, deliver) =>
      method === 'POST' && conflicts++ === 0 ? Response.json({ code: 'conflict' }, { status: 409 }) : deliver(),
  );
  await s.define({ retry: {} });
  const put = (name: string, fields = {}) => order(name, { method: 'PUT', ...fields });
  await s.add(put('bad1', { ordering_key: 'k' }), put('c', { ordering_key: 'k' }), put('bad2'), put('b'));
  const user = { isWanted: (key?: string) => !key?.startsWith('bad'), tookEffect: () => false, isFixed: () => false };
  t.equal(await s.finish(user, { name: 'b' }), 'failure');
  t.strictSame(await s.states(), { succeeded: 'acb', cancelled: 'bad1bad2' });
});

t.test('a retry in a FIFO queue that has come too early is offered again once the cause is fixed', async (t) => {
  let isFixed = false;
  const api: Respond = ({ names }) => (names === 'b' && !isFixed ? response(422) : created);
  const s = await setup(t, ['other'], api);
  await s.putQueue('line', { ordering: 'fifo' });
  await s.add(...['a', 'b', 'c'].map((name) => order(name, { queue: 'line' })));
  const finish = () => s.finish({ isFixed: () => isFixed, isWanted: () => true }, { name: 'a' });
  t.equal(await finish(), 'action_required');
  t.strictSame(await s.advised('a'), ['cause_fixed_and_still_wanted: retry b', 'not_wanted: dismiss b']);
  isFixed = true;
  t.equal(await finish(), 'success');
});
