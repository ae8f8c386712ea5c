/** Polls, pages of lists, answers and the feed, and an action by filter. */
import { newItems, order, tinyOrder } from './bodies.ts';
import { authorized, declare, drain, expectCount, store } from './jobs.ts';
import type { Build, Row, Work } from './row.ts';

const jobsOfBatch = 20;

export const readRows: Row[] = [
  { name: 'polls-first', items: 'waiting batches', size: 5, prepare: prepareFirstPolls },
  { name: 'polls-again', items: 'waiting batches', size: 10, prepare: prepareLaterPolls },
  { name: 'list-jobs', items: 'jobs in a page', size: 100, prepare: prepareJobs },
  { name: 'list-batches', items: 'waiting batches in a page', size: 10, prepare: prepareBatches },
  { name: 'list-windows', items: 'rate windows in a page', size: 20, prepare: prepareWindows },
  { name: 'list-partitions', items: 'windows of one limit in a page', size: 20, prepare: preparePartitions },
  { name: 'answers', items: 'answers of 2 kB', size: 200, prepare: prepareAnswers },
  { name: 'feed', items: 'results of 2 kB in a page', size: 100, prepare: prepareFeed },
  { name: 'cancel-by-filter', items: 'jobs', size: 300, prepare: prepareCancel },
];

async function prepareFirstPolls(build: Build, size: number, id: string): Promise<Work> {
  await declareFullWindow(build, id);
  return async (meter) => {
    const batchIds = await storeBatches(build, id, size);
    await meter.measure(() => poll(build, batchIds));
  };
}

/** A poll can reuse what a recent one has read. */
async function prepareLaterPolls(build: Build, size: number, id: string): Promise<Work> {
  await declareFullWindow(build, id);
  const batchIds = await storeBatches(build, id, size);
  return async (meter) => {
    await poll(build, batchIds);
    await meter.measure(() => poll(build, batchIds));
  };
}

async function prepareJobs(build: Build, size: number, id: string): Promise<Work> {
  await storeAnswers(build, id, size);
  return readPage(build, `/v1/jobs?upstream=${id}&limit=${size}`, size);
}

async function prepareBatches(build: Build, size: number, id: string): Promise<Work> {
  await declareFullWindow(build, id);
  await storeBatches(build, id, size);
  return readPage(build, `/v1/batches?limit=${size}`, size);
}

async function prepareWindows(build: Build, size: number, id: string): Promise<Work> {
  await declare(build, id);
  for (let nth = 1; nth < size; nth += 1) {
    await build.client.putRateLimit(`${id}-${nth}`, { limit: 100, per: 60, upstreams: [id] });
  }
  return readPage(build, `/admin/rate-windows?limit=${size}`, size);
}

async function preparePartitions(build: Build, size: number, id: string): Promise<Work> {
  await declare(build, id, { paused: true }, { by_partition: true, per: 3600 });
  const items = newItems(size, tinyOrder).map((item, nth) => ({ ...item, partition_key: `account-${nth}` }));
  await drain(build, id, await store(build, id, items));
  return readPage(build, `/admin/rate-windows/${id}?limit=${size}`, size);
}

async function prepareAnswers(build: Build, size: number, id: string): Promise<Work> {
  const url = `${build.client.baseUrl}/v1/batches/${await storeAnswers(build, id, size)}/answers`;
  return async (meter) => {
    const lines = await meter.measure(async () => (await fetch(url, { headers: authorized })).text());
    expectCount('answers', lines.split('"succeeded"').length - 1, size);
  };
}

async function prepareFeed(build: Build, size: number, id: string): Promise<Work> {
  const { next_cursor } = await build.client.call<{ next_cursor: string }>('GET', '/v1/results?cursor=now');
  await storeAnswers(build, id, size);
  return readPage(build, `/v1/results?cursor=${next_cursor}&limit=${size}`, size);
}

async function prepareCancel(build: Build, size: number, id: string): Promise<Work> {
  await declare(build, id, { paused: true });
  return async (meter) => {
    await store(build, id, newItems(size, tinyOrder));
    let cancelled = 0;
    let cursor: string | undefined;
    do {
      const body = { filter: { upstream: id, state: 'ready' }, cursor };
      const page = await meter.measure(() =>
        build.client.call<{ changed: number; next_cursor: string | null }>('POST', '/v1/jobs/cancel', { body }),
      );
      cancelled += page.changed;
      cursor = page.next_cursor ?? undefined;
    } while (cursor !== undefined);
    expectCount('cancelled jobs', cancelled, size);
  };
}

/** The first job uses up the quota of an hour. */
async function declareFullWindow(build: Build, upstream: string): Promise<void> {
  await declare(build, upstream, {}, { limit: 1, per: 3600 });
  await store(build, upstream, newItems(1, tinyOrder));
}

async function storeBatches(build: Build, upstream: string, count: number): Promise<string[]> {
  const batchIds: string[] = [];
  while (batchIds.length < count) batchIds.push(await store(build, upstream, newItems(jobsOfBatch, tinyOrder)));
  return batchIds;
}

async function poll({ client }: Build, batchIds: readonly string[]): Promise<void> {
  for (const batchId of batchIds) await client.batch(batchId);
}

async function storeAnswers(build: Build, upstream: string, count: number): Promise<string> {
  await declare(build, upstream, { paused: true });
  build.api.respond = () => JSON.stringify(order(2_000));
  const batchId = await store(build, upstream, newItems(count, tinyOrder));
  await drain(build, upstream, batchId);
  return batchId;
}

function readPage({ client }: Build, path: string, size: number): Work {
  return async (meter) => {
    const { items } = await meter.measure(() => client.call<{ items: unknown[] }>('GET', path));
    expectCount(`items of ${path}`, items.length, size);
  };
}
