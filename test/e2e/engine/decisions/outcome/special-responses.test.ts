/**
 * Responses of well-known APIs whose status does not say what they mean, with the rules of their presets: sent by a simulated
 * upstream, judged by a real worker.
 */
import t, { type Test } from 'tap';
import type { WorkerPool } from '../../../../../src/engine/worker/worker-pool.ts';
import { definitionsOf } from '../../../../support/api-presets.ts';
import { eventually } from '../../../../support/eventually.ts';
import { defaults, type Intake, useIntake } from '../../../../support/intake.ts';
import { expectError } from '../../../../support/log.ts';
import { strictly } from '../../../../support/patterns.ts';
import { type Rule, useUpstream } from '../../../../support/upstream.ts';
import { startWorker } from '../../../../support/worker.ts';

expectError(t, /their lanes? stop/);

interface JobBody {
  readonly attempts_used: number;
  readonly throttles: number;
  readonly attempts: ReadonlyArray<Readonly<Record<string, unknown>>>;
}

interface Stage {
  readonly intake: Intake;
  readonly worker: WorkerPool;
}

/** Sends these keys to an upstream that answers so, and gives means to look at what becomes of them. */
async function call(
  t: Test,
  { intake, worker }: Stage,
  api: string,
  answers: readonly Rule[],
  keys: readonly string[],
) {
  const upstream = await useUpstream(t, { rules: answers });
  const { headers: _, ...definition } = definitionsOf(api).upstreams[api]!;
  // The simulated upstream finds its answers by the key.
  const own = { base_url: upstream.url, allow_private_addresses: true, idempotency_header: 'Idempotency-Key' };
  await intake.putUpstream(api, { ...definition, ...own });
  const items = keys.map((key) => ({ idempotency_key: `${api}-${key}` }));
  const { body } = await intake.post({ defaults: { ...defaults, upstream: api }, items });
  worker.wake();
  const batch = `/v1/batches/${body.batch_id}`;
  const read = async () =>
    (await intake.get<{ status: string; held_by: object | null; jobs: { running: number } }>(batch)).body;
  return {
    upstream,
    read,
    end: () => eventually('the end', async () => (await read()).status === 'completed'),
    job: async (n: number) => (await intake.get<JobBody>(`/v1/jobs/${body.items[n]?.job_id}`)).body,
    cooldowns: async () =>
      (await intake.get<{ cooldowns: { until: string; at: string }[] }>(`/admin/upstreams/${api}`)).body.cooldowns,
    items: async () => (await intake.get<{ items: object[] }>(`${batch}/items`)).body.items,
    resume: async () => {
      await intake.app.app.inject({ method: 'POST', url: `${batch}/resume` });
      worker.wake();
    },
  };
}

const reply = (key: string, status: number, body: object, times = 1): Rule => ({
  key,
  times,
  answer: { status, body: JSON.stringify(body), effect: false },
});

