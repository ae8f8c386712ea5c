/**
 * pg-boss, with the options of https://pgboss.io/api/workers. `burstWhenBatchFull` fetches a backlog without a pause.
 * `notify` and `useListenNotify` wake an idle worker at once, but polling makes single events cheaper.
 * Each loop may use all slots while the other loop fetches. With `perJobResults`, one statement stores the outputs of a whole fetch.
 */
import { PgBoss } from 'pg-boss';
import { eachWith } from './in-flight.js';

const queue = 'call';

/** @type {import('./main.js').Open} */
export async function open({ storeUrl, slots, keepsResponses, settings: { batchSize, loops, notifies } }) {
  const boss = new PgBoss({ connectionString: storeUrl, schedule: false, useListenNotify: notifies });
  boss.on('error', (error) => console.error('pg-boss:', error));
  await boss.start();
  await boss.createQueue(queue, { notify: notifies });
  const options = { batchSize, localConcurrency: loops, burstWhenBatchFull: true, pollingIntervalSeconds: 0.5 };
  return {
    insert: (items) =>
      boss.insert(
        queue,
        items.map((data) => ({ data })),
      ),
    send: (item) => boss.send(queue, item),
    start: (handle) =>
      boss.work(queue, { ...options, perJobResults: keepsResponses === true }, async (jobs) => {
        const results = [];
        await eachWith(slots, jobs, async ({ id, data }) => {
          const response = await handle(data);
          if (keepsResponses) results.push({ id, status: 'completed', output: { response } });
        });
        return keepsResponses ? results : undefined;
      }),
    stop: () => boss.offWork(queue, { wait: true }),
  };
}
