/** Work that one version leaves unfinished for the other: a sealed pack at each restart, and a job that fails throughout. */
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import type { Test } from 'tap';
import { eventually, hangMs } from '../../support/eventually.ts';
import { listen } from '../../support/listen.ts';
import type { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';

const retry = { max_attempts: 2, base_ms: 50, for_s: 86_400 };

export async function startTroubledWork(t: Test, stage: Stage) {
  // The API applies the first body of each key.
  const bodies = new Map<unknown, string[]>();
  let losesResponses = false;
  const api = createServer(async (request, response) => {
    const body = await text(request);
    const key = request.headers['idempotency-key'];
    bodies.set(key, [...(bodies.get(key) ?? []), body]);
    if (losesResponses) request.socket.destroy();
    else response.end();
  });
  await stage.client.putUpstream('packed', `http://127.0.0.1:${await listen(t, api)}`, {
    retry,
    packs: [{ method: 'POST', path: '/bulk', items: '', max_items: 20, unlisted: 'success' }],
  });
  const failing = await useUpstream(t, { rules: [{ path: '/first', answer: { status: 500 } }] });
  await stage.client.putUpstream('failing', failing.url, { retry });
  const ofRecord = ['first', 'second'].map((name) => ({ idempotency_key: name, path: `/${name}`, ordering_key: 'r' }));
  await stage.client.submit('failing', ofRecord);
  await eventually('a job outlives its attempts', () => failing.log.requests.length > retry.max_attempts);
  const submitted: number[] = [];

  return {
    /** Seals a pack before the restart, and lets it succeed afterwards. */
    async across<T>(restart: () => Promise<T>): Promise<T> {
      const numbers = Array.from({ length: 10 }, (_, nth) => submitted.length + nth);
      submitted.push(...numbers);
      const packs = bodies.size;
      losesResponses = true;
      const items = numbers.map((n) => ({ idempotency_key: `packed-${n}`, method: 'POST', path: '/bulk', body: [n] }));
      const { batch_id } = await stage.client.submit('packed', items);
      await eventually('a pack is repeated', () => [...bodies.values()][packs]?.length > 1);
      const result = await restart();
      losesResponses = false;
      await stage.client.call('POST', '/admin/upstreams/packed/resume');
      await stage.client.waitForBatch(batch_id, hangMs);
      return result;
    },
    heal(): void {
      t.notOk(
        failing.log.requests.some(({ path }) => path === '/second'),
        'no job passes the failing job of its record',
      );
      failing.unscript();
      const calls = [...bodies.values()];
      t.ok(calls.length < submitted.length, `${submitted.length} jobs went in ${calls.length} packs`);
      t.ok(
        calls.every((repeats) => new Set(repeats).size === 1),
        'each pack is repeated with the same bytes',
      );
      const applied = calls.flatMap(([body]) => JSON.parse(body)).sort((a, b) => a - b);
      t.strictSame(applied, submitted, 'each packed job is applied once');
    },
  };
}
