/** Commands name a job by its key or its id. */
import t, { type Test } from 'tap';
import { findJob } from '../../../../src/cli/short-ids.ts';
import { SluiceClient } from '../../../../src/client/index.ts';
import { useIntake } from '../../../support/intake.ts';

async function setup(t: Test) {
  const { app, submit } = await useIntake(t);
  const client = new SluiceClient({ baseUrl: await app.app.listen({ host: '127.0.0.1', port: 0 }) });
  return {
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
