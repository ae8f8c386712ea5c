/**
 * Jobs that the old version has left in doubt stay so during an upgrade. This version then retries them with `look_only`, while their
 * upstreams are paused. After the way back, the old workers carry out these retries.
 */
import type { Test } from 'tap';
import { hangMs } from '../../support/eventually.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import type { Stage } from '../../support/stage.ts';
import { readVersion } from './troubled-work.ts';

const common = { outage: null, timeout_ms: hangMs, retry: { max_attempts: 1, base_ms: 1, cap_ms: 10 } };
const search = { method: 'POST', key: '/ref', get: '/search/{key}', list: '' };
const lookups = [
  { ...search, path: '/proving', absent_after_s: 0 },
  { ...search, path: '/only-finding' },
];

/** `found` is the response to the job's search. */
const cases = [
  { ref: 'applied', path: '/proving', found: [{ ref: 'applied' }], state: 'succeeded', calls: 1 },
  { ref: 'absent', path: '/proving', found: [], state: 'succeeded', calls: 2 },
  { ref: 'unproven', path: '/only-finding', found: [], state: 'held', calls: 1 },
  { ref: 'unclear', path: '/proving', found: {}, state: 'held', calls: 1 },
  // The control: a plain retry sends the call without a proof.
  { ref: 'plain', path: '/only-finding', found: [], state: 'succeeded', calls: 2 },
];

const upstreams = [
  { name: 'held-keyless', header: null, firstState: 'held', freshKey: false },
  { name: 'failed-keyed', header: 'Idempotency-Key', firstState: 'failed', freshKey: false },
  { name: 'failed-fresh-key', header: 'Idempotency-Key', firstState: 'failed', freshKey: true },
];

export async function startHeldWork(t: Test, stage: Stage) {
  const parts = await Promise.all(upstreams.map((upstream) => leaveInDoubt(t, stage, upstream)));
  return {
    /** All replicas must have this version. */
    retry: () => Promise.all(parts.map((part) => part.retry())),
    /** All replicas must have the old version. */
    finish: (oldVersion: string) => Promise.all(parts.map((part) => part.finish(oldVersion))),
  };
}

async function leaveInDoubt(t: Test, stage: Stage, { name, header, firstState, freshKey }: (typeof upstreams)[number]) {
  const countCalls = (ref: string): number => api.seen.filter(({ body }) => body === JSON.stringify({ ref })).length;
  const api = await startRecordingApi(t, (response, { method, url, body }): void => {
    if (method === 'GET') sendJson(response, 200, cases.find(({ ref }) => url === `/search/${ref}`)!.found);
    else sendJson(response, countCalls(JSON.parse(body).ref) === 1 ? 502 : 201, {});
  });
  const define = (more = {}) =>
    stage.client.putUpstream(name, api.url, { ...common, idempotency_header: header, ...more });
  await define();
  // Only `look_only` may take a fresh key for a job in doubt.
  const chosen = cases.filter(({ ref }) => !freshKey || ref !== 'plain');
  const items = chosen.map(({ ref, path }) => ({ idempotency_key: `${name}-${ref}`, path, body: { ref } }));
  const batch = await stage.client.submit(name, items);
  const jobs = chosen.map((each, at) => ({ ...each, id: batch.items[at]!.job_id! }));
  const settle = () =>
    stage.client.waitForBatch(
      batch.batch_id,
      hangMs,
      ({ jobs }) => jobs.ready! + jobs.scheduled! + jobs.running! === 0,
    );
  await settle();

  return {
    async retry() {
      t.has((await settle()).jobs, { [firstState]: jobs.length }, `${name}: the upgrade leaves the jobs ${firstState}`);
      await define({ lookups, paused: true });
      for (const { id, ref } of jobs) await stage.client.retryJob(id, { freshKey, lookOnly: ref !== 'plain' });
    },
    async finish(oldVersion: string) {
      await stage.client.call('POST', `/admin/upstreams/${name}/resume`);
      await settle();
      for (const { id, ref, state, calls } of jobs) {
        const job = await stage.client.job(id);
        t.strictSame([job.state, countCalls(ref)], [state, calls], `${name}: "${ref}" is ${state} after call ${calls}`);
        if (job.state === 'succeeded') continue;
        await stage.client.call('PUT', `/v1/receipts?key=${job.idempotency_key}`, { body: { status: 201 } });
      }
      t.strictSame([...new Set(api.seen.map(readVersion))], [oldVersion], 'old workers made all calls and searches');
    },
  };
}
