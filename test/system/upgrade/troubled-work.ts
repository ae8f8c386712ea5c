/**
 * Work that one version leaves unfinished for the other: a sealed pack, lookups and an operation with ordered jobs behind them, and a
 * job that fails throughout. The APIs keep this work open until the last replica is replaced, however long that takes.
 * The User-Agent in their logs shows which version made each request.
 */
import type { Test } from 'tap';
import { eventually, hangMs } from '../../support/eventually.ts';
import { type SeenRequest, sendJson, startRecordingApi } from '../../support/recording-api.ts';
import type { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';

/** The versions of all replicas before and after. */
export interface Rollout {
  readonly from: string;
  readonly to: string;
}

/** With the default cap, the test would wait up to half a minute after each trouble. */
const retry = { max_attempts: 2, base_ms: 50, cap_ms: 3000, for_s: 86_400 };

export const readVersion = ({ headers }: Pick<SeenRequest, 'headers'>) => headers['user-agent']!.replace('sluice/', '');

export async function startTroubledWork(t: Test, stage: Stage) {
  const packs = await startPacks(t, stage);
  const questions = await startQuestions(t, stage);
  const failing = await useUpstream(t, { rules: [{ path: '/first', answer: { status: 500 } }] });
  await stage.client.putUpstream('failing', failing.url, { retry });
  const ofRecord = ['first', 'second'].map((name) => ({ idempotency_key: name, path: `/${name}`, ordering_key: 'r' }));
  await stage.client.submit('failing', ofRecord);
  await eventually('a job outlives its attempts', () => failing.log.requests.length > retry.max_attempts);

  return {
    /** Opens the work before the replicas are replaced, and returns a function that lets it succeed. */
    async open(rollout: Rollout): Promise<() => Promise<unknown>> {
      const [endPack, endQuestions] = await Promise.all([packs.open(rollout), questions.open(rollout)]);
      return () => Promise.all([endPack(), endQuestions()]);
    },
    /** Adds lookups and an operation that the API does not keep open, so that they end while both versions run. */
    addQuestions: () => questions.add(),
    heal(): void {
      t.notOk(
        failing.log.requests.some(({ path }) => path === '/second'),
        'no job passes the failing job of its record',
      );
      failing.unscript();
    },
    /** All jobs must have ended. */
    finish(): void {
      packs.finish();
      questions.finish();
    },
  };
}

/** The API applies the first body of each key. */
async function startPacks(t: Test, stage: Stage) {
  const callsByKey = new Map<unknown, SeenRequest[]>();
  let losesResponses = false;
  const api = await startRecordingApi(t, (response, request) => {
    const key = request.headers['idempotency-key'];
    callsByKey.set(key, [...(callsByKey.get(key) ?? []), request]);
    if (losesResponses) response.destroy();
    else response.end();
  });
  await stage.client.putUpstream('packed', api.url, {
    retry,
    packs: [{ method: 'POST', path: '/bulk', items: '', max_items: 20, unlisted: 'success' }],
  });
  const submitted: number[] = [];

  return {
    /** Seals a pack, and returns a function that lets it succeed. */
    async open({ from, to }: Rollout) {
      const numbers = Array.from({ length: 10 }, (_, nth) => submitted.length + nth);
      submitted.push(...numbers);
      const index = callsByKey.size;
      const versions = () => [...callsByKey.values()][index]?.map(readVersion) ?? [];
      losesResponses = true;
      const items = numbers.map((n) => ({ idempotency_key: `packed-${n}`, method: 'POST', path: '/bulk', body: [n] }));
      const { batch_id } = await stage.client.submit('packed', items);
      await eventually('a pack is repeated', () => versions().length > 1);
      return async () => {
        losesResponses = false;
        await stage.client.call('POST', '/admin/upstreams/packed/resume');
        await stage.client.waitForBatch(batch_id, hangMs);
        t.strictSame([versions()[0], versions().at(-1)], [from, to], `${to} repeats a pack that ${from} has sealed`);
      };
    },
    finish(): void {
      const bodies = [...callsByKey.values()].map((calls) => calls.map(({ body }) => body));
      t.ok(bodies.length < submitted.length, `${submitted.length} jobs went in ${bodies.length} packs`);
      t.ok(
        bodies.every((repeats) => new Set(repeats).size === 1),
        'each pack is repeated with the same bytes',
      );
      const applied = bodies.flatMap(([body]) => JSON.parse(body)).sort((a, b) => a - b);
      t.strictSame(applied, submitted, 'each packed job is applied once');
    },
  };
}

/** Each record gets a create, and then an update under the same ordering key. `events` is all that the API may log for it. */
const recordKinds = [
  { name: 'applied', upstream: 'searched', events: ['created', 'found', 'updated'] },
  { name: 'missed', upstream: 'searched', events: ['lost', 'not found', 'created', 'updated'] },
  { name: 'accepted', upstream: 'following', events: ['created', 'finished', 'updated'] },
];

async function startQuestions(t: Test, stage: Stage) {
  const api = await startRecordsApi(t);
  const common = { idempotency_header: null, outage: null, timeout_ms: hangMs, retry: { ...retry, cap_ms: 1000 } };
  const search = { method: 'POST', path: '/create', key: '/ref', get: '/search/{key}', list: '', absent_after_s: 0 };
  const follow = { get: '/tasks/{/ref}', rules: [{ body: { '/status': 'done' }, then: 'success' }] };
  await stage.client.putUpstream('searched', api.url, { ...common, lookups: [search] });
  await stage.client.putUpstream('following', api.url, { ...common, rules: [{ status: 202, then: 'follow', follow }] });
  const submitted: Array<{ ref: string; events: string[] }> = [];

  async function submit({ staysOpen }: { staysOpen: boolean }) {
    const records = recordKinds.map((kind) => ({ ...kind, ref: `${kind.name}-${submitted.length}` }));
    submitted.push(...records);
    if (staysOpen) for (const { ref } of records) api.keptOpen.add(ref);
    const items = records.flatMap(({ ref, upstream }) =>
      ['/create', '/update'].map((path) => ({
        idempotency_key: ref + path,
        upstream,
        path,
        ordering_key: ref,
        body: { ref },
      })),
    );
    const { batch_id } = await stage.client.submitBatch({ items });
    return { records, batchId: batch_id };
  }

  return {
    add: () => submit({ staysOpen: false }),
    /** Leaves two jobs in their lookups and one in its operation, and returns a function that lets them succeed. */
    async open({ from, to }: Rollout) {
      const { records, batchId } = await submit({ staysOpen: true });
      await eventually('two lookups and a poll', () => records.every(({ ref }) => api.wasAskedFor(ref)));
      return async () => {
        api.keptOpen.clear();
        await stage.client.waitForBatch(batchId, hangMs);
        for (const { ref, events } of records) {
          const expected = events.map((event, at) => `${event} by ${at === 0 ? from : to}`);
          const logged = api.readLog(ref).map(({ event, version }) => `${event} by ${version}`);
          t.strictSame(logged, expected, `a record is ${expected.join(', ')}`);
        }
      };
    },
    finish(): void {
      // A replica that stops may drop the response to a lookup or a poll, and another one then asks again.
      const onlyEffects = (events: string[]) => events.filter((event) => ['created', 'updated'].includes(event));
      t.strictSame(
        submitted.map(({ ref }) => [ref, onlyEffects(api.readLog(ref).map(({ event }) => event))]),
        submitted.map(({ ref, events }) => [ref, onlyEffects(events)]),
        `each of ${submitted.length} records is created once, and then updated once`,
      );
    },
  };
}

/** An API without idempotency keys. The kind in a reference decides what becomes of its first create. */
async function startRecordsApi(t: Test) {
  const log: Array<{ ref: string; event: string; version: string }> = [];
  const readLog = (ref: string) => log.filter((entry) => entry.ref === ref);
  /** The searches for these references fail, and their tasks still run. */
  const keptOpen = new Set<string>();

  function decide(route: string, ref: string): { status: number; body?: object; event?: string } {
    if (route === 'update') return { status: 200, event: 'updated' };
    if (route === 'create') {
      if (ref.startsWith('accepted')) return { status: 202, body: { ref }, event: 'created' };
      if (readLog(ref).length > 0) return { status: 201, event: 'created' };
      return { status: 502, event: ref.startsWith('missed') ? 'lost' : 'created' };
    }
    if (keptOpen.has(ref)) return route === 'tasks' ? { status: 200, body: { status: 'running' } } : { status: 500 };
    if (route === 'tasks') return { status: 200, body: { status: 'done' }, event: 'finished' };
    const exists = readLog(ref).some(({ event }) => event === 'created');
    return exists ? { status: 200, body: [{ ref }], event: 'found' } : { status: 200, body: [], event: 'not found' };
  }

  const { url, seen } = await startRecordingApi(t, (response, request) => {
    const [, route, refInPath] = request.url.split('/');
    const ref = refInPath ?? JSON.parse(request.body).ref;
    const { status, body = {}, event } = decide(route!, ref);
    if (event !== undefined) log.push({ ref, event, version: readVersion(request) });
    sendJson(response, status, body);
  });
  return { url, keptOpen, readLog, wasAskedFor: (ref: string) => seen.some(({ url }) => url.endsWith(`/${ref}`)) };
}
