/** Cases of the presets that run through a worker, and what the presets count as tokens. `cases.test.ts` judges all cases. */
import t from 'tap';
import { costsOf } from '../../../src/engine/decisions/items/estimate-cost.ts';
import { definitionsOf } from '../../support/api-presets.ts';
import { expectError } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { answerOf, presetCases } from '../../support/preset-cases.ts';
import { type SentJob, usePresetStage } from '../../support/preset-stage.ts';
import { useStrictApi } from '../../support/strict-api.ts';

expectError(t, /their lanes? stop/);

/** One case for each result, and its job once the response is recorded. The second response is a 200. */
const samples = [
  ['anthropic', 'a complete stream', { state: 'succeeded', charged: ['attempt'] }],
  ['amazon', 'an invalid listing in a 200', { state: 'failed', charged: ['attempt'] }],
  ['hubspot', 'a batch of which a part was written', { state: 'held', charged: ['attempt'] }],
  ['gemini', 'an overload in a stream', { state: 'succeeded', charged: ['attempt', 'attempt'] }],
  ['github', 'RATE_LIMITED in a 200', { state: 'ready', charged: ['throttle'] }],
  ['meta', 'an expired token', { state: 'ready', charged: ['none'] }],
] as const;

const answered = ({ attempts }: SentJob) => attempts[0]?.status !== undefined;

t.test('one worker, and an API for each response', async (t) => {
  const { define, send } = await usePresetStage(t);
  const cases = presetCases();
  const body = { name: 'a' };

  for (const [preset, when, expected] of samples) {
    const sample = cases.find((each) => each.preset === preset && each.when === when)!;
    const { upstream, method, status, headers, then } = sample;
    t.test(`${preset}: after ${when}, the job is ${then}`, async (t) => {
      const api = await useStrictApi(t, upstream, [{ status, headers, body: answerOf(sample).excerpt }]);
      await define(upstream, api.url, { retry: { base_ms: 1 } });
      const job = await send({ upstream, method, body }, expected.state === 'ready' ? answered : undefined);
      t.strictSame({ state: job.state, charged: job.attempts.map(({ charged }) => charged) }, expected);
      t.equal(api.accepted.length, expected.charged.length);
    });
  }

  t.test('stripe: a 409 after a lost response spends no attempt, so the charge is recorded', async (t) => {
    const api = await useStrictApi(t, 'stripe', [{ status: 'lost' }, { status: 409 }]);
    await define('stripe', api.url, { retry: { base_ms: 1, max_attempts: 2 } });
    t.match(
      await send({ upstream: 'stripe', body }),
      strictly({ state: 'succeeded', attempts: [{}, { status: 409 }, {}] }),
    );
  });

  t.test('xero: a repeat that would come after six minutes is held', async (t) => {
    const api = await useStrictApi(t, 'xero', [{ status: 504, headers: { 'retry-after': '361' } }]);
    await define('xero', api.url);
    t.match(await send({ upstream: 'xero', body }, answered), strictly({ state: 'held' }));
  });
});

const estimates = (preset: string, body: object) =>
  costsOf(
    { costs: null, body: JSON.stringify(body), bodyIsText: false },
    Object.entries(definitionsOf(preset).rate_limits).map(([name, limit]) => ({ name, ...limit })),
  );

t.test('OpenAI: a prompt of 40 KB counts 10,000 tokens, and each name of the output limit counts', async (t) => {
  const tokens = (body: object) => Math.round(estimates('openai', body)!['openai-tokens']! / 100) * 100;
  const input = 'x'.repeat(40_000);
  t.equal(tokens({ input }), 10_000, 'embeddings');
  for (const name of ['max_tokens', 'max_completion_tokens', 'max_output_tokens']) {
    t.equal(tokens({ input, [name]: 2_000 }), 12_000, name);
  }
});

t.test('Anthropic: max_tokens does not count, and a picture of 70 KB is accepted', async (t) => {
  const { intake } = await usePresetStage(t);
  const { rate_limits } = definitionsOf('anthropic');
  await intake.putUpstream('anthropic', { paused: true });
  for (const [name, limit] of Object.entries(rate_limits)) await intake.putLimit(name, limit);
  const body = { max_tokens: 128_000, picture: Buffer.alloc(70_000).toString('base64') };
  t.match(
    await intake.submit([{ idempotency_key: 'a', upstream: 'anthropic', body }]),
    strictly([{ verdict: 'accepted' }]),
  );
  t.same(Object.keys(estimates('anthropic', body)!), ['anthropic-input']);
});
