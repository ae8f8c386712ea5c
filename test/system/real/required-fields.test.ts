/**
 * An upstream with only its required fields meets 500s, a restart, a burst of 401s and two killed replicas.
 * The API's own records are the judge.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { startProgram } from '../../support/program.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';
import { startLoggingNginx } from './proxy-limiters.ts';
import { startUnsteadyApi } from './unsteady-api.ts';

const { count, restartMs, leaseSeconds } = bySize({
  small: { count: 600, restartMs: 15_000, leaseSeconds: 10 },
  full: { count: 2_000, restartMs: 120_000, leaseSeconds: 30 },
});
const burstMs = 3_000;
/** A stopped lane is tried again after a minute, and the probes of an outage become rare. */
const longestWaitMs = 600_000;
const withKeys = { idempotency_header: 'Idempotency-Key', key_ttl_s: 86_400 };

async function setup(t: Test, upstream: object, replicas: number): Promise<Stage> {
  t.setTimeout(2 * longestWaitMs);
  const stage = new Stage(t, await createTestDatabase(t), { SLUICE_LEASE_SECONDS: String(leaseSeconds) });
  await stage.scaleTo(replicas);
  await stage.client.call('PUT', '/admin/upstreams/api', { body: { ...upstream, allow_private_addresses: true } });
  return stage;
}

/** Returns the jobs, once none of them goes on by itself. */
async function meetFaults(t: Test, stage: Stage, api: Awaited<ReturnType<typeof startUnsteadyApi>>) {
  expectError(t, /their lane stops/);
  const names = Array.from({ length: count }, (_, nth) => `record-${nth}`);
  const items = names.map((name, nth) => ({ idempotency_key: name, path: `/calls/${nth}`, body: { name } }));
  const { batch_id } = await stage.client.submit('api', items);
  const killOne = () => stage.kill(stage.replicas[0]!);
  const faults = [killOne, () => api.restart(restartMs), () => api.refuse(burstMs), killOne];
  for (const [nth, fault] of faults.entries()) {
    await eventually('more records', () => api.records.length >= (count * (nth + 1)) / 6, longestWaitMs);
    await fault();
  }
  const batch = await stage.client.waitForBatch(batch_id, longestWaitMs, ({ jobs }) => {
    return jobs.ready + jobs.scheduled + jobs.running === 0;
  });
  const jobs = [];
  for await (const job of stage.client.listJobs({ batch_id })) jobs.push(job);

  const stored = new Set(api.records);
  t.comment(JSON.stringify({ jobs: batch.jobs, records: api.records.length, responses: tally(api.statuses) }));
  t.ok(api.statuses.includes(401) && api.statuses.includes(500), 'the faults have met calls');
  t.equal(api.records.length, stored.size, 'no record is doubled');
  const lost = jobs.filter(({ state, idempotency_key }) => state !== 'held' && !stored.has(idempotency_key));
  t.strictSame(tally(lost.map(({ state, reason }) => `${state} ${reason}`)), {}, 'no record is lost');
  return jobs;
}

function tally(values: readonly unknown[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const value of values) counts[String(value)] = (counts[String(value)] ?? 0) + 1;
  return counts;
}

t.test('with keys, each job succeeds without a person', async (t) => {
  const api = await startUnsteadyApi(t, { hasKeys: true });
  const jobs = await meetFaults(t, await setup(t, { base_url: api.url, ...withKeys }, 3), api);
  t.strictSame(tally(jobs.map(({ state }) => state)), { succeeded: count });
});

t.test("without keys, only a call in doubt holds its job, and a limiter's 503 does not", async (t) => {
  const api = await startUnsteadyApi(t, { hasKeys: false });
  const nginx = await startLoggingNginx(
    t,
    `limit_req zone=full burst=20 nodelay; proxy_pass ${api.url};`,
    'limit_req_zone $full zone=full:1m rate=50r/s;',
  );
  const stage = await setup(t, { base_url: nginx.url, idempotency_header: null }, 3);
  const held = (await meetFaults(t, stage, api)).filter(({ state }) => state === 'held');
  const lastStatuses = [];
  for (const { job_id } of held) lastStatuses.push((await stage.client.job(job_id)).attempts.at(-1)?.status ?? null);
  const ofNginx = tally((await nginx.stop()).map(({ status }) => status));
  t.comment(JSON.stringify({ heldAfter: tally(lastStatuses), ofNginx }));
  t.ok(ofNginx[503]! > 0, 'the limiter has refused calls');
  t.strictSame(
    lastStatuses.filter((status) => ![500, 502, null].includes(status)),
    [],
  );
});

t.test('a command that waits names a record that always gets a 500, and how to cancel it', async (t) => {
  const api = await startUnsteadyApi(t, { hasKeys: true });
  const stage = await setup(t, { base_url: api.url, ...withKeys }, 1);
  const cwd = await mkdtemp(join(tmpdir(), 'sluice-failing-'));
  t.teardown(() => rm(cwd, { recursive: true, force: true }));
  const sluice = (words: string) => startProgram(t, words.split(' '), { cwd, env: { SLUICE_URL: stage.next().url } });
  const commands = { run: '--out out.csv', submit: '--wait', sync: '--state rows.sync --new' };
  const check = async ([command, options]: [string, string]) => {
    await writeFile(join(cwd, `${command}.csv`), `name\nfirst-${command}\nbad-${command}\nlast-${command}\n`);
    const { child, ended } = sluice(
      `${command} ${command}.csv --upstream api --path /records --key-column name ${options}`,
    );
    let said = '';
    child.stderr!.on('data', (piece) => (said += piece));
    await eventually(`${command} to name the record`, () => child.exitCode !== null || said.includes('cancel'), hangMs);
    const [, jobId, until, cancel] =
      /still failing, api answered 500: boom \(job (\S+)\).*\n.* until (\S+)\. .*: sluice (.*)/.exec(said) ?? [];
    t.ok(jobId, `${command} names the job`, { said });
    t.match(said, new RegExp(`bad-${command}`));
    t.has(await stage.client.job(jobId!), { gives_up_at: until });
    // A job cannot be cancelled during its call.
    await eventually('the cancel', async () => (await sluice(cancel!.replaceAll("'", '')).ended).code === 0);
    // After a 500, a sync asks a person whether the record exists.
    t.equal((await ended).code, command === 'sync' ? 5 : 1, `${command} ends`);
  };
  await Promise.all(Object.entries(commands).map(check));
});
