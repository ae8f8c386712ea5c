/** What it costs to choose the keys of items that arrive in parts. */
import t from 'tap';
import type { SluiceClient } from '../../../../../../src/clients/library/index.ts';
import { ownKeysChooser } from '../../../../../../src/clients/spreadsheet/commands/run/own-keys.ts';
import { plan } from '../../../../../support/table-plan.ts';

t.test('a key that a pipe repeats does not read the growing batch again', async (t) => {
  const jobs: Array<{ job_id: string; idempotency_key: string; batch_id: string; upstream: string }> = [];
  let listed = 0;
  const client = {
    upstreamAliases: async () => [],
    lookUpReceipts: async (keys: string[]) =>
      keys.map((key) => jobs.find((job) => job.idempotency_key === key) ?? { state: 'unknown_key' }),
    async *listJobs({ idempotency_key }: { idempotency_key?: string }) {
      for (const job of jobs.filter((each) => (idempotency_key ?? each.idempotency_key) === each.idempotency_key)) {
        listed += 1;
        yield job;
      }
    },
  } as unknown as SluiceClient;
  const choose = ownKeysChooser({ client, defaults: { upstream: 'api' }, signal: new AbortController().signal });
  for (let count = 0; count < 100; count++) {
    const idempotency_key = `k${count}`;
    jobs.push({ job_id: `j${count}`, idempotency_key, batch_id: 'b', upstream: 'api' });
    const { calls } = await plan(`${JSON.stringify({ idempotency_key })}\n`, { path: '/c' });
    t.equal((await choose(calls)).changed, 'none');
  }
  t.ok(listed <= 200, `${listed} jobs were read`);
});
