/**
 * A process with a heap of 512 MB makes 256 calls at once, which get long answers. Meanwhile 64 clients send bodies of 15.9 MiB, and
 * 200 others send small batches. The process may become slow and may refuse requests, but it must not end, and must lose nothing.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { numberedItems, type TestClient } from '../../test/support/client.ts';
import { Load } from '../../test/support/load.ts';
import { inSeconds, type Options, type Scene } from './scene.ts';

const [clients, bodies, longAnswers] = [200, 64, 2_000];
const bodyBytes = 15.9 * 1_048_576;
const answerBytes = 2_000_000;
const jobsWithinMs = 300_000;

export async function smallHeap(scene: Scene, { slots = 256 }: Options): Promise<void> {
  const env = { SLUICE_CONCURRENCY: String(slots), NODE_OPTIONS: '--max-old-space-size=512' };
  const fleet = await scene.startFleet({ env });
  const { client, replicas } = fleet;
  const ended = replicas[0]!.exited.then(({ code, signal }) => `it ended with ${signal ?? code}`);
  const upstream = await scene.startUpstream(client, 'api', { timeout_ms: 60_000 });
  await upstream.script({ path: '/long', answer: { delayMs: 300, body: `{"text":"${'x'.repeat(answerBytes)}"}` } });
  await client.submit('api', numberedItems('long', longAnswers), {
    defaults: { upstream: 'api', path: '/long' },
  });

  const startMs = clock.monotonicMs();
  const load = new Load({
    clients: Array.from({ length: clients }, () => client),
    upstream: 'api',
    prefix: 'small',
    itemsPerBatch: 1,
  });
  const refusals = new Set<string>();
  const allLarge = Promise.all(Array.from({ length: bodies }, (_, n) => submitLarge(client, n, refusals)));
  const large = await Promise.race([allLarge, ended]);
  const isRunning = typeof large !== 'string';
  scene.check(isRunning, 'the process does not end', isRunning ? 'it is running' : large);
  if (!isRunning) return;
  scene.note(`the large bodies are accepted after ${inSeconds(clock.monotonicMs() - startMs)}`);
  await load.stop();
  const refused = load.answers.filter(({ status }) => status !== 202);
  scene.note(`small batches: ${load.keys.length}, refused ${refused.length} times`);
  for (const { status, code } of refused) refusals.add(`${status} ${code}`);
  refusals.delete('503 overloaded');
  scene.check(refusals.size === 0, 'it refuses only with 503', [...refusals].join(', ') || 'nothing else');

  const keys = [
    ...load.keys,
    ...large.flat(),
    ...numberedItems('long', longAnswers).map((item) => item.idempotency_key),
  ];
  const endMs = clock.monotonicMs() + jobsWithinMs;
  while ((await upstream.count()) < keys.length && clock.monotonicMs() < endMs) await clock.sleep(500);
  const log = await upstream.log();
  const effects = log.effectsByKey();
  const lost = keys.filter((key) => !effects.has(key)).length;
  scene.check(lost === 0, 'every job is done', `${lost} of ${keys.length} are not`);
  scene.check(log.doubles().length === 0, 'no job is done twice', `${log.doubles().length}`);
}

/** One item in every other batch, 5,000 in the rest. Sends it until it is accepted, and gives its keys. */
async function submitLarge(client: TestClient, n: number, refusals: Set<string>): Promise<string[]> {
  const count = n % 2 === 0 ? 1 : 5_000;
  const text = 'x'.repeat(bodyBytes / count - 100);
  const items = numberedItems(`large-${n}`, count).map((item) => ({ ...item, body: text }));
  const body = { defaults: { upstream: 'api', path: '/' }, items };
  for (;;) {
    const answer = await client.send<{ code?: string }>('POST', '/v1/batches', { body }).catch(() => null);
    if (answer?.status === 202) return items.map((item) => item.idempotency_key);
    refusals.add(`${answer?.status ?? null} ${answer?.body?.code ?? null}`);
    await clock.sleep(1_000);
  }
}
