/** A 302 after a POST can mean an expired login, or a call that has worked. */
import { readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { eventually } from '../../../../../support/eventually.ts';
import { expectError } from '../../../../../support/log.ts';
import { recordingServer } from '../../../../../support/vault-api.ts';
import { useStage } from '../cases-stage.ts';

expectError(t, /their lanes? stop/);

const manual = readFileSync(new URL('../../../../../../docs/reference/responses.md', import.meta.url), 'utf8');
const manualRules: object[] = JSON.parse(/### Redirects.*?```json(.*?)```/s.exec(manual)![1]!).rules;

/** Sends 40 POSTs without keys, one at a time. @param locationOf null: the call gets a 200 */
async function setup(t: Test, locationOf: (nth: number) => string | null, fields: object = {}, first?: object) {
  let posts = 0;
  const api = await recordingServer(t, ({ method }) => {
    const location = method === 'GET' ? '/login' : locationOf(posts++);
    return location === null ? {} : { status: 302, headers: { location } };
  });
  const definition = { idempotency_header: null, ...fields };
  const stage = await useStage(t, api.url, definition);
  if (first) await stage.addJobs('first', 1, first);
  const id = await stage.addJobs('order', 40, { path: '/orders', body: { ref: 'a' } });
  await stage.work({ concurrency: 1 });
  const isPaused = async () => (await stage.upstream()).cooldowns.length > 0;
  return {
    ...stage,
    id,
    isPaused,
    posts: () => posts,
    pausedOrAllSent: () => eventually('a pause, or the last call', async () => posts >= 40 || (await isPaused())),
    read: async (path: string) => JSON.stringify((await stage.get(path)).body),
    async followManual() {
      await stage.putApi({ ...definition, rules: manualRules });
      await stage.send('POST', '/admin/upstreams/api/resume');
      await stage.until('all calls have ended', id, ({ jobs }) => jobs.held + jobs.succeeded === 40);
      await stage.send('POST', `/v1/batches/${id}/judge`, {});
      return (await stage.get(`/v1/batches/${id}`)).body;
    },
  };
}

const expiringLogin = (nth: number) => (nth < 5 ? null : `/login?next=${nth}`);

t.test('an expired login pauses the backlog, and no advice calls it a success', async (t) => {
  const { id, pausedOrAllSent, posts, read } = await setup(t, expiringLogin);
  await pausedOrAllSent();
  t.ok(posts() < 20, `${posts()} calls`);
  for (const path of [`/v1/batches/${id}`, `/v1/batches/${id}/failures`]) {
    const text = await read(path);
    t.notMatch(text, /then\W+success/, path);
    t.match(text, /responses\.md#redirects/, path);
  }
});

t.test("the manual's rule stops the lane at a login, and fails or holds no job", async (t) => {
  const { id, atRest } = await setup(t, expiringLogin, { rules: manualRules });
  t.has((await atRest(id)).jobs, { succeeded: 5, failed: 0, held: 0 });
});

t.test('a login that has expired before the first call pauses the backlog too', async (t) => {
  const { pausedOrAllSent, posts } = await setup(t, () => 'https://example.com/users/sign_in');
  await pausedOrAllSent();
  t.ok(posts() < 20, `${posts()} calls`);
});

const goodRedirects: Record<string, (nth: number) => string | null> = {
  'to a path for each record': (nth) => (nth === 0 ? null : `/orders/${nth}`),
  'to one path': () => '/orders/thanks',
};

for (const [name, locationOf] of Object.entries(goodRedirects)) {
  t.test(`good redirects ${name} pause nothing, and succeed as the manual says`, async (t) => {
    const { pausedOrAllSent, isPaused, followManual, posts } = await setup(t, locationOf);
    await pausedOrAllSent();
    t.notOk(await isPaused());
    t.has(await followManual(), { conclusion: 'success' });
    t.equal(posts(), 40);
  });
}

t.test('good redirects that look like an expired login succeed as the manual says, each with one call', async (t) => {
  const { pausedOrAllSent, followManual, posts } = await setup(t, (nth) => (nth === 0 ? null : '/orders/thanks'));
  await pausedOrAllSent();
  t.ok(posts() < 20, `${posts()} calls before the pause`);
  t.has(await followManual(), { conclusion: 'success' });
  t.equal(posts(), 40);
});

t.test('a success at another path makes no outage of good redirects', async (t) => {
  const { pausedOrAllSent, isPaused } = await setup(
    t,
    (nth) => (nth === 0 ? null : '/thanks'),
    {},
    { path: '/search' },
  );
  await pausedOrAllSent();
  t.notOk(await isPaused());
});

t.test('redirects that a lookup will check pause nothing', async (t) => {
  const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}' }];
  const { pausedOrAllSent, isPaused } = await setup(t, expiringLogin, { lookups });
  await pausedOrAllSent();
  t.notOk(await isPaused());
});
