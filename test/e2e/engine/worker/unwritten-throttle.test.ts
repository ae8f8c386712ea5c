import t from 'tap';
import type { Sender } from '../../../../src/engine/io/outbound/send-request.ts';
import { useClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { useUpstream } from '../../../support/upstream.ts';
import { Gate, startWorker } from '../../../support/worker.ts';

t.test('a worker that has read a throttle starts no call, even before the throttle is written', async (t) => {
  const upstream = await useUpstream(t, {
    rules: [{ times: 1, answer: { status: 429, headers: [['Retry-After', '600']] } }],
  });
  const store = await useClaims(t);
  const count = async (table: string) => (await store.database.query(`select from sluice.${table}`)).length;
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  await store.addJobs({ count: 2 });
  const [sends, writes] = [new Gate(), new Gate()];
  let calls = 0;
  const around = (sender: Sender): Sender => ({
    ...sender,
    send: async (request, options) => {
      if (++calls > 1) await sends.pass();
      return sender.send(request, options);
    },
  });
  const faultPoints = { pass: (point: string) => (point === 'settle.before' ? writes.pass() : undefined) };
  await startWorker(t, { ...store, around, faultPoints, awake: true });
  await eventually('the write of the throttle waits', () => writes.waiting > 0);
  sends.open();
  await store.addJobs({ count: 3 });
  await eventually('a later claim', async () => (await count('ready_jobs')) === 0);
  writes.open();
  await eventually('all outcomes are written', async () => (await count('running_jobs')) === 0);
  t.strictSame([upstream.log.requests.length, await count('attempts'), await count('ready_jobs')], [1, 1, 5]);
});
