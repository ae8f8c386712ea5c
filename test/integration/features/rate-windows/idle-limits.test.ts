import t from 'tap';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { newWorker } from '../../../support/claims.ts';
import { useIntake } from '../../../support/intake.ts';

t.test('a limit by partition is listed before any key has used it', async (t) => {
  const { get, putLimit, submit, database } = await useIntake(t);
  await putLimit('each', { limit: 5, per: 60, by_partition: true, upstreams: ['api'] });
  const listed = async (path: string) => {
    const { body } = await get<{ items: { limit: string; partition_key: string | null; used: number }[] }>(path);
    return body.items.map(({ limit, partition_key, used }) => [limit, partition_key, used]);
  };
  t.same(await listed('/admin/rate-windows'), [['each', null, 0]]);
  t.same(await listed('/admin/rate-windows/each'), [], 'its own list has only used keys');
  await submit([{ idempotency_key: 'k', partition_key: 'a' }]);
  await claimJobs(database, { workerId: await newWorker(database), slots: 1 });
  t.same(await listed('/admin/rate-windows'), [['each', 'a', 1]]);
});
