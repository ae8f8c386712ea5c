/**
 * The program that the manual of 1.9.0 gave its users to copy, against the real service and an API without idempotency keys.
 * The tests give it their own files, client and date, so that it can crash at each step.
 */

import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { retentionRound } from '../../../../src/features/retention/retention.ts';
import { adminKey, useComposedService } from '../../../support/composed-service.ts';
import { fences, readDocument } from '../../../support/documents.ts';
import { sendJson, startRecordingApi } from '../../../support/recording-api.ts';
import { syncHere } from '../../../support/sync.ts';

const program = readFileSync(new URL('../../../support/releases/sync-program.txt', import.meta.url), 'utf8');
const upstream = {
  allow_private_addresses: true,
  idempotency_header: null,
  retry: { for_s: 3600 },
  rules: [{ method: 'DELETE', status: 404, then: 'success' }],
};
const AsyncFunction = Object.getPrototypeOf(async () => undefined).constructor;
const crash = new Error('the program has crashed');

/** By SKU. */
type Prices = Record<string, number>;

async function setup(t: Test) {
  const { client, database } = await useComposedService(t, {}, { SLUICE_STRICT: 'true' });
  const products = new Map<number, { sku: string; price: number }>();
  /** What happens to the next call for a SKU. */
  const faults = new Map<string, 'loses_response' | 'loses_call'>();
  const calls: string[] = [];
  let lastId = 0;
  const api = await startRecordingApi(t, (response, { method, url, body }) => {
    const id = method === 'POST' ? ++lastId : Number(url.split('/')[2]);
    if (method !== 'POST' && !products.has(id)) return sendJson(response, 404, {});
    const product = method === 'DELETE' ? products.get(id) : JSON.parse(body);
    calls.push(`${method} ${product.sku}`);
    const fault = faults.get(product.sku);
    faults.delete(product.sku);
    if (fault === 'loses_call') return response.destroy();
    if (product.price <= 0) return sendJson(response, 422, { message: 'bad price' });
    if (method === 'DELETE') products.delete(id);
    else products.set(id, product);
    return fault === 'loses_response' ? response.destroy() : sendJson(response, 200, { id });
  });
  await client.admin.upstreams.put('catalog', { ...upstream, base_url: api.url });

  /** One installation of the program. Its SKUs begin with `prefix`, so that several can share the API. */
  function install(prefix = '', synced: Prices = {}) {
    const files = new Map<string, string>();
    const stored = () => [...products.values()].filter(({ sku }) => sku.startsWith(prefix));
    const listed = (prices: Prices) => Object.entries(prices).map(([sku, price]) => ({ sku: prefix + sku, price }));
    const sorted = (list: object[]) => list.map((product) => JSON.stringify(product)).sort();
    const sent = {};
    for (const body of listed(synced)) {
      products.set(++lastId, body);
      sent[body.sku] = { id: lastId, body };
    }
    if (listed(synced).length > 0) files.set('state.json', JSON.stringify({ sent, open: {}, batches: [] }));
    return {
      files,
      assertSynced: (prices: Prices, name: string) => t.strictSame(sorted(stored()), sorted(listed(prices)), name),
      async run(prices: Prices, { crashAt = -1, day = 0 } = {}) {
        files.set('products.json', JSON.stringify(listed(prices)));
        const result = { steps: 0, exitCode: 0, errors: [] as string[] };
        const step = () => {
          if (result.steps++ === crashAt) throw crash;
        };
        const request =
          (method: string) =>
          async (...args: unknown[]) => {
            step();
            const response = await client[method](...args);
            step();
            return response;
          };
        const globals = {
          randomUUID,
          existsSync: (file: string) => files.has(file),
          readFileSync: (file: string) => files.get(file),
          writeFileSync(file: string, text: string) {
            files.set(file, text.slice(0, 10));
            step();
            files.set(file, text);
          },
          renameSync(from: string, to: string) {
            step();
            files.set(to, files.get(from));
            step();
          },
          SluiceClient: class {
            submitBatch = request('submitBatch');
            waitForEnd = request('waitForEnd');
            getJob = request('getJob');
            dismissJob = request('dismissJob');
            async *answers(batchId: string) {
              for await (const answer of client.answers(batchId)) {
                yield answer;
                step();
              }
            }
          },
          Date: { now: () => day * 86_400_000 },
          console: { log: () => undefined, error: (line: string) => result.errors.push(line) },
          process: result,
        };
        const code = program.replaceAll(/^import .*$/gm, '');
        await new AsyncFunction(...Object.keys(globals), code)(...Object.values(globals));
        return result;
      },
    };
  }

  /** As if more than seven days had passed. Returns the number of forgotten keys. */
  async function expireKeys() {
    let count = 0;
    for await (const { keys } of retentionRound(database, { retentionDays: 30, keyRetentionDays: 0 }, 1000))
      count += keys;
    return count;
  }

  return { client, products, faults, calls, install, expireKeys };
}

