/** A poll examines only a sample of many failures, so it cannot know which of them a resume would overtake. */
import t, { type Test } from 'tap';
import { maxCauses } from '../../../../src/features/advice/read-facts.ts';
import { loadFinish } from '../../../support/advice-program.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { response } from '../../../support/packed-jobs.ts';

/** Each of 21 jobs fails with its own cause, `create` last. A 401 then stops `update`. */
async function setup(t: Test, fields: object, queue: object = {}) {
  const s = await useAdvisedJobs(t);
  await s.putQueue('records', queue);
  const others = Array.from({ length: maxCauses }, (_, nth) => `bad-${nth}`);
  const records = ['create', 'update'].map((name) => order(name, { queue: 'records', ...fields }));
  await s.add(...others.map((name) => order(name)), ...records);
  await s.repeat(4, ({ names }) => response(names === 'update' ? 401 : 461 + others.indexOf(names)));
  const calls: string[] = [];
  let pauses = 0;
  const finish = loadFinish({
    nowMs: () => 0,
    async pause() {
      if (++pauses > 10) throw new Error('The program does not end.');
      await s.after(1, ({ names }) => {
        calls.push(names);
        return created;
      });
    },
    async fetch(url, { method, headers, body }) {
      const reply = await s.inject(method, url, body, headers);
      return new Response(reply.body, { status: reply.statusCode });
    },
  });
  const { batch_id } = await s.job('create');
  return {
    ...s,
    calls,
    finish: async () => (await finish(batch_id, { isFixed: (_, titles) => titles.includes('401') })).conclusion,
  };
}

for (const [name, fields, queue] of [
  ['an ordering key', { ordering_key: 'customer-7' }, {}],
  ['a FIFO queue', {}, { ordering: 'fifo' }],
] as const) {
  t.test(`in ${name}, the resume waits for the failures, and a program ends`, async (t) => {
    const s = await setup(t, fields, queue);
    const { problems } = await s.poll('create');
    const stop = problems.find(({ kind }) => kind === 'stopped');
    t.strictSame(stop.advised_requests, []);
    t.match(problems.find(({ id }) => id === stop.waits_for)?.advice, /\/failures/);
    t.strictSame([await s.finish(), s.calls], ['action_required', []]);

    await s.act('create', 'retry');
    await s.finish();
    t.strictSame(s.calls, ['create', 'update'], 'after the retry, it resumes');
  });
}

t.test('a batch without an order keeps its resume', async (t) => {
  const s = await setup(t, {});
  t.strictSame(await s.advised('create'), ['cause_fixed: resume all']);
});
