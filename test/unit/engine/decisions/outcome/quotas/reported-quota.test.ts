/** The tokens that a response reports are divided by the cost that they count. */
import t from 'tap';
import { runAttempt } from '../../../../../../src/engine/io/attempt/run-attempt.ts';
import type { ClaimedJob } from '../../../../../../src/engine/model/jobs/job.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';
import { testLogger } from '../../../../../support/log.ts';
import { answer, rawUpstream } from '../../../../../support/raw-upstream.ts';
import { setupSender } from '../../../../../support/setup-sender.ts';

t.test('remaining output tokens are not divided by the input cost', async (t) => {
  const callsLeft = async (job: Partial<ClaimedJob>, remaining: Record<string, number>) => {
    const headers = Object.entries(remaining).flatMap(([unit, left]) => [
      `anthropic-ratelimit-${unit}-remaining: ${left}`,
      `anthropic-ratelimit-${unit}-reset: 2999-01-01T00:00:00Z`,
    ]);
    const server = await rawUpstream(t, ({ socket }) => socket.write(answer(200, '{}', headers)));
    const api = upstream({ base_url: server.url().href, allow_private_addresses: true, rate_headers: 'anthropic' });
    const { sender, clock } = setupSender(t);
    const terms = { mayStillSend: () => true, startedAtMs: clock.monotonicMs(), signal: { aborted: false } };
    const deps = { sender, clock, logger: testLogger(), readSecret: () => undefined };
    return (await runAttempt(claimedJob(job), api, terms, deps)).quota?.calls;
  };
  const both = {
    costs: { a: 10_000, b: 500 },
    settleFrom: { a: ['/usage/input_tokens'], b: ['/usage/output_tokens'] },
  };
  const plenty = { 'input-tokens': 900_000, 'output-tokens': 8_000 };
  t.equal(await callsLeft(both, plenty), 16);
  t.equal(await callsLeft(both, { ...plenty, tokens: 8_000 }), 16, '"tokens" repeats the tightest quota');
  t.equal(await callsLeft({ ...both, costs: { a: 10, b: 500 } }, { 'input-tokens': 100, 'output-tokens': 8_000 }), 10);
  t.equal(await callsLeft({ costs: { a: 10_000 } }, plenty), 90, 'the output has no estimate');
  t.equal(await callsLeft({ costs: { a: 10_000 } }, { ...plenty, 'output-tokens': 0 }), 0);
});
