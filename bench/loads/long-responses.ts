/**
 * One replica drains a batch whose responses are long. In the row `live`, one caller at a time also gets responses of 70 KB from
 * another upstream, through the gateway. The rows that begin with `ruled` have rules that read each body, and a replica each.
 */
import { randomBytes } from 'node:crypto';
import { systemClock as clock } from '../../src/system/clock.ts';
import { numberedItems } from '../../test/support/client.ts';
import { cpuSeconds } from '../cpu-time.ts';
import { residentMb } from './resident-memory.ts';
import type { Options, Scene } from './scene.ts';
import { type Row, type Sample, type Side, sideBySide } from './side-by-side.ts';

interface Case {
  readonly body: string;
  readonly jobs: number;
  readonly hasLiveCaller?: boolean;
  readonly definition?: object;
}

const picture = (bytes: number): string => JSON.stringify({ picture: randomBytes(0.75 * bytes).toString('base64') });

/** Records of about 100 bytes. */
function records(bytes: number): string {
  const record = (id: number) => ({ id, name: randomBytes(16).toString('hex'), tags: ['new', 'paid'], total: id / 4 });
  return JSON.stringify({ data: Array.from({ length: bytes / 100 }, (_, id) => record(id)) });
}

/** As many rules on a 200 as the presets for models have. None matches. */
const rules = Array.from({ length: 16 }, (_, code) => ({
  status: 200,
  body: { [code % 4 === 0 ? '/data/*/error/code' : '/error/code']: code },
  then: 'fail',
}));
const ruled = { rules, answers: { max_bytes: 16 * 1_048_576 } };

export function longResponses(scene: Scene, options: Options): Promise<void> {
  const cases: Readonly<Record<string, Case>> = {
    '100-kb': { body: records(100_000), jobs: 500 },
    '2-mb': { body: records(2_000_000), jobs: 64 },
    pictures: { body: picture(2_000_000), jobs: 64 },
    live: { body: picture(2_000_000), jobs: 64, hasLiveCaller: true },
    'ruled-pictures': { body: picture(12_000_000), jobs: 12, definition: ruled },
    'ruled-records': { body: records(12_000_000), jobs: 12, definition: ruled },
  };
  const rows = Object.entries(cases).map(
    ([name, each]): Row => ({
      name,
      runs: 5,
      warmsUp: true,
      isAlone: each.definition !== undefined,
      measure: (side, id) => measure(scene, side, id, each),
    }),
  );
  return sideBySide(scene, { ...options, replicas: 1 }, rows);
}

async function measure(scene: Scene, { client, replicas }: Side, id: string, each: Case): Promise<Sample> {
  const { pid, url } = replicas[0]!;
  const start = async (name: string, body: string, definition: object) => {
    const upstream = await scene.startUpstream(client, name, { timeout_ms: 60_000, ...definition });
    await upstream.script({ answer: { body } });
    return upstream;
  };
  const upstreams = [await start(id, each.body, each.definition ?? {})];
  if (each.hasLiveCaller)
    upstreams.push(await start(`${id}-live`, picture(70_000), { gateway: true, rewrite_urls: false }));

  const beforeSeconds = await cpuSeconds(pid);
  const startMs = clock.monotonicMs();
  const { batch_id } = await client.submit(id, numberedItems(id, each.jobs));
  const ended = new AbortController();
  const [batch, liveCalls] = await Promise.all([
    client.waitForBatch(batch_id, 120_000).finally(() => ended.abort()),
    each.hasLiveCaller ? callUntil(ended.signal, `${url}/gateway/${id}-live/charges`) : undefined,
  ]);
  const seconds = (clock.monotonicMs() - startMs) / 1000;
  const usedSeconds = (await cpuSeconds(pid)) - beforeSeconds;
  await Promise.all(upstreams.map((upstream) => upstream.close()));
  if (batch.jobs.succeeded !== each.jobs)
    throw new Error(`only ${batch.jobs.succeeded} of ${each.jobs} jobs succeeded`);
  return {
    'jobs per second': each.jobs / seconds,
    'replica, processor ms per job': (1000 * usedSeconds) / each.jobs,
    'replica, highest MB so far': await residentMb(pid, 'VmHWM'),
    ...(liveCalls !== undefined && { 'live calls per second': liveCalls / seconds }),
  };
}

/** Returns the number of calls. */
async function callUntil(ended: AbortSignal, url: string): Promise<number> {
  let calls = 0;
  for (; !ended.aborted; calls += 1) {
    const response = await fetch(url, { method: 'POST', body: '{}' });
    const text = await response.text();
    if (!response.ok) throw new Error(`the gateway responded with ${response.status}: ${text}`);
  }
  return calls;
}
