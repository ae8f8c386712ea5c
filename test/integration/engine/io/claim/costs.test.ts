/** A job can cost something else under each rate limit: given with the item, estimated from its body, or its one `cost`. */
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { costsOf } from '../../../../../src/engine/decisions/items/estimate-cost.ts';
import { algorithmNames } from '../../../../../src/engine/model/windows/rate-window.ts';
import { type Claims, neverLeft, useApiClaims, type useClaims } from '../../../../support/claims.ts';
import { createTestDatabase } from '../../../../support/database.ts';
import { strictly } from '../../../../support/patterns.ts';

const second = 1_000_000;

/** 100 calls and 1,000 tokens a second. */
async function useTokens(test: Parameters<typeof useClaims>[0], tokens: object = {}): Promise<Claims> {
  const store = await useApiClaims(test, { max: 1 });
  await store.putLimit('calls', { limit: 100, per: 1, upstreams: ['api'] });
  await store.putLimit('tokens', { limit: 1_000, per: 1, upstreams: ['api'], ...tokens });
  // What is stored from now on is older than the time of the test.
  await store.setClock((await store.clockUs()) + 60 * second);
  return store;
}

async function used({ database }: Claims): Promise<Record<string, number>> {
  const rows = await database.query<{ name: string; used: number }>(
    `select limit_name || partition_key as name, used from sluice.rate_windows order by 1`,
  );
  return Object.fromEntries(rows.map((row) => [row.name, row.used]));
}

t.test('each window is charged what the job costs there, and the first that is full closes the lane', async (t) => {
  const store = await useTokens(t);
  await store.addJobs({ count: 9, costs: { tokens: 300 } });
  await store.addJobs({ count: 3, partitionKey: 'plain', cost: 2 });
  const jobs = await store.claimAll(32);
  const plain = jobs.filter((job) => job.partitionKey === 'plain').length;
  t.same(await used(store), { calls: 3 + 2 * plain, tokens: 900 + 2 * plain });
  t.equal(jobs.length, 3 + plain, 'a fourth expensive job has no room');
  await store.setClock((await store.clockUs()) + 1.2 * second);
  t.equal(
    (await store.claimAll(32)).filter((job) => job.partitionKey === null).length,
    3,
    'the next window has room for 3',
  );
});

t.test('a cost is compared with the limit that it is for', async (t) => {
  const store = await useTokens(t);
  await store.addJobs({ count: 1, partitionKey: 'fits', cost: 500, costs: { calls: 1 } });
  await store.addJobs({ count: 1, partitionKey: 'never', costs: { tokens: 1_001 } });
  t.same(
    (await store.claimAll(4)).map((job) => job.partitionKey),
    ['fits'],
  );
  t.same(await store.database.query('select state, reason from sluice.done_jobs'), [
    { state: 'failed', reason: 'cost_exceeds_limit' },
  ]);
});

t.test('windows of partitions are charged by themselves, and an unused permit gives back what it took', async (t) => {
  const store = await useTokens(t, { by_partition: true });
  for (const partitionKey of ['a', 'b']) await store.addJobs({ count: 4, partitionKey, costs: { tokens: 400 } });
  const jobs = await store.claimAll(32);
  t.same(await used(store), { calls: 4, tokensa: 800, tokensb: 800 });
  await store.settle(jobs.slice(0, 1), neverLeft);
  t.same(Object.values(await used(store)).sort(), [3, 400, 800]);
  t.equal((await store.claimAll(32)).length, 1, 'its room is used again');
});

t.test('a limit that learns to estimate counts the jobs that wait already', async (t) => {
  const store = await useTokens(t);
  await store.addJobs({ count: 5, body: JSON.stringify({ text: 'x'.repeat(382), max_tokens: 300 }) });
  await store.putLimit('tokens', {
    limit: 1_000,
    per: 1,
    upstreams: ['api'],
    cost_from: { bytes_per_unit: 4, add: ['/max_tokens'] },
  });
  t.equal((await store.claimAll(32)).length, 2, '403 tokens each');
  t.same(await used(store), { calls: 2, tokens: 806 });
});

