/** BullMQ with `addBulk` and one worker. Completed jobs are removed at once, which costs it least, unless they keep a response. */
import { Queue, Worker } from 'bullmq';

const name = 'call';

/** @type {import('./main.js').Open} */
export async function open({ storeUrl, slots, keepsResponses }) {
  const connection = { url: storeUrl };
  const defaultJobOptions = { removeOnComplete: !keepsResponses, removeOnFail: true };
  const queue = new Queue(name, { connection, defaultJobOptions });
  queue.on('error', (error) => console.error('bullmq:', error));
  await queue.waitUntilReady();
  let worker;
  return {
    insert: (items) => queue.addBulk(items.map((data) => ({ name, data }))),
    send: (item) => queue.add(name, item),
    async start(handle) {
      const call = async ({ data }) => {
        const response = await handle(data);
        return keepsResponses ? response : undefined;
      };
      worker = new Worker(name, call, { connection, concurrency: slots });
      worker.on('error', (error) => console.error('bullmq:', error));
      await worker.waitUntilReady();
    },
    stop: () => worker.close(),
  };
}
