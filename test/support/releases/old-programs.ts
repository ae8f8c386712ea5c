/** What an application and an operator do with the built client and command line of a release, at a service of any version. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import type { SluiceClient } from '../../../src/clients/library/index.ts';
import { numberedItems, TestClient } from '../client.ts';
import { eventually, hangMs } from '../eventually.ts';
import { startNode } from '../program.ts';
import { useUpstream } from '../upstream.ts';

export type Scene = Awaited<ReturnType<typeof openScene>>;

/**
 * Makes a batch with a succeeded, a failed and a held job, and an account whose API is down.
 * @param name of the upstream, and the prefix of all keys
 */
export async function openScene(t: Test, dist: string, baseUrl: string, name: string) {
  const built = await import(pathToFileURL(join(dist, 'client/index.js')).href);
  const client: SluiceClient = new built.SluiceClient({ baseUrl, attempts: 1 });
  const api = await useUpstream(t, {
    rules: [
      { path: '/failed', times: 1, answer: { status: 422, body: '{"message":"no such customer"}' } },
      { path: '/held', times: 1, answer: { reset: 'after_effect' } },
    ],
  });
  const shopApi = await useUpstream(t, { rules: [{ answer: { status: 503 } }] });
  await client.admin.upstreams.put(name, {
    base_url: api.url,
    allow_private_addresses: true,
    idempotency_header: 'Idempotency-Key',
    on_unknown: 'hold',
    timeout_ms: 60_000,
    retry: { max_attempts: 12, base_ms: 100, cap_ms: 1000 },
    outage: { failures: 3 },
  });
  await client.admin.rateLimits.put(name, { limit: 100, per: 1, by_partition: true, upstreams: [name] });
  await client.admin.accounts.put(name, 'shop', { base_url: shopApi.url, limits: { [name]: { limit: 50 } } });

  const items = ['succeeded', 'failed', 'held'].map((end) => ({ idempotency_key: `${name}-${end}`, path: `/${end}` }));
  const { batch_id } = await client.submitBatch({ defaults: { upstream: name }, items });
  const watcher = new TestClient(baseUrl);
  await watcher.waitForBatch(batch_id, hangMs, ({ jobs }) => jobs.succeeded! + jobs.failed! + jobs.held! === 3);
  const ofShop = await client.submitBatch({
    defaults: { upstream: name, partition_key: 'shop', path: '/orders' },
    items: numberedItems(`${name}-shop`, 4),
  });
  const isDown = async () =>
    (await client.admin.upstreams.get(name)).cooldowns.some(({ reason }) => reason === 'outage');
  await eventually('the outage', isDown);

  return {
    dist,
    name,
    client,
    batchId: batch_id,
    shopBatchId: ofShop.batch_id,
    /** Ends the outage, and retries what has not succeeded. */
    async close() {
      shopApi.unscript();
      await client.admin.upstreams.resume(name, { partitionKey: 'shop' });
      await client.retryBatch(batch_id);
      t.equal((await client.waitForEnd(batch_id)).jobs.succeeded, 3, 'the retried jobs succeed');
      t.equal((await client.waitForEnd(ofShop.batch_id)).jobs.succeeded, 4, 'the jobs of the account succeed');
      t.strictSame([...api.log.doubles(), ...shopApi.log.doubles()], []);
    },
  };
}

export async function useClient(t: Test, { client, name, batchId, shopBatchId }: Scene): Promise<void> {
  const { admin } = client;
  const states = ['succeeded', 'failed', 'held'];
  t.has(await client.waitForEnd(batchId, { endOnStop: true }), { jobs: { succeeded: 1, failed: 1, held: 1 } });
  const answers = await all(client.answers(batchId));
  t.strictSame(
    answers.map(({ state }) => state),
    states,
    'answers',
  );
  const results = [];
  for await (const { state } of client.results({ upstream: name })) if (results.push(state) === 3) break;
  t.strictSame(results.sort(), states.toSorted(), 'results');
  const failures = await client.batchFailures(batchId);
  t.strictSame(failures.map(({ state }) => state).sort(), ['failed', 'held'], 'failures');
  t.has(await client.explainJob(answers[2]!.job_id!), { state: 'held' });
  t.has(await client.getJob(answers[1]!.job_id!), { attempts: [{ status: 422 }] });
  t.has(await client.getReceipt(`${name}-succeeded`), { status: 200 });
  t.has(await client.getBatch(shopBatchId), { status: 'processing' });

  t.has(await admin.accounts.patch(name, 'shop', { limits: { [name]: { limit: 40 } } }), { partition_key: 'shop' });
  t.has(await all(admin.accounts.list(name, { order: 'troubled_first' })), [{ limits: { [name]: { limit: 40 } } }]);
  t.has(await admin.rateWindow(name, { partitionKey: 'shop' }), { partition_key: 'shop' });
  t.has(await admin.upstreams.pause(name), { paused: true });
  t.has(await admin.upstreams.put(name, { ...(await admin.upstreams.get(name)), paused: false }), { paused: false });
  t.has(await admin.rateLimits.put(name, await admin.rateLimits.get(name)), { limit: 100 });
  t.has(await all(admin.deadLetters({ upstream: name, state: 'failed' })), [{ idempotency_key: `${name}-failed` }]);
  const lists = [admin.upstreams.list(), admin.queues.list(), admin.rateWindows(), admin.workers(), admin.tenants()];
  for (const list of lists) t.not((await all<unknown>(list)).length, 0);
  const reports = [admin.overview(), admin.stats(), admin.history(), admin.deadLetterGroups()];
  await t.resolves(Promise.all([...reports, admin.auditRateWindow(name, { partitionKey: 'shop' })]), 'reports');
}

/** Retries the failed and the held job. */
export async function useCommandLine(t: Test, { dist, client, name, batchId, shopBatchId }: Scene): Promise<void> {
  const cwd = t.testdir({ 'customers.csv': 'id,name\n1,Ada\n2,Bo\n' });
  writeFileSync(join(cwd, 'items.ndjson'), JSON.stringify({ idempotency_key: `${name}-line`, body: {} }));
  async function sluice(line: string, exitCode: number, output: RegExp) {
    const args = [join(dist, 'main.js'), ...line.split(' '), '--url', client.baseUrl];
    const { code, stdout, stderr } = await startNode(t, args, { cwd }).ended;
    t.equal(code, exitCode, `sluice ${line}`, { stdout, stderr });
    t.ok(output.test(stdout), `it prints ${output}`, { stdout });
    t.notMatch(stdout + stderr, /undefined|NaN|\[object/);
  }
  await Promise.all([
    sluice(`watch ${batchId}`, 5, /held/),
    sluice(`failures ${batchId}`, 1, /no such customer/),
    sluice(`answers ${batchId} --csv --fields state,status`, 0, /succeeded,200\nfailed,422\nheld,/),
    sluice(`explain ${name}-held`, 0, /held/),
    sluice(`explain ${name}-shop-0004`, 0, new RegExp(shopBatchId)),
    sluice(`submit items.ndjson --upstream ${name} --path /lines --wait`, 0, /1 succeeded/),
    sluice(`run customers.csv --upstream ${name} --method PUT --path /customers/{id} --out done.csv`, 0, /done\.csv/),
  ]);
  t.match(readFileSync(join(cwd, 'done.csv'), 'utf8'), /1,Ada,succeeded,200.*\n2,Bo,succeeded,200/s);
  await sluice(`retry ${batchId}`, 0, /\b2\b/);
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}
