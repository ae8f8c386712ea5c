/** What enters the feed of results, and that a reader misses none of it. The service has one connection. */

import t from 'tap';
import { type ResultOptions, type ResultPage, SluiceClient } from '../../../../src/clients/library/index.ts';
import { fn } from '../../../../src/db/functions.ts';
import { withOwnClient } from '../../../../src/db/own-client.ts';
import { heldUnknown, waitsForALock } from '../../../support/claims.ts';
import { keysOf, useFeed } from '../../../support/feed.ts';
import { backsOff } from '../../../support/ordered-jobs.ts';
import { tenantClient } from '../../../support/tenants.ts';
import { withKeys } from '../../../support/with-keys.ts';

t.test('a result has the fields of its item and its answer', async (t) => {
  const { succeed, read, send } = await useFeed(t);
  const { batch_id, items } = await succeed(['a'], { partition_key: 'p', ordering_key: 'o', metadata: { id: 7 } });
  const { job_id } = items[0]!;
  const page = await read();
  t.strictSame(page.items, [
    {
      cursor: page.next_cursor,
      at: (await send<{ ended_at: string }>('GET', `/v1/jobs/${job_id}`)).ended_at,
      job_id,
      batch_id,
      idempotency_key: 'a',
      upstream: 'api',
      queue: 'default',
      partition_key: 'p',
      ordering_key: 'o',
      metadata: { id: 7 },
      state: 'succeeded',
      reason: null,
      in_doubt: false,
      evidence: 'response',
      erased_at: null,
      status: 200,
      message: null,
      suspect: null,
      complete: true,
      headers: {},
      body: 'ok',
    },
  ]);
  t.strictSame(await read('cursor=now'), { items: [], next_cursor: page.next_cursor });
});

t.test('an open transaction delays no later result, and its own follows when it commits', async (t) => {
  const { connectionString, submit, succeed, news } = await useFeed(t);
  const { items } = await submit(['slow'], { run_at: '2999-01-01T00:00:00Z' });
  await withOwnClient(connectionString, 'other', async (other) => {
    await other.query('begin');
    await other.query(`select ${fn}.end_jobs(${fn}.take_waiting($1), 'cancelled', 'cancelled', now())`, [
      [items[0]!.job_id],
    ]);
    await succeed(['fast']);
    t.strictSame(await news(), ['fast succeeded']);
    await other.query('commit');
  });
  t.strictSame(await news(), ['slow cancelled']);
  t.strictSame(await news(), []);
});

t.test('two readers that number results at once give each result a position of its own', async (t) => {
  const feed = await useFeed(t, { max: 2 });
  await feed.succeed(['first']);
  await withOwnClient(feed.connectionString, 'other', async (other) => {
    await other.query('begin');
    await other.query(`select ${fn}.number_results(100)`);
    await feed.succeed(['second']);
    // Without the lock, this reader would count on from the position that it saw before it waited.
    const page = feed.read();
    await waitsForALock(feed);
    await other.query('commit');
    t.strictSame(keysOf(await page), ['first', 'second']);
  });
});

t.test('a cancel, a hold after a retry and a receipt each add a result; a late reader gets the last', async (t) => {
  const { submit, succeed, send, settle, claimAll, news, read } = await useFeed(t);
  const job = `/v1/jobs/${(await submit(['a'])).items[0]!.job_id}`;
  await send('POST', `${job}/cancel`);
  t.strictSame(await news(), ['a cancelled']);
  await send('POST', `${job}/retry`);
  t.strictSame(keysOf(await read()), [], 'the job waits again');
  await settle(await claimAll(1), heldUnknown);
  t.strictSame(await news(), ['a held']);
  await succeed(['a', 'b']);
  await send('PUT', '/v1/receipts?key=a', {});
  t.strictSame(await news(), ['b succeeded', 'a succeeded']);
  t.strictSame(keysOf(await read()), ['b', 'a']);
  t.strictSame(keysOf(await read('limit=1')), ['b']);
});

