/**
 * Retry-After from the wire to the closed upstream: each form that a real API sends, through a real call, and what the
 * fleet then waits for.
 */
import t, { type Test } from 'tap';
import { type Claims, useClaims } from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';
import { strictly } from '../../../../support/patterns.ts';
import { type Answer, useUpstream } from '../../../../support/upstream.ts';
import { startWorker } from '../../../../support/worker.ts';

const date = 'Thu, 01 Jan 2026 00:00:00 GMT';

interface Form {
  readonly name: string;
  readonly answer: Answer;
  readonly definition?: object;
  readonly leastMs: number;
  readonly maxMs: number;
  readonly capped?: boolean;
}

const forms: readonly Form[] = [
  { name: 'seconds', answer: throttle(['Retry-After', '120']), leastMs: 120_000, maxMs: 120_000 },
  {
    name: 'an IMF-fixdate, against the Date of the answer (nodejs/undici#4084)',
    answer: throttle(['Date', date], ['Retry-After', 'Thu, 01 Jan 2026 00:02:00 GMT']),
    leastMs: 120_000,
    maxMs: 120_000,
  },
  {
    name: 'an RFC 850 date',
    answer: throttle(['Date', date], ['Retry-After', 'Thursday, 01-Jan-26 00:02:00 GMT']),
    leastMs: 120_000,
    maxMs: 120_000,
  },
  {
    name: 'an asctime date',
    answer: throttle(['Date', date], ['Retry-After', 'Thu Jan  1 00:02:00 2026']),
    leastMs: 120_000,
    maxMs: 120_000,
  },
  { name: 'a plain decimal', answer: throttle(['Retry-After', '2.0']), leastMs: 2_000, maxMs: 2_000 },
  {
    name: 'two headers: the larger (aaronpowell/httpstatus#153)',
    answer: throttle(['Retry-After', '1'], ['Retry-After', '30']),
    leastMs: 30_000,
    maxMs: 30_000,
  },
  {
    name: 'an epoch second: the cap, marked (openclaw/clawhub#407)',
    answer: throttle(['Retry-After', '9999999999']),
    leastMs: 86_400_000,
    maxMs: 86_400_000,
    capped: true,
  },
  { name: '0: the first step of the streak', answer: throttle(['Retry-After', '0']), leastMs: 250, maxMs: 375 },
  {
    name: 'garbage: as absent (open-telemetry/opentelemetry-js#7010)',
    answer: throttle(['Retry-After', '30s']),
    leastMs: 250,
    maxMs: 375,
  },
  { name: 'none', answer: throttle(), leastMs: 250, maxMs: 375 },
  {
    name: 'none, with `cooldown_s`',
    answer: throttle(),
    definition: { cooldown_s: 30 },
    leastMs: 30_000,
    maxMs: 30_000,
  },
  {
    name: '503 with a time',
    answer: { ...throttle(['Retry-After', '7']), status: 503 },
    leastMs: 7_000,
    maxMs: 7_000,
  },
];

function throttle(...headers: [string, string][]): Answer {
  return { status: 429, headers, body: '{}' };
}

/** Starts a worker, with one job for each of these upstreams. The path of a call begins with the name of its upstream. */
async function callEach(t: Test, url: string, definitions: Record<string, object>): Promise<Claims> {
  const store = await useClaims(t);
  for (const [name, definition] of Object.entries(definitions)) {
    await store.putUpstream(name, { base_url: `${url}/${name}`, allow_private_addresses: true, ...definition });
    await store.addJobs({ count: 1, upstream: name });
  }
  await startWorker(t, { connectionString: store.connectionString });
  return store;
}

t.test('each form closes the upstream for what it says, to the millisecond, and spends no attempt', async (t) => {
  const upstream = await useUpstream(t, {
    rules: forms.map(({ answer }, i) => ({ path: `/form-${i}/x`, times: 1, answer })),
  });
  const definitions = Object.fromEntries(forms.map(({ definition = {} }, i) => [`form-${i}`, definition]));
  const store = await callEach(t, upstream.url, definitions);
  for (const [i, form] of forms.entries()) {
    const seen = await eventually(form.name, async () => {
      const rows = await store.database.query<{
        wait_ms: number;
        charged: string;
        outcome: string;
        retry_after_capped: boolean;
      }>(
        `select extract(epoch from c.until - c.at)::float8 * 1000 as wait_ms, a.charged, a.outcome, a.retry_after_capped
           from sluice.targets c join sluice.attempts a on a.job_id = c.job_id
          where c.name = $1 and a.number = 1`,
        [`form-${i}`],
      );
      return rows[0];
    });
    t.ok(seen.wait_ms >= form.leastMs - 0.01 && seen.wait_ms <= form.maxMs + 0.01, `${form.name}: ${seen.wait_ms} ms`);
    t.match(
      seen,
      strictly({ charged: 'throttle', outcome: 'throttled', retry_after_capped: form.capped ?? false }),
      form.name,
    );
  }
});

