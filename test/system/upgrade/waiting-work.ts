/**
 * Jobs that wait throughout a rollout, at an API with idempotency keys: at a 409 while their first call still runs, or in an outage.
 * Other jobs wait behind them, under their ordering key or in the FIFO queue `line`.
 */
import type { Test } from 'tap';
import { eventually, hangMs } from '../../support/eventually.ts';
import { type SeenRequest, sendJson, startRecordingApi } from '../../support/recording-api.ts';
import type { Stage } from '../../support/stage.ts';
import { type Rollout, readVersion } from './troubled-work.ts';

type Place = { readonly ordering_key: string } | { readonly queue: string };
/** The response to the call with this number, counted for each path. */
type Trouble = (call: number) => number | 'lost';

const retry = { max_attempts: 2, base_ms: 50, cap_ms: 1000, for_s: 86_400 };
const inLine = { queue: 'line' };

/** Returns a function that lets the jobs succeed, after the rollout. */
export async function openWaitingWork(t: Test, stage: Stage, rollout: Rollout): Promise<() => Promise<unknown>> {
  const ends = await Promise.all([openConflicts, openOutage].map((open) => open(t, stage, rollout)));
  return () => Promise.all(ends.map((end) => end()));
}

/** Both versions wait at a 409 after a lost response. */
async function openConflicts(t: Test, stage: Stage, rollout: Rollout) {
  const api = await startApi(t, stage, (call) => (call === 1 ? 'lost' : 409));
  const finish = await submitPairs(t, stage, api, [{ ordering_key: 'record' }, inLine]);
  const hasWaited = (path: string) => api.callsTo(path).length > retry.max_attempts;
  await eventually('two jobs wait at a 409', () => ['/0/first', '/1/first'].every(hasWaited));
  return () => finish('a 409', rollout);
}

async function openOutage(t: Test, stage: Stage, rollout: Rollout) {
  const api = await startApi(t, stage, () => 502);
  const records = Array.from({ length: 12 }, (_, nth) => ({ ordering_key: `record-${nth}` }));
  const finish = await submitPairs(t, stage, api, [...records, inLine]);
  const show = () => stage.client.call<{ cooldowns: Array<{ reason: string }> }>('GET', `/admin/upstreams/${api.name}`);
  await eventually('the outage', async () => (await show()).cooldowns.some(({ reason }) => reason === 'outage'));
  return () => finish('an outage', rollout);
}

/** Submits two jobs to each place. Returns a function that ends the trouble, and checks the API's log. */
async function submitPairs(t: Test, stage: Stage, api: Awaited<ReturnType<typeof startApi>>, places: readonly Place[]) {
  const pairs = places.map((_, at) => [`/${at}/first`, `/${at}/second`]);
  const items = pairs.flatMap((paths, at) =>
    paths.map((path) => ({ idempotency_key: api.name + path, path, ...places[at] })),
  );
  const { batch_id } = await stage.client.submit(api.name, items);

  return async (trouble: string, { from, to }: Rollout): Promise<void> => {
    const isAnyPassed = api.seen.some(({ url }) => url.endsWith('/second'));
    t.notOk(isAnyPassed, `no job passes one that waits at ${trouble}`);
    api.heal();
    await stage.client.call('POST', `/admin/upstreams/${api.name}/resume`);
    t.equal((await stage.client.waitForBatch(batch_id, hangMs)).jobs.succeeded, items.length);
    const succeeded = pairs.map((paths) => api.succeeded.filter((path) => paths.includes(path)));
    t.strictSame(succeeded, pairs, `each job succeeds once and in order after ${trouble}`);
    t.equal(countKeys(api.seen), items.length, 'each job keeps its key');
    t.strictSame([api.seen[0]!, api.seen.at(-1)!].map(readVersion), [from, to], `${to} ends what ${from} has begun`);
  };
}

/** Declares a new upstream, whose API has this trouble until it is healed. */
async function startApi(t: Test, stage: Stage, trouble: Trouble) {
  const name = `waiting-${crypto.randomUUID()}`;
  const succeeded: string[] = [];
  let isHealed = false;
  const callsTo = (path: string): SeenRequest[] => seen.filter(({ url }) => url === path);
  const { url, seen } = await startRecordingApi(t, (response, request): void => {
    const status = isHealed ? 200 : trouble(callsTo(request.url).length);
    if (isHealed) succeeded.push(request.url);
    if (status === 'lost') response.destroy();
    else sendJson(response, status, {});
  });
  await stage.client.putUpstream(name, url, { retry, timeout_ms: hangMs });
  const heal = (): void => {
    isHealed = true;
  };
  return { name, seen, succeeded, callsTo, heal };
}

function countKeys(requests: readonly SeenRequest[]): number {
  return new Set(requests.map(({ headers }) => headers['idempotency-key'])).size;
}
