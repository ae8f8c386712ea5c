/**
 * Three replicas call a real rate limiter whose quota they do not know. Triggers record when each call was admitted and when each
 * throttle was stored, so one clock orders them. Retry-After is the server's own value, and counts from the admission of the refused
 * call, which is before the server has sent it. A stall can therefore only shorten the time that is judged.
 */

import t, { type Test } from 'tap';
import { express, rateLimit } from '../../../tools/exports/express.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { startService } from '../../support/service.ts';
import { thisFile } from '../../support/this-file.ts';
import { startNodeServer } from './node-limiters.ts';
import { startLoggingNginx } from './proxy-limiters.ts';

/** Jobs are throttled for a second time only in later pauses. */
const pausesToSee = 5;

const { database, connectionString } = await createTestDatabase(thisFile, { fresh: true });
await database.query(`create table public.events (job_id uuid, source text, at timestamptz, fields jsonb)`);
await database.query(`create function public.record() returns trigger language plpgsql as $$ begin
  insert into public.events values (new.job_id, tg_table_name, clock_timestamp(), to_jsonb(new)); return null; end $$`);
for (const table of ['running_jobs', 'attempts']) {
  await database.query(
    `create trigger record after insert on sluice.${table} for each row execute function public.record()`,
  );
}
// With few slots, no replica can take all jobs that may start.
const start = () => startService(thisFile, { databaseUrl: connectionString, env: { SLUICE_CONCURRENCY: '4' } });
const [{ client }] = await Promise.all([start(), start(), start()]);

/** The seconds of Retry-After that the server has sent to this attempt. */
type Sent = (path: string, attempt: number) => number;

t.test('no replica admits a call between a stored throttle and the end of its Retry-After', { jobs: 2 }, async (t) => {
  t.test('nginx', async (t) => {
    const { url } = await startLoggingNginx(
      t,
      'limit_req zone=calls burst=3 nodelay; limit_req_status 429; add_header Retry-After 2 always; try_files /none @accept;',
      'limit_req_zone $full zone=calls:1m rate=1r/s;',
    );
    await judge(t, 'nginx', url, () => 2);
  });

  t.test('express-rate-limit', async (t) => {
    const sent = new Map<string, number>();
    const limiter = rateLimit({
      limit: 4,
      windowMs: 3_000,
      handler(request, response) {
        sent.set(`${request.path} ${request.get('sluice-attempt')}`, Number(response.get('retry-after')));
        response.status(429).json({});
      },
    });
    const app = express().use((_, response, next) => {
      // Sluice would obey the reported quota, which would hide an ignored Retry-After.
      const setHeader = response.setHeader.bind(response);
      response.setHeader = (name, value) => (/^x-rate/i.test(name) ? response : setHeader(name, value));
      next();
    });
    const { url } = await startNodeServer(
      t,
      app.use(limiter).use((_, response) => void response.json({})),
    );
    await judge(t, 'express', url, (path, attempt) => sent.get(`${path} ${attempt}`)!);
  });
});

async function judge(t: Test, upstream: string, url: string, sent: Sent): Promise<void> {
  // A learned pace would soon end the throttles.
  await client.putUpstream(upstream, url, { pace: 'off' });
  await client.submit(
    upstream,
    Array.from({ length: 500 }, (_, n) => ({ idempotency_key: `${upstream}${n}`, path: `/calls/${n}` })),
  );
  const { early, pauses } = await eventually(`${pausesToSee} pauses`, async () => {
    const seen = await readPauses(upstream, sent);
    return (seen.pauses >= pausesToSee || seen.early.length > 0) && seen;
  });
  await client.call('POST', `/admin/upstreams/${upstream}/pause`);
  t.strictSame(early, [], `no call was admitted in ${pauses} pauses`);
}

/** @returns `early`: admissions within a Retry-After. `pauses`: how often calls went on after one. */
async function readPauses(upstream: string, sent: Sent) {
  const events = await database.query<{
    source: string;
    path: string;
    ms: number;
    status: number;
    attempt: number;
    startedMs: number;
  }>(
    `select e.source, j.path, date_part('epoch', e.at) * 1000 as ms, e.fields -> 'status' as status, e.fields -> 'number' as attempt,
            date_part('epoch', (e.fields ->> 'started_at')::timestamptz) * 1000 as "startedMs"
       from public.events e join sluice.jobs j on j.id = e.job_id where j.upstream = $1 order by e.at`,
    [upstream],
  );
  const early: string[] = [];
  let [pauses, closedUntilMs] = [0, 0];
  for (const { source, path, ms, status, attempt, startedMs } of events) {
    if (source === 'attempts') {
      const endMs = status === 429 ? startedMs + sent(path, attempt) * 1000 : 0;
      if (endMs > ms) closedUntilMs = Math.max(closedUntilMs, endMs);
    } else if (ms < closedUntilMs) early.push(`${path}, ${Math.ceil(closedUntilMs - ms)} ms early`);
    else if (closedUntilMs > 0) [pauses, closedUntilMs] = [pauses + 1, 0];
  }
  return { early, pauses };
}