t.test('an answer that tells the cost corrects the count where the start was counted', async (t) => {
  for (const algorithm of algorithmNames) {
    const period = algorithm === 'calendar_window' ? { calendar: 'month', slack_ms: 0 } : { per: 60 };
    const burst = algorithm === 'token_bucket' ? { burst: 1_000 } : {};
    const own = { ...period, ...burst, algorithm, per: undefined, ...period, settle_from: ['/usage/total'] };
    const store = await useTokens(t, JSON.parse(JSON.stringify(own)));
    await store.addJobs({ count: 10, costs: { tokens: 400 } });
    const jobs = await store.claimAll(32);
    t.equal(jobs.length, 2, algorithm);
    t.same(jobs[0]!.settleFrom, { tokens: ['/usage/total'] });
    await store.settle(jobs.slice(0, 1), { costs: { tokens: 100 } });
    t.match(await used(store), strictly({ tokens: 500 }), 'the unused part is given back');
    const [third] = await store.claimAll(32);
    t.match(await used(store), strictly({ calls: 3, tokens: 900 }), 'and used at once');
    await store.settle([third!], { costs: { tokens: 2_000_000_000 } });
    t.match(await used(store), strictly({ tokens: 2_000_000_500 }), 'more is charged in full');
    await store.settle(jobs.slice(1));
    t.match(await used(store), strictly({ tokens: 2_000_000_500 }), 'without an answer about it the estimate stays');
  }
});

t.test('tenants take turns by the scarcer quota', async (t) => {
  const store = await useTokens(t);
  await store.addJobs({ count: 40, tenant: 'large', costs: { tokens: 100 } });
  await store.addJobs({ count: 400, tenant: 'small', costs: { tokens: 10 } });
  let [large, small] = [0, 0];
  for (let round = 0; round < 4; round += 1) {
    for (const job of await store.claimAll(32)) {
      if (job.tenant === 'large') large += 100;
      else small += 10;
    }
    await store.setClock((await store.clockUs()) + 1.2 * second);
  }
  t.ok(large + small >= 3_600, `${large + small} of 4000 tokens are used`);
  t.ok(Math.max(large, small) <= 1.5 * Math.min(large, small), `${large} and ${small} tokens`);
});

t.test('a base64 file counts as per_file, and text by its length', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  const bytes = Buffer.alloc(30_000, 'fbffbf41', 'hex');
  const data = bytes.toString('base64');
  const url = `data:image/jpeg;base64,${data}`;
  const cost_from = { bytes_per_unit: 1_000, per_file: 500 };
  const estimate = (body: string, bodyIsText = false) =>
    costsOf({ costs: null, body, bodyIsText }, [{ name: 'tokens', cost_from }])!.tokens;
  const json = JSON.stringify;
  const cases: Record<string, [body: string, cost: number]> = {
    'data URLs': [json({ image_url: { url }, images: [url, url] }), 1_501],
    OpenAI: [json([{ input_audio: { data, format: 'wav' } }, { file: { file_data: data } }]), 1_001],
    'Anthropic, indented': [json({ source: { type: 'base64', data } }, null, 2), 501],
    'Gemini, URL-safe': [json({ inlineData: { data: bytes.toString('base64url') } }), 501],
    escapes: [json({ url, data }).replaceAll('/', '\\/').replaceAll('+', '\\u002B'), 1_001],
    lines: [json({ data: data.replace(/.{60}/g, '$&\n') }), 501],
    'a generated picture': [json({ input: [{ type: 'image_generation_call', result: data }] }), 501],
    'a list of pictures': [json({ images: [data, data], b64_json: data }), 1_501],
    'a digest': [json({ sha512: 'a'.repeat(128), result: data.slice(0, 254) }), 1],
    'hex digits': [json({ result: bytes.toString('hex') }), 61],
    'encrypted reasoning': [json({ encrypted_content: data }), 41],
    'a text document': [json({ source: { type: 'text', data: 'one\n'.repeat(8_000) } }), 41],
    'base64 as a prompt': [json({ content: data }), 41],
    'JSON in a prompt': [json({ content: json({ url, data }) }), 81],
  };
  for (const [name, [body, cost]] of Object.entries(cases)) {
    const [said] = await database.query(`select ${fn}.estimate_cost($1, $2) as cost`, [cost_from, Buffer.from(body)]);
    t.same([estimate(body), estimate(json(body), true), said!.cost], Array(3).fill(cost), name);
  }
  t.equal(estimate(json({ data: data.repeat(800) })), 501, 'a file of 32 MB');
});