t.test(
  '503 without a time, 413 with one and 413 without: a backoff, a wait as told, an end; none closes the upstream',
  async (t) => {
    const upstream = await useUpstream(t, {
      rules: [
        { path: '/a/x', answer: { status: 503 } },
        { path: '/b/x', answer: { status: 413, headers: [['Retry-After', '50']] } },
        { path: '/c/x', answer: { status: 413 } },
        { path: '/d/x', answer: { status: 400, headers: [['Retry-After', '1']] } },
        { path: '/e/x', answer: { status: 200, headers: [['Retry-After', '60']] } },
      ],
    });
    const slow = { retry: { base_ms: 600_000, cap_ms: 600_000 } };
    const store = await callEach(t, upstream.url, { a: slow, b: slow, c: slow, d: slow, e: slow });
    const states = await eventually('all are settled', async () => {
      const rows = await store.database.query<{
        upstream: string;
        state: string | null;
        wait_s: number | null;
        left_s: number | null;
      }>(
        `select j.upstream, coalesce(d.state, p.state) as state, extract(epoch from p.due_at - a.ended_at)::float8 as wait_s,
                extract(epoch from p.due_at - clock_timestamp())::float8 as left_s
         from sluice.jobs j join sluice.attempts a on a.job_id = j.id and a.number = 1
         left join sluice.done_jobs d on d.job_id = j.id left join sluice.parked_jobs p on p.job_id = j.id order by 1`,
      );
      // A backoff can be so short that its job runs again already.
      return rows.length === 5 && rows.every(({ state }) => state !== null) && rows;
    });
    t.same(
      states.map((row) => [row.upstream, row.state]),
      [
        ['a', 'scheduled'],
        ['b', 'scheduled'],
        ['c', 'failed'],
        ['d', 'failed'],
        ['e', 'succeeded'],
      ],
    );
    t.ok(states[0]!.left_s! <= 601, 'a backoff with full jitter');
    // On a busy machine the end of the attempt is on record some time after its answer.
    t.ok(states[1]!.wait_s! >= 40 && states[1]!.left_s! <= 52, `as told: ${states[1]!.wait_s} s`);
    t.same(await store.database.query('select name from sluice.targets where ramp is not null'), []);
  },
);

t.test(
  'garrytan/gstack#1337 a cooldown burns no attempts: max_attempts 1 survives any number of throttles up to max_throttles',
  async (t) => {
    const upstream = await useUpstream(t, {
      rules: [
        { path: '/ok/x', times: 4, answer: throttle() },
        { path: '/no/x', answer: throttle() },
      ],
    });
    const once = { retry: { max_attempts: 1, max_throttles: 4 } };
    const store = await callEach(t, upstream.url, { ok: once, no: once });
    const ended = await eventually(
      'both have ended',
      async () => {
        const rows = await store.database.query<{ upstream: string }>(
          `select j.upstream, d.state, d.reason, d.attempts_used, d.throttles from sluice.done_jobs d join sluice.jobs j on j.id = d.job_id order by 1`,
        );
        return rows.length === 2 && rows;
      },
      60_000,
    );
    t.same(ended, [
      { upstream: 'no', state: 'failed', reason: 'throttled_too_long', attempts_used: 0, throttles: 5 },
      { upstream: 'ok', state: 'succeeded', reason: null, attempts_used: 1, throttles: 4 },
    ]);
  },
);

t.test('a success closes an upstream whose quota it uses up, and its usage corrects the window', async (t) => {
  const answer: Answer = {
    status: 200,
    headers: [['RateLimit', '"default";r=0;t=300']],
    body: '{"usage":{"input":30,"output":10}}',
  };
  const upstream = await useUpstream(t, { rules: [{ path: '/x', answer }] });
  const store = await useClaims(t);
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true, rate_headers: 'ietf' });
  const settle_from = ['/usage/input', '/usage/output'];
  await store.putLimit('tokens', { limit: 1_000, per: 60, upstreams: ['api'], settle_from });
  await store.addJobs({ count: 2, costs: { tokens: 900 } });
  await startWorker(t, { connectionString: store.connectionString });
  const seen = await eventually('the upstream is closed', async () => {
    const rows = await store.database.query(
      `select extract(epoch from c.until - c.at)::float8 as wait_s, c.reason, c.status, c.header, w.used, a.costs
         from sluice.targets c join sluice.attempts a on a.job_id = c.job_id, sluice.rate_windows w where c.until > c.at`,
    );
    return rows[0];
  });
  const header = 'RateLimit: "default";r=0;t=300';
  t.same(seen, { wait_s: 300, reason: 'quota_used', status: 200, header, used: 40, costs: { tokens: 40 } });
  t.equal(upstream.log.requests.length, 1);
});
