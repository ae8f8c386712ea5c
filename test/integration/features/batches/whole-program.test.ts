/** Runs the program of docs/reference/advice.md as written. Each of its pauses lets a minute pass, and a worker run. */
import { runInNewContext } from 'node:vm';
import t, { type Test } from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { databaseNowMs } from '../../../support/counted-clock.ts';
import { fences, readDocument, section } from '../../../support/documents.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { lost, type Respond, response } from '../../../support/packed-jobs.ts';

const [{ text: program }] = fences(section(readDocument('docs/reference/advice.md'), '## A whole program'));

async function setup(t: Test, names: string[], api: Respond) {
  const store = await useAdvisedJobs(t);
  await store.add(...names.map((name) => order(name)));
  const { batch_id } = await store.job(names[0]);
  const seen = { minutes: 0, requests: 0 };
  let nowMs = await databaseNowMs(store);
  const finish = runInNewContext(`${program}; finish`, {
    Date: { parse: Date.parse, now: () => nowMs },
    async setTimeout(resume: () => void) {
      seen.minutes += 1;
      await store.after(60, api);
      nowMs = await databaseNowMs(store);
      resume();
    },
    async fetch(url: string, { method, headers, body }) {
      if (seen.minutes > 100) throw new Error('The program does not end.');
      if (method !== 'GET') seen.requests += 1;
      const reply = await store.app.app.inject({ method, url, headers: { ...headers }, payload: body });
      return new Response(reply.body, { status: reply.statusCode });
    },
  });
  return {
    ...store,
    seen,
    finish: async (user: object, bound?: number) => (await finish(batch_id, user, bound)).conclusion,
  };
}

t.test('it has fewer than 40 lines', async (t) => {
  t.ok(program.trimEnd().split('\n').length < 40);
});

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
    exists: async (key: string) => s.seen.minutes > 5 && records.includes(key),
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
  t.strictSame([await s.finish({ isFixed: () => true }, 2), s.seen.requests], ['action_required', 2]);
  await s.act('a', 'dismiss');
  t.equal(await s.finish({}), 'failure');
});
