/** The reads of one tenant have a share of the process. The service has one connection. */
import { once } from 'node:events';
import { connect } from 'node:net';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { DatabaseUnavailableError } from '../../../src/db/database.ts';
import { fn } from '../../../src/db/functions.ts';
import type { ReadLimits } from '../../../src/http/read-shares.ts';
import { type Clock, systemClock } from '../../../src/system/clock.ts';
import { eventually } from '../../support/eventually.ts';
import { keysOf, useFeed } from '../../support/feed.ts';
import { defaults } from '../../support/intake.ts';

const mebibyte = 1_048_576;
/** Longer than the buffers of a connection. */
const body = 'x'.repeat(12 * mebibyte);

async function setup(t: Test, readLimits: Partial<ReadLimits> = {}, clock: Clock = systemClock) {
  const feed = await useFeed(t, {}, { readLimits, clock });
  const { app } = feed.app;
  const baseUrl = await app.listen({ port: 0, host: '127.0.0.1' });
  const statements: string[] = [];
  let waiting = 0;
  const { query } = feed.database;
  feed.database.query = (text, values, name, options) => {
    statements.push(name ?? '');
    if (name === 'gather-result-news') waiting = (values![1] as string[]).length;
    return query(text, values, name, options);
  };
  return {
    ...feed,
    baseUrl,
    count: (name: string) => statements.filter((each) => each === name).length,
    besidesTicks: () => statements.filter((each) => each !== 'gather-result-news').length,
    /** How many different cursors the last tick has checked. */
    waiting: () => waiting,
    get: (url: string, tenant = 'default') => app.inject({ url, headers: { 'sluice-tenant': tenant } }),
    /** Sends the requests on one connection, and stops reading at the first bytes. */
    async stall(...paths: string[]) {
      const socket = connect(Number(new URL(baseUrl).port), '127.0.0.1').on('error', () => undefined);
      socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`).join(''));
      await once(socket, 'readable');
      return socket;
    },
    /** Returns the paths of a long response and of a long stream. */
    async storeLong() {
      const { batch_id, items } = await feed.submit(['long'], { body });
      const file = `/v1/batches/${batch_id}/file`;
      const headers = { 'content-type': 'application/octet-stream' };
      await app.inject({ method: 'PUT', url: file, headers, payload: Buffer.from(body) });
      return { job: `/v1/jobs/${items[0]!.job_id}`, file };
    },
  };
}

t.test('a response that waits for its reader uses the memory of its tenant only', async (t) => {
  const { get, stall, storeLong } = await setup(t, { memoryBytes: 16 * mebibyte, memoryWaitMs: 20 });
  const socket = await stall((await storeLong()).job);
  const { statusCode, headers } = await get('/v1/jobs');
  t.strictSame([statusCode, headers['retry-after']], [503, '5']);
  t.equal((await get('/v1/jobs', 'other')).statusCode, 200);
  t.equal((await get('/admin/upstreams')).statusCode, 200);
  socket.destroy();
  await eventually('the memory is free', async () => (await get('/v1/jobs')).statusCode === 200);
});

t.test('a stalled reader is cut off when a read waits for its memory', async (t) => {
  const { get, stall, storeLong } = await setup(t, { memoryBytes: 4 * mebibyte, stallMs: 200 });
  const { job, file } = await storeLong();
  for (const [path, tenant] of [
    [job, 'default'],
    [file, 'default'],
    [file, 'other'],
  ] as const) {
    const socket = await stall(path);
    t.equal((await get('/v1/jobs', tenant)).statusCode, 200);
    let bytes = 0;
    socket.on('data', ({ length }) => {
      bytes += length;
    });
    await once(socket, 'close');
    t.ok(bytes < body.length, `${path} is incomplete`);
  }
});

t.test('beyond its open reads, a tenant gets a 503, which the client repeats', async (t) => {
  const { baseUrl, get, stall, submit } = await setup(t, { maxOpen: 2 });
  const events = `/v1/batches/${(await submit(['a'])).batch_id}/events`;
  const socket = await stall(events, events);
  t.equal((await get('/v1/runs', 'other')).statusCode, 200);
  const statuses: number[] = [];
  const client = new SluiceClient({
    baseUrl,
    fetch: async (...request) => {
      const response = await fetch(...request);
      statuses.push(response.status);
      socket.destroy();
      return response;
    },
  });
  t.strictSame(await client.call('GET', '/v1/runs'), { runs: [] });
  t.strictSame(statuses, [503, 200]);
  const next = await stall(events);
  t.equal((await get('/v1/runs')).statusCode, 200, 'both requests of the closed connection have ended');
  next.destroy();
});

t.test('a stream of events has no turn while it waits for the database to return', async (t) => {
  const clock: Clock = { ...systemClock, sleep: (ms, signal) => systemClock.sleep(ms === 1_000 ? 60_000 : ms, signal) };
  const { database, get, stall, succeed } = await setup(t, {}, clock);
  const { batch_id } = await succeed(['a']);
  const { query } = database;
  let failures = 0;
  database.query = async (text, values, name, options) => {
    if (name !== 'batch-events') return query(text, values, name, options);
    failures += 1;
    throw new DatabaseUnavailableError(new Error('gone'));
  };
  const socket = await stall(`/v1/batches/${batch_id}/events`);
  await eventually('the stream waits', () => failures > 0);
  let status: number | undefined;
  void get('/v1/jobs').then(({ statusCode }) => (status = statusCode));
  await eventually('another read', () => status !== undefined).finally(() => socket.destroy());
  t.strictSame([status, failures], [200, 1]);
});

t.test("another tenant's read does not wait behind a tenant's queue", async (t) => {
  const { get } = await setup(t);
  let served = 0;
  const queue = Array.from({ length: 100 }, async () => {
    const { statusCode } = await get('/v1/jobs');
    served += 1;
    return statusCode;
  });
  await get('/v1/jobs', 'other');
  t.ok(served < 20, `${served} were served first`);
  t.strictSame(new Set(await Promise.all(queue)), new Set([200]));
});

t.test(
  '1,000 polls read nothing for results that their filter leaves out, and share the read of a match',
  async (t) => {
    const { read, succeed, count, putUpstream } = await setup(t, { memoryBytes: 16 * mebibyte });
    await putUpstream('rare');
    const { next_cursor } = await read('cursor=now');
    const polls = Array.from({ length: 1_000 }, () => read(`cursor=${next_cursor}&upstream=rare&wait=30`));
    const afterTwoTicks = async () => {
      const ticks = count('gather-result-news');
      await eventually('two ticks', () => count('gather-result-news') >= ticks + 2);
      return count('read-results');
    };
    const before = await afterTwoTicks();
    await succeed(['common']);
    t.equal(await afterTwoTicks(), before);
    await succeed(['match'], { upstream: 'rare' });
    t.strictSame(new Set((await Promise.all(polls)).map((page) => keysOf(page).join())), new Set(['match']));
    t.ok(count('read-results') - before < 20, `${count('read-results') - before} reads`);
  },
);

t.test('a poll that ends empty has passed the results that its filter leaves out', async (t) => {
  const { app, read, succeed, count } = await setup(t);
  const poll = read('cursor=now&queue=rare&wait=30');
  await eventually('the poll waits', () => count('gather-result-news') > 0);
  await succeed(['common']);
  const [end, ticks] = [await read('cursor=now'), count('gather-result-news')];
  await eventually('a whole tick', () => count('gather-result-news') >= ticks + 2);
  await app.app.close();
  t.strictSame(await poll, { ...end, warnings: ['there is no queue rare'] });
});

t.test("the polls of 50 tenants cause no statement of their own when another tenant's job ends", async (t) => {
  const { app, get, besidesTicks, count, submit, settle, claimAll, waiting } = await setup(t);
  const idle = Array.from({ length: 50 }, (_, nth) => get('/v1/results?cursor=now&wait=30', `idle-${nth}`));
  await submit(['first']);
  const busy = get('/v1/results?cursor=now&wait=30&upstream=api');
  await eventually('all polls wait', () => waiting() === 51);
  const claimed = await claimAll(1);
  const before = besidesTicks();
  await settle(claimed);
  t.strictSame(keysOf((await busy).json()), ['first']);
  const ticks = count('gather-result-news');
  await eventually('a whole tick', () => count('gather-result-news') >= ticks + 2);
  t.ok(besidesTicks() - before < 10, `${besidesTicks() - before} statements for the job and its reader`);
  await app.app.close();
  t.strictSame(new Set((await Promise.all(idle)).map((page) => page.json().items.length)), new Set([0]));
});

t.test('a poll that follows an empty one reads nothing for itself, and gets its result in the next tick', async (t) => {
  const sleeps = new Map<number, () => void>();
  const [tickMs, shortPollMs] = [200, 7_000];
  const clock: Clock = {
    ...systemClock,
    // The time of a poll is then exactly its `wait`.
    monotonicMs: () => 0,
    sleep: (ms, signal) =>
      ms === tickMs || ms === shortPollMs
        ? new Promise((resolve) => {
            sleeps.set(ms, resolve);
            signal?.addEventListener('abort', () => resolve());
          })
        : systemClock.sleep(ms, signal),
  };
  const { app, get, read, succeed, count } = await setup(t, {}, clock);
  const endSleep = async (ms: number) => {
    const end = await eventually(`a sleep of ${ms} ms`, () => sleeps.get(ms));
    sleeps.delete(ms);
    end();
  };
  const other = get('/v1/results?cursor=now&wait=30', 'other');
  await eventually('the ticks have begun', () => sleeps.has(tickMs));
  const first = read('cursor=now&wait=7');
  await eventually('the first poll waits', () => sleeps.has(shortPollMs));
  await endSleep(tickMs);
  await eventually('the tick has ended', () => sleeps.has(tickMs));
  await endSleep(shortPollMs);
  const cursor = `cursor=${(await first).next_cursor}`;

  const reads = () => count('number-results') + count('read-results');
  const before = reads();
  const second = read(`${cursor}&wait=7`);
  await eventually('the second poll waits', () => sleeps.has(shortPollMs));
  t.equal(reads(), before);
  await succeed(['a']);
  t.strictSame(keysOf(await read(cursor)), ['a'], 'a request that does not wait reads for itself');
  await endSleep(tickMs);
  t.strictSame(keysOf(await second), ['a']);
  await app.app.close();
  await other;
});

t.test('a poll finds a result behind more results of another tenant than one statement numbers', async (t) => {
  const { app, get, submit, database, waiting, putUpstream } = await setup(t);
  await putUpstream('api', { tenants: ['default', 'other'] });
  const later = { run_at: '2999-01-01T00:00:00Z' };
  const headers = { 'sluice-tenant': 'other' };
  const jobIds: string[] = [];
  for (const part of ['a', 'b', 'c']) {
    const { items } = await submit(
      Array.from({ length: 700 }, (_, nth) => `${part}${nth}`),
      later,
    );
    jobIds.push(...items.map(({ job_id }) => job_id!));
  }
  const payload = { defaults, items: [{ idempotency_key: 'last', ...later }] };
  const last = (await app.app.inject({ method: 'POST', url: '/v1/batches', headers, payload })).json().items[0].job_id;
  const poll = get('/v1/results?cursor=now&wait=30', 'other');
  await eventually('the poll waits', () => waiting() === 1);
  const cancel = (ids: string) => `${fn}.end_jobs(${fn}.take_waiting(${ids}), 'cancelled', 'cancelled', now())`;
  await database.query(`select ${cancel('$1')}, ${cancel('$2')}`, [jobIds, [last]]);
  t.strictSame(keysOf((await poll).json()), ['last']);
});
