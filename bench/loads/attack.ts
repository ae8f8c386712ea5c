/**
 * A tenant with a key that may only submit sends the most expensive requests it can for some minutes, and floods the service
 * with small ones. It holds more connections open with bodies that never end, and its jobs call an upstream that never answers.
 * Does another tenant notice? Its small batches are timed before and during the attack. The process has a heap of 512 MB.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { constants, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { BatchStatus, TestClient } from '../../test/support/client.ts';
import { inSeconds, type Options, type Scene, tenantClient } from './scene.ts';

const attackers = 4;
const beforeMs = 15_000;
const largestBytes = 16_700_000;
const longestExtraMs = 1_000;

export async function attack(scene: Scene, { slots = 256, minutes }: Options): Promise<void> {
  const env = { SLUICE_CONCURRENCY: String(slots), NODE_OPTIONS: '--max-old-space-size=512' };
  const fleet = await scene.startFleet({ env });
  const hostile = await scene.startUpstream(fleet.client, 'hostile', { timeout_ms: 30_000, outage: null });
  await hostile.script({ answer: { ending: 'stalled' } });
  await scene.startUpstream(fleet.client, 'waiting', { paused: true });
  await scene.startUpstream(fleet.client, 'priced', { paused: true });
  await fleet.client.putRateLimit('priced', {
    limit: 1_000,
    per: 1,
    upstreams: ['priced'],
    cost_from: { add: ['/0/id'] },
  });
  await scene.startUpstream(fleet.client, 'calm');
  const calm = await tenantClient(fleet, 'calm');
  const quiet = await longestWaits(scene, calm, 'before', beforeMs);

  const { key } = await fleet.client.admin.apiKeys.create({ name: 'evil', tenant: 'evil', scopes: ['submit'] });
  const peers = Array.from({ length: attackers }, (_, n) =>
    fork(
      fileURLToPath(new URL('../../test/support/hostile-peer.ts', import.meta.url)),
      [calm.baseUrl, n + 1, 1_000_000, largestBytes, key].map(String),
    ),
  );
  peers.push(fork(fileURLToPath(new URL('flood.ts', import.meta.url)), [calm.baseUrl, key]));
  // Real attackers use their own processors.
  for (const { pid } of peers) setPriority(pid!, constants.priority.PRIORITY_BELOW_NORMAL);
  const attacked = await longestWaits(scene, calm, 'during', minutes * 60_000);
  const alive = peers.filter((peer) => peer.kill('SIGKILL'));
  await Promise.all(alive.map((peer) => once(peer, 'exit')));

  const [stored] = await fleet.target.database.query<{ words: string }>(
    `select last_value || ' jobs, ' || pg_size_pretty(pg_database_size(current_database())) as words from sluice.job_seq`,
  );
  scene.check(alive.length === peers.length, 'all attackers worked until the end', stored!.words);
  scene.note(`batches of the other tenant: ${attacked.count}, failed: ${attacked.failed}`);
  scene.check(attacked.failed === 0, 'no request of the other tenant fails', `${attacked.failed} failed`);
  for (const [what, before, during] of [
    ['answer', quiet.answeredMs, attacked.answeredMs],
    ['job', quiet.doneMs, attacked.doneMs],
  ] as const) {
    scene.check(
      during - before <= longestExtraMs,
      `the other tenant waits at most 1 s longer for its ${what}`,
      `at most ${inSeconds(during)}, before the attack ${inSeconds(before)}`,
    );
  }
}

/** One small batch after the other: the longest time until it is accepted, and until its job is done. */
async function longestWaits(scene: Scene, client: TestClient, prefix: string, forMs: number) {
  const seen = { answeredMs: 0, doneMs: 0, count: 0, failed: 0 };
  for (const endMs = clock.monotonicMs() + forMs; clock.monotonicMs() < endMs; seen.count += 1) {
    const startMs = clock.monotonicMs();
    try {
      const { batch_id } = await client.submit('calm', [{ idempotency_key: `${prefix}-${seen.count}` }]);
      seen.answeredMs = Math.max(seen.answeredMs, clock.monotonicMs() - startMs);
      const { status } = await client.call<BatchStatus>('GET', `/v1/batches/${batch_id}`, { query: { wait: 60 } });
      if (status !== 'completed') seen.failed += 1;
    } catch (error) {
      scene.note(String(error));
      seen.failed += 1;
    }
    const tookMs = clock.monotonicMs() - startMs;
    if (tookMs > longestExtraMs) scene.note(`batch ${seen.count} took ${inSeconds(tookMs)}`);
    seen.doneMs = Math.max(seen.doneMs, tookMs);
    await clock.sleep(100);
  }
  return seen;
}
