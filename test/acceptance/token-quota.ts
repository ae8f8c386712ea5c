/**
 * An API with a quota of calls and one of tokens, whose answers use 5 to 90 % of their estimate. Two replicas work on it for three
 * minutes, and one of them is killed after the first. The API keeps its own books and refuses what exceeds its quota.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inWords } from '../../bench/figures.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { eventually } from '../support/eventually.ts';
import type { Scene } from './scene.ts';

const periodSeconds = 60;
const calls = 400;
const tokens = 2_000_000;
/** Calls come in one burst per period, so only whole periods show how much of the quota is used. */
const runSeconds = 3 * periodSeconds;
const leastUse = 0.85;
const maxRefused = 0.01;

interface Call {
  readonly atMs: number;
  readonly used: number;
  readonly refused: boolean;
}

export async function tokenQuota(scene: Scene): Promise<void> {
  const api = await startApi();
  scene.stage.onClose(async () => api.close());
  const fleet = await scene.startFleet({ replicas: 2, env: { SLUICE_LEASE_SECONDS: '5' } });
  const { client } = fleet;
  await client.putUpstream('llm', api.url, { timeout_ms: 10_000 });
  await client.putRateLimit('calls', { limit: calls, per: periodSeconds, upstreams: ['llm'] });
  await client.putRateLimit('tokens', {
    limit: tokens,
    per: periodSeconds,
    upstreams: ['llm'],
    cost_from: { bytes_per_unit: 4, add: ['/max_tokens'] },
    settle_from: ['/usage/total_tokens'],
  });
  const items = Array.from({ length: (calls * runSeconds) / periodSeconds + calls }, (_, i) => ({
    idempotency_key: `call-${i}`,
    body: { max_tokens: 2_000 + ((i * 7_919) % 36_000), prompt: 'x'.repeat(400) },
  }));
  const defaults = { upstream: 'llm', path: '/answers' };
  const startMs = clock.monotonicMs();
  const endMs = startMs + runSeconds * 1000;
  await client.call('POST', '/v1/batches', { body: { defaults, items } });

  // The kill comes within the second burst, while calls are in flight.
  await clock.sleep(periodSeconds * 1000);
  const firstBurst = api.calls.length;
  await eventually('the second burst', () => api.calls.length > firstBurst + 60);
  fleet.replicas[1]!.kill('SIGKILL');
  await clock.sleep(endMs - clock.monotonicMs());
  await fleet.stop();

  const all = api.calls.filter(({ atMs }) => atMs <= endMs);
  const accepted = all.filter(({ refused }) => !refused);
  const use = (from: number, to: number) => {
    const within = accepted.filter(({ atMs }) => atMs >= from && atMs < to);
    const periods = (to - from) / (periodSeconds * 1000);
    const used = within.reduce((sum, call) => sum + call.used, 0);
    return Math.max(within.length / (calls * periods), used / (tokens * periods));
  };
  const percent = (part: number) => `${(part * 100).toFixed(1)} %`;
  const whole = use(startMs, endMs);
  scene.check(whole >= leastUse, 'at least 85 % of the scarcer quota is used', percent(whole));
  // What the dead replica had estimated counts for one period.
  const after = use(endMs - periodSeconds * 1000, endMs);
  scene.check(after >= leastUse, 'also in the period after the kill', percent(after));
  const refused = (all.length - accepted.length) / all.length;
  scene.check(
    refused < maxRefused,
    'fewer than 1 % of the calls get a 429',
    `${percent(refused)} of ${inWords(all.length)}`,
  );
  const fullest = Math.max(
    ...all
      .map(({ atMs }) => all.filter((call) => call.atMs >= atMs && call.atMs < atMs + periodSeconds * 1000))
      .map((within) => within.reduce((sum, call) => sum + call.used, 0)),
  );
  scene.check(
    fullest <= tokens,
    'no period uses more than the quota',
    `${inWords(fullest)} of ${inWords(tokens)} tokens`,
  );
}

/** Refuses a call if it, with those of the last period, uses more than the quota. */
async function startApi() {
  const book: Call[] = [];
  const server = createServer((request, response) => {
    const atMs = clock.monotonicMs();
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('end', async () => {
      const text = Buffer.concat(parts).toString();
      const { max_tokens } = JSON.parse(text) as { max_tokens: number };
      const used = Math.round((text.length / 4 + max_tokens) * (0.05 + 0.85 * Math.random()));
      const recent = book.filter((call) => !call.refused && call.atMs > atMs - periodSeconds * 1000);
      const refused = recent.length >= calls || recent.reduce((sum, call) => sum + call.used, used) > tokens;
      book.push({ atMs, used: refused ? 0 : used, refused });
      if (!refused) await clock.sleep(100 + 400 * Math.random());
      response.writeHead(refused ? 429 : 200, { 'content-type': 'application/json' });
      response.end(JSON.stringify(refused ? {} : { usage: { total_tokens: used } }));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    calls: book,
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => {
      server.closeAllConnections();
      server.close();
    },
  };
}