t.test("the changelog's commands adopt its records, and create none again", async (t) => {
  const { client, calls, install } = await setup(t);
  const { run, files, assertSynced } = install();
  await run({ mug: 8, pot: 30 });
  const source = JSON.stringify(Object.entries({ mug: 9, pot: 30, cup: 4 }).map(([sku, price]) => ({ sku, price })));
  const cwd = t.testdir({ 'package.json': '{}', 'state.json': files.get('state.json'), 'products.json': source });
  const { text } = fences(readDocument('CHANGELOG.md')).find(({ text }) => text.includes('state.json'));
  const [convert, sync] = text.trim().split('\n');
  execFileSync('sh', ['-c', convert], { cwd });
  const args = sync
    .split(' ')
    .slice(3)
    .map((word) => (word.includes('.') ? join(cwd, word) : word));
  calls.length = 0;
  t.equal((await syncHere(args, { baseUrl: client.baseUrl, apiKey: adminKey })).code, 0);
  t.strictSame(calls.sort(), ['POST cup', 'PUT mug', 'PUT pot']);
  assertSynced({ mug: 9, pot: 30, cup: 4 }, 'each product exists once');
});

t.test('twelve nights send only the changes, and end with the records of the source', async (t) => {
  const { calls, install, expireKeys } = await setup(t);
  const { run, assertSynced } = install();
  let day = 0;
  async function night(prices: Prices, expected: string[], exitCode = 0) {
    const result = await run(prices, { day: ++day });
    t.strictSame([calls.splice(0).sort(), result.exitCode], [expected, exitCode], `night ${day}`);
    if (exitCode === 0) assertSynced(prices, `the API after night ${day}`);
  }
  await night({ mug: 8, pot: 30, cup: 4 }, ['POST cup', 'POST mug', 'POST pot']);
  await night({ mug: 8, pot: 30, cup: 4 }, []);
  await night({ mug: 9, pot: 30, cup: 4 }, ['PUT mug']);
  await night({ mug: 8, pot: 30, cup: 4 }, ['PUT mug']);
  await night({ mug: 8, pot: 30, jug: -1 }, ['DELETE cup', 'POST jug'], 1);
  await night({ mug: 8, pot: 30, jug: 12 }, ['POST jug']);
  // The fifth step follows the submission.
  await t.rejects(run({ mug: 8, pot: 30, jug: 12, pan: 20 }, { day: ++day, crashAt: 4 }), crash);
  await night({ mug: 8, pot: 30, jug: 12, pan: 21 }, ['POST pan', 'PUT pan']);
  t.ok(await expireKeys(), 'keys have expired');
  await night({ mug: 8, pot: 30, jug: 12, pan: 21 }, []);
  await night({ mug: 8, pot: -1, jug: 12, pan: 21, cup: 4 }, ['POST cup', 'PUT pot'], 1);
  await night({ mug: 8, pot: 30, jug: 12, pan: 21, cup: 4 }, []);
  await night({ mug: 9, pot: 30, pan: 21, cup: 4 }, ['DELETE jug', 'PUT mug']);
  t.equal(day, 12);
});

