/** The state and the controls of an API whose calls do not flow. */
import t from 'tap';
import { eventually } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { startRecordingApi } from '../../support/recording-api.ts';
import { useOperator } from './operator.ts';

expectError(t, /their lanes? stop/);

t.test('a stopped or cooling API can be paused', async (t) => {
  const { url, client, page, sees } = await useOperator(t);
  const api = await startRecordingApi(t, (response, request) =>
    response.writeHead(Number(request.url.slice(1)), request.url === '/429' ? { 'retry-after': '900' } : {}).end(),
  );
  const read = (name: string) => client.admin.upstreams.get(name);
  for (const [state, path] of Object.entries({ stopped: '/401', cooling: '/429' })) {
    await client.putUpstream(state, api.url);
    await client.submit(
      state,
      Array.from({ length: 5 }, (_, n) => ({ path, idempotency_key: `${state}-${n}` })),
    );
    await eventually(state, async () => (await read(state)).condition.state === state);
    await page.goto('about:blank');
    await page.goto(`${url}/#/upstreams`);
    const row = page.getByRole('row', { name: new RegExp(`^${state}`) });
    await row.getByRole('button', { name: /^Resume/ }).waitFor();
    const pause = row.getByRole('button', { name: 'Pause', exact: true });
    if (!t.equal(await pause.count(), 1, state)) continue;
    await pause.click();
    await sees(`Paused ${state}.`);
    t.ok((await read(state)).paused);
    await pause.waitFor({ state: 'detached' });
  }
});

t.test('an API under a paused limit or a limit of 0 is shown as paused', async (t) => {
  const { url, client, api, page } = await useOperator(t);
  for (const name of ['halted', 'zero', 'free', 'partly']) await client.putUpstream(name, api.url);
  const limit = (name: string, more: object = {}) =>
    client.putRateLimit(name, { limit: 10, per: 60, upstreams: [name], ...more });
  await limit('halted');
  await limit('zero', { limit: 0 });
  await limit('free');
  await limit('partly', { by_partition: true });
  await client.call('POST', '/admin/rate-windows/halted/pause');
  await client.call('POST', '/admin/rate-windows/partly/pause', { body: { partition_key: 'one' } });
  await client.submit('halted', [{ idempotency_key: 'waits' }]);
  const row = (name: string) =>
    page.getByRole('table', { name: /^APIs/ }).getByRole('row', { name: new RegExp(`^${name}`) });
  const stateOf = (name: string) => row(name).locator('.condition').textContent();

  await page.goto(url);
  t.equal(await stateOf('halted'), 'paused', 'on the overview');
  await page.goto(`${url}/#/upstreams`);
  await row('free').waitFor();
  t.match(await stateOf('halted'), /^paused.*The rate limit halted is paused/);
  t.match(await stateOf('zero'), /^paused.*because its limit is 0/);
  t.equal(await stateOf('free'), 'open');
  t.equal(await stateOf('partly'), 'open', 'the other accounts go on');
  t.strictSame(await row('halted').getByRole('button').allTextContents(), ['Pause'], 'a resume would not open it');
});
