/** Each queue's items carry their own token. Credentials would override them all, so no advice may propose any. */
import t, { type Test } from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { type Respond, response } from '../../../support/packed-jobs.ts';

async function setup(t: Test, { header = 'Authorization', upstream = {}, queue = {} } = {}) {
  const s = await useAdvisedJobs(t, upstream);
  for (const name of ['ann', 'bob']) await s.putQueue(name, queue);
  const item = (name: string, queue: string, token: string, more = {}) =>
    order(name, { queue, headers: { [header]: token }, ...more });
  const stored: string[] = [];
  const api: Respond = ({ names }, { headers }) => {
    const token = headers[header.toLowerCase()];
    if (!token?.startsWith('good')) return response(401);
    stored.push(`${names} as ${token}`);
    return created;
  };
  const work = async () => {
    for (let round = 0; round < 6; round += 1) await s.after(3, api);
  };
  await s.add(item('a', 'ann', 'good-ann'), ...['b1', 'b2', 'b3', 'b4'].map((name) => item(name, 'bob', 'wrong')));
  await work();
  const stopOf = ({ problems }) => problems.find(({ kind }) => kind === 'stopped');
  return {
    ...s,
    item,
    stored,
    work,
    ofPoll: async (name = 'b4') => stopOf(await s.poll(name)),
    ofOverview: async () => stopOf((await s.get('/admin/overview')).body),
  };
}

for (const header of ['Authorization', 'X-Api-Key']) {
  t.test(`the advice names the queue, and proposes to replace the jobs with a wrong ${header}`, async (t) => {
    const s = await setup(t, { header });
    const [poll, overview] = [await s.ofPoll(), await s.ofOverview()];
    for (const shown of [poll, overview, (await s.job('b4', '/explain')).waiting_on]) {
      const text = JSON.stringify(shown);
      t.match(text, /api refuses the calls of the queue bob \(401/);
      t.match(text, new RegExp(`own ${header.toLowerCase()} header.*replaces`));
      t.notMatch(text, /(new|correct the|example the) credentials/i);
    }
    t.has(overview, { queue: 'bob', cure: { action: 'request' } });
  });
}

for (const [name, queue] of Object.entries({ plain: {}, FIFO: { ordering: 'fifo' } })) {
  t.test(`that advice continues a ${name} lane, and each user keeps the own token`, async (t) => {
    const s = await setup(t, { queue });
    const names = ['b1', 'b2', 'b3', 'b4'];
    await s.add(...names.map((old) => s.item(`new-${old}`, 'bob', 'good-bob', { replaces: old })));
    await s.send(`/v1/batches/${(await s.job('new-b1')).batch_id}/resume`);
    await s.work();
    t.strictSame(s.stored.toSorted(), ['a as good-ann', ...names.map((old) => `new-${old} as good-bob`)]);
    t.equal((await s.poll('b4')).conclusion, 'success');
  });
}

for (const [name, options] of Object.entries({
  'the upstream overrides the header': { upstream: { headers: { Authorization: 'wrong' } } },
  'the upstream has a token of its own': { header: 'X-Page-Token', upstream: { headers: { 'X-Api-Key': 'wrong' } } },
  'the header is no credential': { header: 'X-Project-Key' },
})) {
  t.test(`the advice is to correct the credentials if ${name}`, async (t) => {
    const s = await setup(t, options);
    const { title, advice } = await s.ofPoll();
    t.match(title, /api refuses all calls/);
    t.match(advice, /New credentials continue the jobs/);
  });
}

t.test('credentials that exist already are the ones to correct', async (t) => {
  const s = await setup(t);
  await s.database.query(
    `insert into sluice.accounts (upstream, partition_key, credentials_type, credentials) values ('api', '', 'bearer', '')`,
  );
  t.match((await s.ofPoll()).advice, /New credentials continue the jobs/);
});