t.test('after a crash at any step, the next run repairs the API, also after the keys have expired', async (t) => {
  const { client, install, expireKeys } = await setup(t);
  const before = { mug: 8, pot: 30 };
  const during = { mug: 9, cup: 4, pan: 20, jug: -1 };
  // A price and a deleted product return, one new product changes and one stays, and the bad one is corrected.
  const after = { mug: 8, pot: 30, cup: 5, pan: 20, jug: 12 };
  const { steps } = await install('control-', before).run(during);
  t.ok(steps > 10);
  const cases = Array.from({ length: steps }, (_, crashAt) => install(`${crashAt}-`, before));
  await Promise.all(cases.map(({ run }, crashAt) => t.rejects(run(during, { crashAt }), crash)));
  for await (const { batch_id } of client.listBatches()) await client.waitForEnd(batch_id);
  t.ok(await expireKeys(), 'keys have expired');
  await Promise.all(cases.map(({ run }) => run(after, { day: 10 })));
  for (const [step, { assertSynced }] of cases.entries()) assertSynced(after, `after a crash at step ${step}`);
});

t.test('a held create stops only its own product, until a person decides it', async (t) => {
  const { client, products, faults, calls, install } = await setup(t);
  const { run, assertSynced } = install();
  faults.set('mug', 'loses_response').set('pot', 'loses_call').set('jug', 'loses_call');
  await run({ mug: 8, pot: 30, jug: -1, cup: 4 });
  calls.length = 0;
  const prices = { mug: 9, pot: 31, jug: 12, cup: 5 };
  const { exitCode, errors } = await run(prices);
  t.strictSame([exitCode, errors.length, calls], [1, 3, ['PUT cup']]);

  const jobs: Record<string, { job_id: string; idempotency_key: string }> = {};
  for await (const job of client.listJobs({ state: 'held' })) jobs[job.idempotency_key.split(':')[1]] = job;
  const [id] = [...products].find(([, { sku }]) => sku === 'mug');
  await client.putReceipt(jobs.mug.idempotency_key, { body: { id } });
  await client.retryJob(jobs.pot.job_id);
  await client.cancelJob(jobs.jug.job_id);
  t.match((await run(prices)).errors.join('\n'), /^product:jug:.*$/, 'a cancel does not end the doubt');
  await client.dismissJob(jobs.jug.job_id);
  await run(prices);
  assertSynced(prices, 'all are decided');
});

t.test('the program stops at a batch that Sluice may have forgotten, and goes on after the repair', async (t) => {
  const { client, products, calls, install } = await setup(t);
  const { run, files, assertSynced } = install();
  await t.rejects(run({ mug: 8 }, { crashAt: 4 }), crash);
  for await (const { batch_id } of client.listBatches()) await client.waitForEnd(batch_id);
  await t.rejects(run({ mug: 8 }, { day: 29 }), /may have forgotten/);
  t.strictSame(calls, ['POST mug']);
  const sent = { mug: { id: [...products.keys()][0], body: {} } };
  files.set('state.json', JSON.stringify({ ...JSON.parse(files.get('state.json')), sent, open: {} }));
  await run({ mug: 8 }, { day: 29 });
  assertSynced({ mug: 8 }, 'the mug exists once');
});

t.test('an empty source deletes nothing, and an item that Sluice rejects blocks nothing', async (t) => {
  const { install } = await setup(t);
  const { run, assertSynced } = install();
  const { exitCode, errors } = await run({ mug: 8, 'line\nbreak': 1 });
  t.strictSame([exitCode, errors.length], [1, 1]);
  await t.rejects(run({}), /empty source/);
  t.equal((await run({ mug: 8 })).exitCode, 0);
  assertSynced({ mug: 8 }, 'the mug remains');
});
