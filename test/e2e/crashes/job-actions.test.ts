/** A replica dies in the middle of each action on many jobs, and the same request to another one finishes it. */
import t from 'tap';
import { useIntake } from '../../support/intake.ts';
import { Stage } from '../../support/stage.ts';

const jobs = 600;
const filter = { partition_key: 'shop' };
const actions = [
  ['cancelJobs', filter, 'after_commit', (job) => job.state === 'cancelled'],
  ['retryJobs', { ...filter, state: 'cancelled' }, 'before_commit', (job) => job.state === 'ready'],
  ['cancelJobs', filter, 'before_commit', (job) => job.state === 'cancelled'],
  ['dismissJobs', filter, 'after_commit', (job) => job.dismissed_at !== null],
  ['eraseJobs', filter, 'before_commit', (job) => job.erased_at !== null],
] as const;

t.test('a kill in the middle of an action loses nothing', async (t) => {
  const intake = await useIntake(t);
  await intake.submit(
    Array.from({ length: jobs }, (_, n) => ({ idempotency_key: `${n}`, ordering_key: `${n % 50}`, ...filter })),
  );
  await intake.submit([{ idempotency_key: 'other' }]);
  const stage = new Stage(t, intake, { NODE_ENV: 'test', SLUICE_ROLES: 'api' });
  const { client } = await stage.add();
  const count = async (test) => {
    let found = 0;
    for await (const job of client.listJobs(filter)) found += Number(test(job));
    return found;
  };
  for (const [action, selected, point, isChanged] of actions) {
    const { url } = await stage.add({ env: { SLUICE_FAULT_POINTS: `decision.${point}=pass,kill` } });
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ filter: selected }),
    };
    await t.rejects(fetch(`${url}/v1/jobs/${action.replace('Jobs', '')}`, request));
    const before = await count(isChanged);
    t.ok(before > 0 && before < jobs, `${action} has changed ${before} jobs before the kill`);
    t.has(await client[action](selected), { changed: jobs - before, skipped: 0 });
    t.equal(await count(isChanged), jobs);
  }
  t.has((await client.listJobs({ idempotency_key: 'other' }).next()).value, { state: 'ready' });
});
