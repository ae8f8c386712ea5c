/** Two cells, each with its own database, behind HAProxy with the configuration in deploy/cells. */
import t, { type Test } from 'tap';
import { numberedItems, TestClient } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { readDocument } from '../../support/documents.ts';
import { startRecordingApi } from '../../support/recording-api.ts';
import { crash, startService } from '../../support/service.ts';
import { startRealServer } from '../real/real-server.ts';

const adminKey = 'admin-key-of-both-of-the-cells';

async function startCell(t: Test, number: number, upstream: string) {
  const { connectionString: databaseUrl } = await createTestDatabase(t);
  const env = { SLUICE_CELL: String(number), SLUICE_ADMIN_KEY: adminKey };
  const service = await startService(t, { databaseUrl, env });
  const api = await startRecordingApi(t);
  await service.client.putUpstream(upstream, api.url, { gateway: true, rewrite_urls: false, timeout_ms: 60_000 });
  return { name: `0${number}`, service, api, upstream };
}

t.test('requests find their cell by upstream and by id, also after the other cell is killed', async (t) => {
  const cells = [await startCell(t, 0, 'maps'), await startCell(t, 1, 'stripe')] as const;
  const { port } = await startRealServer(t, 'haproxy', ({ port }) => ({
    args: ['-f', 'haproxy.cfg'],
    files: {
      'upstreams.map': readDocument('deploy/cells/upstreams.map'),
      'haproxy.cfg': readDocument('deploy/cells/haproxy.cfg')
        .replace('bind :3000', `bind 127.0.0.1:${port}`)
        .replace(/sluice-(\d\d):3000/g, (_, number) => new URL(cells[Number(number)]!.service.url).host),
    },
  }));
  const client = new TestClient(`http://127.0.0.1:${port}`, adminKey);
  const useCell = async ({ name, api, upstream }: (typeof cells)[number], prefix: string) => {
    const batch = await client.submitBatch({ defaults: { upstream, path: '/job' }, items: numberedItems(prefix, 1) });
    const jobId = batch.items[0]!.job_id!;
    t.strictSame([batch.batch_id.slice(-2), jobId.slice(-2)], [name, name]);
    await client.waitForBatch(batch.batch_id);
    t.equal((await client.job(jobId)).state, 'succeeded');
    await client.call('GET', `/gateway/${upstream}/live`);
    t.strictSame(
      api.seen.splice(0).map(({ url }) => url),
      ['/job', '/live'],
    );
  };

  for (const cell of cells) await useCell(cell, 'before');
  await crash(cells[1].service);
  await useCell(cells[0], 'after');
});
