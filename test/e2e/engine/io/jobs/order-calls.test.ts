/** Ordering keys with real workers, judged by the calls that the API receives. */
import t, { type Test } from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { type Item, useIntake } from '../../../../support/intake.ts';
import { rawUpstream } from '../../../../support/raw-upstream.ts';
import { startWorker } from '../../../../support/worker.ts';

/** The values that arrive, if the first call gets this status. */
async function callsOf(t: Test, firstStatus: number, fields: Item): Promise<string[]> {
  const values: string[] = [];
  const upstream = await rawUpstream(t, ({ socket }, request) => {
    values.push(/sluice-payload-version: (\w+)/i.exec(request)![1]!);
    socket.write(`HTTP/1.1 ${values.length === 1 ? firstStatus : 200} Status\r\ncontent-length: 0\r\n\r\n`);
  });
  const intake = await useIntake(t);
  const base = { base_url: upstream.url().href, allow_private_addresses: true };
  await intake.putUpstream('api', { ...base, idempotency_header: null, retry: { base_ms: 50 } });
  for (const value of ['trial', 'paid']) {
    await intake.submit([
      { idempotency_key: value, payload_version: value, method: 'PATCH', ordering_key: '7', ...fields },
    ]);
  }
  await Promise.all([startWorker(t, intake), startWorker(t, intake)]);
  await eventually('both jobs end', async () => (await intake.count('done_jobs')) === 2);
  return values;
}

t.test('after a 503, the older update is repeated before the newer one starts', async (t) => {
  t.strictSame(await callsOf(t, 503, {}), ['trial', 'trial', 'paid']);
});

t.test('with supersede, only the newest value is sent, and a 502 does not hold it', async (t) => {
  t.strictSame(await callsOf(t, 502, { supersede: true }), ['paid', 'paid']);
});
