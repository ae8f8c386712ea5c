/** Commands name a job by its key or its id. */
import t, { type Test } from 'tap';
import { findJob, fullJobId } from '../../../../src/clients/commands/short-ids.ts';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { useIntake } from '../../../support/intake.ts';
import { printedBy } from '../../../support/printed.ts';
import { readsOver } from '../../../support/rows-read.ts';

async function setup(t: Test) {
  const { app, submit, database } = await useIntake(t, { max: 1, breaks: 'all' });
  const client = new SluiceClient({ baseUrl: await app.app.listen({ host: '127.0.0.1', port: 0 }) });
  return {
    database,
    add: async (idempotency_key: string) => (await submit([{ idempotency_key }]))[0]!.job_id!,
    find: (text: string) => findJob(client, text, new AbortController().signal),
  };
}

t.test('a key that is the id of another job is refused, with a name for each job that works', async (t) => {
  const { add, find } = await setup(t);
  const forms: Array<(id: string) => string> = [(id) => id, (id) => id.slice(-8), (id) => `#${id.slice(-8)}`];
  for (const [nth, form] of forms.entries()) {
    const payment = await add(`payment-${nth}`);
    const refund = await add(form(payment));
    const { lines = [] } = await find(form(payment)).catch((error) => error);
    const names = lines.slice(1).map((line: string) => line.split(' ')[0]);
    t.strictSame(await Promise.all(names.map(find)), [payment, refund]);
  }
});

t.test('a key that only looks like an id finds its job', async (t) => {
  const { add, find } = await setup(t);
  for (const key of ['12345678', crypto.randomUUID(), '11111111-1111-0111-1111-111111111111']) {
    const jobId = await add(key);
    t.equal(await find(key), jobId);
  }
});

t.test('a key that looks like a short id does not cost a read of all jobs', async (t) => {
  const { add, find, database } = await setup(t);
  await add('first');
  await database.query(
    `insert into sluice.jobs (id, tenant, batch_id, lane_id, rank, seq, queue, upstream, partition_key, idempotency_key,
                              key_source, method, path)
     select ('00000000-0000-7000-8000-' || lpad(to_hex(n), 12, '0'))::uuid, tenant, batch_id, lane_id, rank, -n, queue,
            upstream, partition_key, n, key_source, method, path from sluice.jobs, generate_series(1, 30000) n`,
  );
  const jobId = await add('20270117');
  t.strictSame(await readsOver({ database }, 15_000, async () => t.equal(await find('20270117'), jobId)), {});
});

t.test('a long search for a short id says so, and goes on to a second match', async (t) => {
  t.capture(systemClock, 'sleep', async () => {});
  const client = {
    async *listJobs() {
      yield* [{ job_id: 'new-60a79900' }, { job_id: 'old-60a79900' }];
    },
  } as unknown as SluiceClient;
  const search = () => t.rejects(fullJobId(client, '60a79900', new AbortController().signal), /several ids end with/);
  t.match(await printedBy(t, search), /searching.*full id/);
});
