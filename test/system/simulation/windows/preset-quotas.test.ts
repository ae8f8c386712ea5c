/**
 * Each preset at full load against a simulated API that enforces exactly its quota: the API refuses no call, and
 * at least 85 % of the quota is used. Runs in simulated time (test/support/simulated-api.ts).
 */
import t, { type Test } from 'tap';
import { presetNames } from '../../../../src/features/definitions/presets.ts';
import { definitionsOf, loads } from '../../../support/api-presets.ts';
import { type Claims, useClaims } from '../../../support/claims.ts';
import { type ApiCall, type ApiQuota, runInItsTime, SimulatedApi } from '../../../support/simulated-api.ts';

const daySeconds = 86_400;

t.test('every preset has a simulated API', (t) => {
  t.same(Object.keys(loads).sort(), presetNames());
  t.end();
});

for (const [name, { quotas, jobs, seconds, latencyMs = 200, answer }] of Object.entries(loads)) {
  t.test(name, async (t) => {
    const store = await usePreset(t, name);
    const [upstream] = Object.keys(definitionsOf(name).upstreams);
    for (const added of jobs) await store.addJobs({ upstream: upstream!, ...added });

    const api = new SimulatedApi(quotas);
    await store.database.query('update sluice.workers set concurrency = 500');
    await runInItsTime(store, api, {
      seconds,
      slots: 500,
      latencyMs: () => latencyMs,
      answer: ({ job }) => ({ body: answer?.(job) ?? {} }),
    });
    judge(t, api, quotas.length - 1, seconds);
  });
}

t.test("GitHub's quota for an hour holds for calls that create content", async (t) => {
  const store = await usePreset(t, 'github');
  await store.addJobs({ upstream: 'github-content', count: 600 });
  const api = new SimulatedApi([{ kind: 'sliding', limit: 500, perMs: 3_600_000 }]);
  await runInItsTime(store, api, { seconds: 3_600, slots: 500, latencyMs: () => 200 });
  judge(t, api, 0, 3_600);
});

// A cost above 1 must not keep a job from starting.
for (const [latencyMs, cost] of [
  [200, 1],
  [1_500, 5],
] as const) {
  t.test(`GitHub gets writes of ${latencyMs} ms one at a time and a second apart`, async (t) => {
    const store = await usePreset(t, 'github');
    await store.addJobs({ upstream: 'github-content', count: 15, cost });
    await store.addJobs({ upstream: 'github', count: 50 });
    const key = ({ job }: ApiCall) => (job.upstream === 'github' ? null : 'writes');
    const api = new SimulatedApi([
      { kind: 'in_flight', limit: 1, key },
      { kind: 'sliding', limit: 1, perMs: 1_000, key },
    ]);
    await runInItsTime(store, api, { seconds: 25, slots: 500, latencyMs: () => latencyMs });
    t.equal(api.refused.length, 0, 'no write comes too early');
    t.equal(api.accepted.length, 65);
    const last = api.accepted.slice(-10).map(({ job }) => job.upstream);
    t.same(last, Array(10).fill('github-content'), 'the reads do not wait for the writes');
  });
}

t.test('monday.com gets at most 100 slow calls at a time', async (t) => {
  const store = await usePreset(t, 'monday');
  await store.addJobs({ upstream: 'monday', count: 300 });
  const api = new SimulatedApi([{ kind: 'in_flight', limit: 100 }]);
  await runInItsTime(store, api, { seconds: 6, slots: 500, latencyMs: () => 2_000 });
  judge(t, api, 0, 6);
});

/** Two days at the full quota would take too many calls, so each has 40 here. */
t.test('quotas for a day', async (t) => {
  const limit = 40;
  const seconds = 2 * daySeconds;
  const store = await useClaims(t, { max: 1 });
  const quotas: ApiQuota[] = [];
  for (const name of presetNames()) {
    await putUpstreams(store, name);
    for (const [limitName, definition] of Object.entries(definitionsOf(name).rate_limits)) {
      if (definition.per !== daySeconds && definition.calendar !== 'day') continue;
      const { cost_from: _, max_in_flight: __, by_partition: ___, ...daily } = definition;
      await store.putLimit(limitName, { ...daily, limit });
      const [upstream] = definition.upstreams as [string];
      const dayOf = new Intl.DateTimeFormat('en', { timeZone: definition.timezone ?? 'UTC' });
      quotas.push({
        kind: 'sliding',
        limit,
        perMs: (definition.calendar === 'day' ? seconds : daySeconds) * 1000,
        key: ({ job, atMs }) =>
          job.upstream !== upstream ? null : definition.calendar === 'day' ? dayOf.format(atMs) : upstream,
      });
      await store.addJobs({ upstream, count: 4 * limit });
    }
  }
  const api = new SimulatedApi(quotas);
  await runInItsTime(store, api, { seconds, slots: 500, latencyMs: () => 200 });
  for (const nth of quotas.keys()) judge(t, api, nth, seconds);
});

async function usePreset(t: Test, name: string): Promise<Claims> {
  const store = await useClaims(t, { max: 1 });
  await putUpstreams(store, name);
  for (const [limit, definition] of Object.entries(definitionsOf(name).rate_limits))
    await store.putLimit(limit, definition);
  return store;
}

/** Without their credentials. */
async function putUpstreams(store: Claims, api: string): Promise<void> {
  for (const [name, { headers: _, credentials: __, ...definition }] of Object.entries(definitionsOf(api).upstreams)) {
    await store.putUpstream(name, definition);
  }
}

function judge(t: Test, api: SimulatedApi, nth: number, seconds: number): void {
  t.equal(api.refused.length, 0, 'no call is refused');
  const used = api.useOf(nth, seconds);
  t.ok(used >= 0.85, `${Math.round(used * 100)} % of the quota is used`);
}
