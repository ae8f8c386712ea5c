/** The check for responses that a proxy has cut must not change what a whole response means. */
import { createServer } from 'node:http';
import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { listen } from '../../../support/listen.ts';
import { startWorker } from '../../../support/worker.ts';

const intake = await useIntake(t);
const baseUrl = await intake.app.app.listen({ host: '127.0.0.1', port: 0 });
t.teardown(() => intake.app.app.server.closeAllConnections());
const client = new SluiceClient({ baseUrl });

t.test('answers without follow do not follow a batch whose jobs keep ending', async (t) => {
  const items = Array.from({ length: 10 }, (_, n) => ({ idempotency_key: `ending-${n}` }));
  const jobs = (await intake.submit(items)).map((item) => item.job_id!);
  const { batch_id } = await client.getJob(jobs[0]!);
  await client.cancelJob(jobs.shift()!);
  for await (const _answer of client.answers(batch_id, { state: 'cancelled' })) {
    if (jobs.length > 0) await client.cancelJob(jobs.shift()!);
  }
  t.not(jobs.length, 0);
  await client.cancelBatch(batch_id);
});

t.test('an answer of an API that is no valid JSON is no broken connection', async (t) => {
  const api = createServer((_request, response) => response.setHeader('content-type', 'application/json').end('OK'));
  await intake.putUpstream('sloppy', {
    base_url: `http://127.0.0.1:${await listen(t, api)}`,
    allow_private_addresses: true,
  });
  const worker = await startWorker(t, { ...intake, awake: true });
  const [item] = await intake.submit([{ ...defaults, upstream: 'sloppy', idempotency_key: 'sloppy' }]);
  await eventually('the job ends', async () => {
    worker.wake();
    return (await client.getJob(item!.job_id!)).state === 'succeeded';
  });
  t.equal(await client.call('GET', `/v1/jobs/${item!.job_id}/answer`), 'OK');
});