t.test('one worker, and an upstream for each API', async (t) => {
  const intake = await useIntake(t);
  const stage = { intake, worker: await startWorker(t, { connectionString: intake.connectionString, concurrency: 2 }) };

  t.test('Shopify throttles with a 200', async (t) => {
    const throttled = { errors: [{ message: 'Throttled', extensions: { code: 'THROTTLED' } }] };
    const refused = { errors: [{ message: "Field 'nme' doesn't exist on type 'Product'" }] };
    const answers = [reply('shopify-good', 200, throttled), reply('shopify-bad', 200, refused)];
    const { job, end, items } = await call(t, stage, 'shopify', answers, ['good', 'bad']);
    await end();
    const { attempts, ...good } = await job(0);
    t.match(good, strictly({ state: 'succeeded', attempts_used: 1, throttles: 1 }));
    t.match(
      attempts,
      strictly([
        { outcome: 'throttled', charged: 'throttle', status: 200, rule: 3, retry_after_ms: 1_000 },
        { outcome: 'success', rule: null },
      ]),
    );
    t.match((await job(1)).attempts, strictly([{ outcome: 'rejected', rule: 10 }]));
    t.match(
      await items(),
      strictly([{ message: null }, { job_state: 'failed', response_status: 200, message: /doesn't exist/ }]),
    );
  });

  t.test("GitHub's 403 for a spent quota closes the API; any other 403 fails the job", async (t) => {
    const message = 'You have exceeded a secondary rate limit. Please wait a few minutes before you try again.';
    const forbidden = 'Resource not accessible by integration';
    const answers = [reply('github-a', 403, { message: forbidden }), reply('github-b', 403, { message })];
    const { job, items, cooldowns } = await call(t, stage, 'github', answers, ['a', 'b']);
    await eventually('both answers', async () => (await job(0)).attempts.length + (await job(1)).attempts.length === 2);
    const [cooldown] = await cooldowns();
    t.match(cooldown, strictly({ state: 'cooling', reason: 'throttled', status: 403 }));
    t.equal(Math.round((Date.parse(cooldown!.until) - Date.parse(cooldown!.at)) / 1000), 60);
    t.match(await items(), strictly([{ job_state: 'failed', message: forbidden }, { message: null }]));
    t.match(
      await job(1),
      strictly({ state: 'ready', attempts_used: 0, throttles: 1, attempts: [{ rule: 2, message }] }),
    );
  });

  t.test("OpenAI's insufficient_quota stops the lane instead of being retried", async (t) => {
    const error = { message: 'You exceeded your current quota, please check your plan.', code: 'insufficient_quota' };
    const keys = Array.from({ length: 8 }, (_, n) => String(n));
    const spent = keys.map((key) => reply(`openai-${key}`, 429, { error }));
    const { upstream, job, read, resume, end } = await call(t, stage, 'openai', spent, keys);
    await eventually('the stop', async () => (await read()).held_by !== null);
    await eventually('the claimed jobs to be back', async () => (await read()).jobs.running === 0);
    const held_by = { reason: 'stopped', upstream: 'openai', status: 429, message: error.message };
    t.match(await read(), strictly({ held_by, eta: null, jobs: { ready: 8 } }));
    const calls = upstream.log.requests.length;
    t.ok(calls <= 3, `${calls} calls: those in flight, and one other job`);
    t.match(
      await job(0),
      strictly({ state: 'ready', attempts_used: 0, throttles: 0, attempts: [{ rule: 1, charged: 'none' }] }),
    );
    upstream.script({ answer: {} });
    await resume();
    await end();
  });

  t.test('a 529 says that the API is overloaded for all: it is a throttle', async (t) => {
    const overloaded = reply('anthropic-a', 529, { error: { type: 'overloaded_error' } });
    const { job, end } = await call(t, stage, 'anthropic', [overloaded], ['a']);
    await end();
    t.match(
      await job(0),
      strictly({ attempts_used: 1, throttles: 1, attempts: [{ status: 529, charged: 'throttle' }, {}] }),
    );
  });

  t.test('monday.com says in a 200 how long to wait, and Salesforce in a 403 that its quota is used', async (t) => {
    const extensions = { code: 'COMPLEXITY_BUDGET_EXHAUSTED', retry_in_seconds: 1 };
    const spent = reply('monday-a', 200, { errors: [{ message: 'Complexity budget exhausted', extensions }] });
    const monday = await call(t, stage, 'monday', [spent], ['a']);
    await monday.end();
    t.match(await monday.job(0), strictly({ throttles: 1, attempts: [{ rule: 1, retry_after_ms: 1_000 }, {}] }));
    const full = [{ message: 'ConcurrentPerOrgLongTxn Limit exceeded.', errorCode: 'REQUEST_LIMIT_EXCEEDED' }];
    const salesforce = await call(t, stage, 'salesforce', [reply('salesforce-a', 403, full)], ['a']);
    await eventually('the answer', async () => (await salesforce.job(0)).attempts.length === 1);
    t.match(await salesforce.job(0), strictly({ state: 'ready', throttles: 1, attempts: [{ rule: 1 }] }));
  });
});
