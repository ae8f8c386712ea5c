import t from 'tap';
import { failuresOf } from '../../../src/cli/failure-lines.ts';
import { nextSteps } from '../../../src/tables/commands/run/next-steps.ts';

t.test('a suggested retry names its state, which is never `held`', async (t) => {
  const client = { batchFailures: async () => [{ jobs: 1, upstream: 'api', reason: 'x', status: 504, message: null }] };
  const advice = async (failed: number, held: number, expired = 0) => {
    const batch = { batch_id: 'B', jobs: { failed, held, expired, cancelled: 0 } };
    const lines = await failuresOf(client as never, batch as never, new AbortController().signal);
    return lines.filter((line) => line.includes('sluice retry'));
  };
  t.same(await advice(0, 0, 1), ['To retry the expired jobs: sluice retry B --state expired']);
  t.same(await advice(1, 1), ['To retry the failed jobs: sluice retry B --state failed']);
  t.same(await advice(0, 1), []);
});

t.test('overtaken jobs get advice of their own, and no retry or replacement', async (t) => {
  const group = { jobs: 2, upstream: 'api', state: 'failed', reason: 'x', status: 504, message: null, job_id: 'J' };
  const linesOf = async (...flags: boolean[]) => {
    const client = { batchFailures: async () => flags.map((overtaken) => ({ ...group, overtaken })) };
    const batch = { batch_id: 'B', jobs: { failed: 4, held: 0, expired: 0, cancelled: 0 } };
    return (await failuresOf(client as never, batch as never, new AbortController().signal)).join('\n');
  };
  t.match(await linesOf(true), /^2 × overtaken, api answered 504.*\n.*Submit the current value/);
  t.notMatch(await linesOf(true), /sluice retry|replaces/);
  t.match(await linesOf(true, false), /sluice retry B --state failed\n.*replaces/);
  t.notMatch(await linesOf(false), /overtaken/);
});

t.test('held rows that are all overtaken get no advice to retry', async (t) => {
  const run = { calls: { unit: 'row', numberOf: (index: number) => index + 2 }, options: {} };
  const rows = { first: (_: number, state: string) => (state === 'held' ? [0] : []), count: () => 1 };
  const outcome = { rows, batch: { jobs: { held: 1, expired: 0, cancelled: 0 } } };
  const adviceFor = (overtaken: boolean) => {
    const group = { state: 'held', reason: 'outcome_unknown', status: 504, jobs: 1, overtaken };
    return JSON.stringify(nextSteps(run as never, outcome as never, [group as never]));
  };
  t.match(adviceFor(false), /--retry-held/);
  t.notMatch(adviceFor(true), /--retry/);
});
