/** The poll of a batch whose jobs were replaced in large numbers. */
import t, { type Test } from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { order } from '../../../support/looked-up-jobs.ts';
import { countBlocks } from '../../../support/rows-read.ts';

/** Its batch has so many cancelled jobs, named by their numbers. */
async function setup(t: Test, size: number) {
  const s = await useAdvisedJobs(t, {}, { max: 1 });
  const names = Array.from({ length: size }, (_, n) => String(n));
  await s.add(...names.map((name) => order(name)));
  const batchId = (await s.job('0')).batch_id;
  await s.send(`/v1/batches/${batchId}/cancel`);
  return {
    ...s,
    names,
    conclusion: async () => (await s.get(`/v1/batches/${batchId}`)).body.conclusion,
    /** Returns the path of the new batch. */
    async replace(replaced: readonly string[]) {
      await s.add(...replaced.map((name) => order(`new-${name}`, { replaces: name })));
      return `/v1/batches/${(await s.job(`new-${replaced[0]}`)).batch_id}`;
    },
    /** Much faster than a call for each job. */
    async end(path: string, result: string) {
      await s.send(`${path}/cancel`);
      await s.database.query(
        `update sluice.done_jobs set ${result}, calls = 1, evidence = 'response'
          where job_id in (select id from sluice.jobs where batch_id = $1)`,
        [path.split('/').at(-1)],
      );
    },
  };
}

const succeeded = `state = 'succeeded', reason = null, status = 201`;
const refused = `state = 'failed', reason = 'rejected_by_upstream', status = 422`;

t.test('one open replacement among many costs about as much as none', async (t) => {
  const s = await setup(t, 600);
  await s.end(await s.replace(s.names.slice(0, -1)), succeeded);
  const last = await s.replace(s.names.slice(-1));
  const blocks = async (conclusion: string | null) => {
    t.equal(await s.conclusion(), conclusion);
    return countBlocks(s, s.conclusion);
  };
  const whileOpen = await blocks(null);
  await s.end(last, succeeded);
  const afterEnd = await blocks('success');
  t.ok(whileOpen < 1.25 * afterEnd, `${whileOpen} blocks, and ${afterEnd} after the end`);
});

for (const action of ['cancel', 'dismiss']) {
  t.test(`1,001 replacements after a ${action} do not hide a further one`, async (t) => {
    const s = await setup(t, 1_002);
    const many = await s.replace(s.names.slice(0, -1));
    await s.send(`${many}/cancel`);
    if (action === 'dismiss') await s.send(`${many}/dismiss`, { filter: { state: 'cancelled' } });
    const last = await s.replace(s.names.slice(-1));
    t.equal(await s.conclusion(), null);
    await s.end(last, refused);
    t.equal(await s.conclusion(), 'action_required');
    await s.send(`${last}/dismiss`);
    t.equal(await s.conclusion(), 'failure');
  });
}
