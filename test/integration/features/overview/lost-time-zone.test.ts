/** PostgreSQL can lose the time zone of a stored limit, as after a move to an image without the older names of zones. */
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { createTestApp } from '../../../support/app.ts';
import { useApiClaims } from '../../../support/claims.ts';
import { defaults } from '../../../support/intake.ts';
import { containing, strictly } from '../../../support/patterns.ts';

const daily = { algorithm: 'calendar_window', calendar: 'day', limit: 3, upstreams: ['api'], timezone: 'Asia/Tokyo' };
const dayUs = 86_400_000_000;

t.test('only the limit that has lost its time zone stops renewing, and a problem names it', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  const { database } = store;
  const { app } = await createTestApp(t, database, {});
  const get = async (url: string) => (await app.inject(url)).json();
  const claim = async () => (await store.claimAll(20)).map(({ upstream }) => upstream).sort();
  const startUs = await store.clockUs();
  await store.putUpstream('other');
  await store.putLimit('daily', daily);
  const items = Array.from({ length: 9 }, (_, at) => ({ idempotency_key: `a-${at}` }));
  const batch = (await app.inject({ method: 'POST', url: '/v1/batches', payload: { defaults, items } })).json();
  await store.addJobs({ count: 1, upstream: 'other' });
  await database.query(`update sluice.rate_limits set timezone = 'Mars/Olympus'`);

  t.same(await claim(), ['api', 'api', 'api', 'other']);
  await database.query(`update sluice.workers set lease_expires_at = '2100-01-01'`);
  await store.setClock(startUs + 2 * dayUs);
  t.same(await claim(), [], 'the quota holds');

  const title = 'The rate limit daily does not renew, because PostgreSQL does not know its time zone Mars/Olympus';
  const advice = containing('Give the limit a time zone');
  const overview = await get('/admin/overview');
  t.match(
    overview.problems.filter(({ kind }: { kind: string }) => kind === 'unknown_time_zone'),
    strictly([{ title: `${title}.`, limit: 'daily', advice }]),
  );
  t.match((await app.inject('/metrics')).body, /^sluice_problems\{.*unknown_time_zone.*\} 1$/m);
  const poll = await get(`/v1/batches/${batch.batch_id}`);
  t.match(poll.problems, strictly([{ title, needs_action: true, advice }]));
  t.match(poll.condition, strictly({ state: 'exhausted', until: null }));
  t.match(await get('/admin/rate-windows/daily'), strictly({ state: 'exhausted', remaining: 0, resets_at: null }));
  t.match(JSON.stringify(await get(`/v1/jobs/${batch.items[8].job_id}/explain`)), containing(title));
  for (const url of ['/admin/rate-limits', '/admin/rate-windows', '/admin/upstreams/api', '/v1/batches']) {
    t.equal((await app.inject(url)).statusCode, 200, url);
  }

  t.equal((await app.inject({ method: 'PUT', url: '/admin/rate-limits/daily', payload: daily })).statusCode, 200);
  t.same(await claim(), ['api', 'api', 'api'], 'a known time zone renews it');

  await database.query(`update sluice.rate_limits set timezone = 'Mars/Olympus'`);
  await database.query(`select ${fn}.close_all_limits(${fn}.clock_us())`);
  const { cooldown_until } = await get('/admin/rate-windows/daily');
  t.ok(Date.parse(cooldown_until) * 1_000 >= startUs + 3 * dayUs - 1_000, 'a failover closes it for a whole period');
});