t.test('a tenant gets only its own results, and cannot use the cursor of another', async (t) => {
  const feed = await useFeed(t);
  await feed.putUpstream('api', { tenants: ['default', 'acme'] });
  const acme = await tenantClient(feed, 'acme');
  await acme.send('POST', '/v1/batches', {
    body: { items: [{ idempotency_key: 'theirs', upstream: 'api', path: '/' }] },
  });
  await feed.succeed(['ours']);
  const { body } = await acme.send<ResultPage>('GET', '/v1/results');
  t.strictSame(keysOf(body), ['theirs']);
  for (const query of ['', 'upstream=api', 'queue=default', 'upstream=api&queue=default']) {
    t.strictSame(keysOf(await feed.read(query)), ['ours'], query);
  }
  for (const cursor of [body.next_cursor, '', 'x']) await t.rejects(feed.read(`cursor=${cursor}`), /^400 /);
});

t.test('a filter with an unknown name gets a warning, which the client reports once', async (t) => {
  const { app, read, succeed, putUpstream } = await useFeed(t);
  await putUpstream('crm');
  t.equal((await read('upstream=crm&queue=default')).warnings, undefined);
  const warnings = ['there is no upstream crn (did you mean "crm"?)', 'there is no queue mail'];
  t.strictSame((await read('upstream=crn&queue=mail')).warnings, warnings);

  const baseUrl = await app.app.listen({ port: 0, host: '127.0.0.1' });
  const withoutWait: typeof fetch = (url, init) => fetch(String(url).replace(/wait=\d+/, 'wait=0'), init);
  const client = new SluiceClient({ baseUrl, fetch: withoutWait });
  const readTwoPages = (options: ResultOptions) => {
    let pages = 0;
    const onCursor = async () => {
      if (++pages === 2) throw new Error('enough');
      await succeed([crypto.randomUUID()]);
    };
    return t.rejects(client.results({ upstream: 'crn', onCursor, ...options }).next(), /enough/);
  };
  const emitted = t.capture(process, 'emitWarning');
  const given: unknown[] = [];
  await readTwoPages({ onWarning: (warning) => given.push(warning) });
  t.strictSame([given, emitted()], [[warnings[0]], []]);
  await readTwoPages({});
  t.strictSame(
    emitted().map(({ args }) => args[0]),
    [`Sluice's results: ${warnings[0]}`],
  );
});

t.test('each result that is no success says why', async (t) => {
  const { database, submit, send, settle, claimAll, read } = await useFeed(t);
  const call = async (key: string, row: Parameters<typeof settle>[1], fields = {}) => {
    const { items } = await submit([key], fields);
    await settle(await claimAll(1), { excerpt: null, ...row });
    return items[0]!.job_id;
  };
  await call('lost', { ...heldUnknown, error: 'the connection was reset' });
  await call('broken', { ...heldUnknown, outcome: 'error', status: 500, excerpt: '{"error":"boom"}' });
  await call('silent', { ...heldUnknown, outcome: 'error', status: 502 });
  await send('POST', `/v1/jobs/${await call('cancelled', backsOff)}/cancel`);
  const newest = { method: 'PUT', ordering_key: 'o', supersede: true };
  await submit(['old'], newest);
  const successor = await call('new', backsOff, newest);
  await submit(['late'], { expires_at: '2999-01-01T00:00:00Z' });
  await database.query(`update sluice.ready_jobs set expires_at = 'epoch'`);
  await claimAll(1);
  await send('PUT', '/admin/upstreams/api', { ...withKeys, base_url: 'https://moved.example.test' });
  t.strictSame(
    (await read()).items.map(({ idempotency_key, status, message }) => [idempotency_key, status, message]).sort(),
    [
      ['broken', 500, 'boom'],
      ['cancelled', null, 'it was cancelled; its last call: the API answered 500'],
      ['late', null, 'its expires_at has passed'],
      ['lost', null, 'the connection was reset'],
      [
        'new',
        500,
        'base_url, idempotency_header or key_format has changed since it was sent; its last call: the API answered 500',
      ],
      ['old', null, `the job ${successor} has superseded it`],
      ['silent', 502, 'the API answered 502'],
    ],
  );
});
