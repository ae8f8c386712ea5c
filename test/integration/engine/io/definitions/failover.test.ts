/** After a failover that may have lost commits, rate limits wait until a window that was full then is empty. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { noticeRestore } from '../../../../../src/engine/io/definitions/restored.ts';
import type { OverviewProblem as Problem } from '../../../../../src/features/advice/schemas.ts';
import { createTestApp } from '../../../../support/app.ts';
import { type Claims, useApiClaims, useClaims } from '../../../../support/claims.ts';
import { strictly } from '../../../../support/patterns.ts';

const second = 1_000_000;

interface Promoted extends Claims {
  /** As after a failover: the record has a lower timeline than the server. */
  promote(synchronous: boolean): Promise<void>;
}

async function usePromoted(t: Test): Promise<Promoted> {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('limited');
  await store.putUpstream('free');
  await store.putLimit('ten', { limit: 10, per: 60, upstreams: ['limited'] });
  await store.addJobs({ count: 9, upstream: 'limited' });
  await store.addJobs({ count: 9, upstream: 'free' });
  await noticeRestore(store.database, false);
  return {
    ...store,
    async promote(synchronous) {
      await store.database.query(
        `update sluice.origin set timeline = timeline - 1, synchronous = $1, written_by = pg_current_xact_id()::xid`,
        [synchronous],
      );
    },
  };
}

/** Of all jobs that claims give now. */
const claimed = async (store: Claims) => (await store.claimAll(20)).map(({ upstream }) => upstream).sort();
const nine = (upstream: string) => Array.from({ length: 9 }, () => upstream);

t.test('commits may be lost: limited lanes wait for one period, others go on', async (t) => {
  const store = await usePromoted(t);
  const startUs = await store.clockUs();
  await store.setClock(startUs);
  await store.promote(false);
  t.same(await claimed(store), nine('free'));
  const { app } = await createTestApp(t, store.database);
  t.match(
    (await app.inject('/admin/rate-windows/ten')).json(),
    strictly({ state: 'cooling', cooldown: { reason: 'failover' } }),
  );

  await store.setClock(startUs + 60 * second);
  t.same(await claimed(store), []);
  await store.setClock(startUs + 62 * second);
  t.same(await claimed(store), nine('limited'), 'at the full rate');
});

t.test('commits waited for a standby: nothing waits', async (t) => {
  const store = await usePromoted(t);
  await store.promote(true);
  t.same(await claimed(store), [...nine('free'), ...nine('limited')]);
  const [row] = await store.database.query('select timeline, synchronous from sluice.origin');
  t.same(row, { timeline: 1, synchronous: false }, 'and the record is that of the new primary');
});

t.test('an operator ends the wait by a reset of the count', async (t) => {
  const store = await usePromoted(t);
  await store.promote(false);
  t.same(await claimed(store), nine('free'));
  const { app } = await createTestApp(t, store.database);
  await app.inject({ method: 'POST', url: '/admin/rate-windows/ten/reset' });
  t.same(await claimed(store), nine('limited'));
});

t.test('each algorithm waits for as long as a full window counts', async (t) => {
  const store = await useApiClaims(t);
  const limits = {
    sliding: { limit: 10, per: 60 },
    fixed: { limit: 10, per: 60, algorithm: 'fixed_window' },
    bucket: { limit: 10, per: 60, algorithm: 'token_bucket', burst: 20 },
    calendar: { limit: 10, algorithm: 'calendar_window', calendar: 'day' },
    process: { limit: 10, per: 60, scope: 'process' },
    in_flight: { limit: null, per: 60, max_in_flight: 5 },
  };
  for (const [name, limit] of Object.entries(limits)) await store.putLimit(name, { ...limit, upstreams: ['api'] });
  const noon = Date.UTC(2026, 11, 1, 12) * 1000;
  await store.database.query(`select ${fn}.close_all_limits($1)`, [noon]);
  const rows = await store.database.query<{ name: string; seconds: number }>(
    `select name, (${fn}.us_of(until) - $1::bigint) / 1000000.0::float8 as seconds from sluice.targets order by name`,
    [noon],
  );
  const waits = Object.fromEntries(rows.map(({ name, seconds }) => [name, Math.round(seconds)]));
  t.same(waits, { bucket: 120, calendar: 43_200, fixed: 60, sliding: 61 });
});

t.test('the overview asks for a person if jobs wait for a limit that stays closed for over five minutes', async (t) => {
  const store = await usePromoted(t);
  for (const name of ['busy', 'idle']) {
    await store.putUpstream(name);
    await store.putLimit(name, { limit: 10_000, per: 86_400, upstreams: [name] });
  }
  await store.addJobs({ count: 1, upstream: 'busy' });
  await store.promote(false);
  await claimed(store);
  const { app } = await createTestApp(t, store.database);
  const toDo = async () => {
    await store.database.query('delete from sluice.snapshots');
    const { problems } = (await app.inject('/admin/overview')).json<{ problems: Problem[] }>();
    return problems.filter(({ needs_action }) => needs_action);
  };

  const problems = await toDo();
  t.same(
    problems.map(({ limit }) => limit),
    ['busy'],
  );
  const { advice, fix, advised_requests } = problems[0]!;
  t.match(advice, /exceed the quota/);
  t.same(advised_requests, [], 'only a person can weigh the risk');
  await app.inject({ method: fix!.method, url: fix!.path, payload: fix!.body });
  t.same(await claimed(store), ['busy']);
  t.same(await toDo(), []);
});
