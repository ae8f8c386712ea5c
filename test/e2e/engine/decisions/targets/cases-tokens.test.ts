/** A refused token is replaced before anything is blamed, and bad jobs do not use up the token endpoint. */
import { createServer } from 'node:http';
import t, { type Test } from 'tap';
import { systemClock as clock } from '../../../../../src/system/clock.ts';
import { eventually } from '../../../../support/eventually.ts';
import { listen } from '../../../../support/listen.ts';
import { expectError } from '../../../../support/log.ts';
import { type Reply, recordingServer } from '../../../../support/vault-api.ts';
import { numberOf, useStage } from './cases-stage.ts';

expectError(t, /their lanes? stop/);

interface Provider {
  /** Tokens are numbered from 1. */
  readonly reply: (call: { token: number; job: number; issued: () => number }) => Reply | Promise<Reply>;
  readonly expiresInSeconds?: number;
  readonly fields?: object;
}

async function setup(t: Test, { reply, expiresInSeconds = 3600, fields }: Provider) {
  let count = 0;
  const issued = () => count;
  const endpoint = createServer((_, response) => {
    const token = { access_token: `access-token-${++count}`, token_type: 'Bearer', expires_in: expiresInSeconds };
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(token));
  });
  const token_url = `http://127.0.0.1:${await listen(t, endpoint)}/token`;
  const host = await recordingServer(t, (call) =>
    reply({ token: Number(call.headers.authorization!.split('-').at(-1)), job: numberOf(call), issued }),
  );
  const credentials = { type: 'oauth2_client_credentials', token_url, client_id: 'id', client_secret: 'client-secret' };
  return { stage: await useStage(t, host.url, { credentials, ...fields }), issued };
}

for (const { refusal, rule } of [
  { refusal: { status: 403 }, rule: { status: 403 } },
  { refusal: { status: 200, body: { ok: false, error: 'expired' } }, rule: { body: { '/error': 'expired' } } },
]) {
  const fields = { rules: [{ ...rule, then: 'stop' }] };

  t.test(`a token that dies with a ${refusal.status} of a stop rule is replaced`, async (t) => {
    let dead = 0;
    const { stage, issued } = await setup(t, { fields, reply: ({ token }) => (token <= dead ? refusal : {}) });
    await stage.work();
    await stage.completed(await stage.addJobs('before', 3));
    dead = 1;
    const id = await stage.addJobs('after', 20, { max_attempts: 1 });
    t.has(await stage.atRest(id), { jobs: { succeeded: 20 }, held_by: null });
    t.equal(issued(), 2);
  });

  t.test(`after a ${refusal.status} of a stop rule has stopped the lane, a resume fetches a new token`, async (t) => {
    let dead = Number.POSITIVE_INFINITY;
    const { stage, issued } = await setup(t, { fields, reply: ({ token }) => (token <= dead ? refusal : {}) });
    const id = await stage.addJobs('job', 20);
    await stage.work();
    t.has(await stage.atRest(id), { jobs: { failed: 0 }, held_by: { reason: 'stopped' } });
    dead = issued();
    await stage.resume(id);
    t.has(await stage.atRest(id), { jobs: { succeeded: 20 }, held_by: null });
    t.equal(issued(), dead + 1);
  });
}

// The first refusal replaces the token. So does the second, if it comes so late that the last success proves nothing about the token.
// A busy machine can make any refusal late.
for (const { concurrency, refusalMs } of [
  { concurrency: 1, refusalMs: 0 },
  { concurrency: 1, refusalMs: 300 },
  { concurrency: 32, refusalMs: 0 },
]) {
  const title = `jobs that always get a 401 after ${refusalMs} ms cause at most two more token requests (slots: ${concurrency})`;
  t.test(title, async (t) => {
    const count = concurrency === 1 ? 100 : 300;
    // Two bad tries in a row rightly stop the lane. Tries skip the jobs that the worker is still returning, so the jobs 45 and 35 can
    // follow each other, or a new job can follow a refused one. So every tenth new job is bad, but none that follows a refusal.
    const [seen, bad] = [new Set<number>(), new Set<number>()];
    let wasRefused = false;
    const { stage, issued } = await setup(t, {
      async reply({ job }) {
        const isDue = bad.size < count / 10 && seen.size >= 10 * bad.size + 5;
        if (isDue && !seen.has(job) && !wasRefused) bad.add(job);
        seen.add(job);
        wasRefused = bad.has(job);
        if (!wasRefused) return {};
        await clock.sleep(refusalMs);
        return { status: 401 };
      },
    });
    // Only a call that starts after the last refusal can show that the job is to blame.
    const more = 4 * concurrency;
    const id = await stage.addJobs('job', count + more);
    await stage.work({ concurrency });
    t.has(await stage.atRest(id), { jobs: { succeeded: count * 0.9 + more, failed: count * 0.1 }, held_by: null });
    t.ok(issued() <= 3, `${issued()} token requests`);
  });
}

t.test('four records that were refused together do not stop a lane whose token is good', async (t) => {
  let calls = 0;
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const { stage } = await setup(t, {
    async reply({ job }) {
      calls += 1;
      await released;
      if (job >= 40 || job % 10 !== 5) return {};
      // So late that the last success proves nothing about the token.
      await clock.sleep(300);
      return { status: 401 };
    },
  });
  const first = await stage.addJobs('first', 40);
  await stage.work({ concurrency: 40 });
  await eventually('the burst', async () => calls === 40);
  // As under a bucket whose burst is spent, the next calls go one by one.
  await stage.putLimit('one', { limit: 1000, per: 1, max_in_flight: 1, upstreams: ['api'] });
  const second = await stage.addJobs('second', 5);
  release();
  t.has(await stage.atRest(second), { jobs: { succeeded: 5 }, held_by: null });
  t.has(await stage.batch(first), { jobs: { succeeded: 36 } });
});

t.test(
  'a bad token stops its lane after four calls, and after three more on a resume, also if each job was refused',
  async (t) => {
    let calls = 0;
    const { stage } = await setup(t, {
      reply() {
        calls += 1;
        return { status: 401 };
      },
    });
    const id = await stage.addJobs('job', 5);
    await stage.work({ concurrency: 1 });
    t.has(await stage.atRest(id), { held_by: { reason: 'stopped' } });
    t.equal(calls, 4);
    for (let resumes = 0; resumes < 4; resumes++) {
      calls = 0;
      await stage.resume(id);
      t.has(await stage.atRest(id), { jobs: { failed: 0 }, held_by: { reason: 'stopped' } });
      t.equal(calls, 3);
    }
  },
);

t.test('if each refresh ends the old token, the calls that were in flight are repeated', async (t) => {
  const overtaken = new Map<number, number>();
  let hasEnded = false;
  const { stage, issued } = await setup(t, {
    expiresInSeconds: 2,
    async reply({ token, job, issued }) {
      // A refresh overtakes the first three jobs twice each. The other jobs succeed meanwhile.
      const times = overtaken.get(job) ?? 0;
      if (job < 3 && times < 2) {
        overtaken.set(job, times + 1);
        await eventually('a refresh', () => hasEnded || issued() > token);
      } else await clock.sleep(100);
      return { status: token === issued() ? 200 : 401 };
    },
  });
  const id = await stage.addJobs('job', 150, { max_attempts: 1 });
  await stage.work();
  const batch = await stage.atRest(id).finally(() => {
    hasEnded = true;
  });
  t.has(batch, { jobs: { succeeded: 150 }, held_by: null });
  t.ok(issued() >= 3, `${issued()} tokens`);
});
