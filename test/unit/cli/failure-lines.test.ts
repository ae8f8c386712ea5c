import t from 'tap';
import { failuresOf } from '../../../src/cli/failure-lines.ts';

t.test('the suggested retry never includes held jobs', async (t) => {
  const client = { batchFailures: async () => [{ jobs: 1, upstream: 'api', reason: 'x', status: 504, message: null }] };
  const advice = async (failed: number, held: number) => {
    const batch = { batch_id: 'B', jobs: { failed, held, expired: 0, cancelled: 0 } };
    const lines = await failuresOf(client as never, batch as never, new AbortController().signal);
    return lines.filter((line) => line.includes('sluice retry'));
  };
  t.same(await advice(1, 0), ['To retry them: sluice retry B']);
  t.same(await advice(1, 1), ['To retry them: sluice retry B --state failed']);
  t.same(await advice(0, 1), []);
});
