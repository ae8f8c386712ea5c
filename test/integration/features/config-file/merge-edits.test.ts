/** The cases in which an edit of the config file meets a change through the API. */
import t, { type Test } from 'tap';
import { getAccount, patchAccount, putAccount } from '../../../../src/features/accounts/manage-accounts.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { fileStarts } from '../../../support/file-starts.ts';
import { strictly } from '../../../support/patterns.ts';

const api = { base_url: 'https://api.example.test', idempotency_header: null };
const bearer = (token: string) => ({ type: 'bearer', token });
const upstream = (fields: object) => ({ upstreams: { api: { ...api, ...fields } } });
const limit = (fields: object) => ({ ...upstream({}), rate_limits: { api: { upstreams: ['api'], ...fields } } });
const setup = async (t: Test) => fileStarts((await createTestDatabase(t)).database);

t.test('a tenant that the file removes is gone, and a token of a PATCH stays', async (t) => {
  const { start, patch, stored, credentials } = await setup(t);
  const old = { credentials: bearer('old'), headers: { 'x-key': 'old' } };
  await start(upstream({ ...old, tenants: ['hr', 'sales'] }));
  await patch('upstreams', { credentials: bearer('new'), headers: { 'x-key': 'new' } });
  await start(upstream({ ...old, tenants: ['hr'] }));
  const { tenants, headers } = await stored('upstreams');
  t.strictSame([tenants, headers, await credentials()], [['hr'], { 'x-key': 'new' }, bearer('new')]);
});

t.test('a new base_url gets the headers and credentials of the file, and none of a PATCH', async (t) => {
  const { start, patch, stored, credentials } = await setup(t);
  await start(upstream({ credentials: bearer('file') }));
  await patch('upstreams', { credentials: bearer('patched'), headers: { 'x-key': 'patched' } });
  const { warnings } = await start(upstream({ base_url: 'https://new.example.test', credentials: bearer('file') }));
  t.strictSame([(await stored('upstreams')).headers, await credentials()], [{}, bearer('file')]);
  t.match(warnings, strictly([{ fields: [{ field: 'headers/x-key', file: '(not set)', stored: '(hidden)' }] }]));
});

t.test('a line that the file loses closes the upstream, also under a higher revision', async (t) => {
  const { start, patch, stored } = await setup(t);
  for (const [at, [tenants, left]] of [
    [['hr'], []],
    [['hr', 'default'], ['default']],
    [['*'], ['default']],
  ].entries()) {
    for (const revision of [{}, { revision: at + 1 }]) {
      await start(upstream({ tenants, account_secrets: ['API_KEY'], accounts: 'required' }));
      await start({ ...upstream({}), ...revision });
      const found = await stored('upstreams');
      t.strictSame([found.tenants, found.account_secrets, found.accounts], [left, [], 'required']);
    }
  }
  await patch('upstreams', { tenants: ['hr'] });
  t.strictSame((await start({ ...upstream({}), revision: 9 })).warnings, []);
  t.strictSame((await stored('upstreams')).tenants, ['hr'], 'a line that was lost earlier closes nothing');
});

t.test('a limit and its period come from the same side', async (t) => {
  const { start, patch, stored } = await setup(t);
  await start(limit({ limit: 60, per: 60 }));
  await patch('rate_limits', { limit: 2, per: 1 });
  await start(limit({ limit: 120, per: 60 }));
  t.hasStrict(await stored('rate_limits'), { limit: 120, per: 60 });
  await patch('rate_limits', { limit: 9000, algorithm: 'calendar_window', calendar: 'day' });
  await start(limit({ limit: 100, per: 60 }));
  t.hasStrict(await stored('rate_limits'), { limit: 100, per: 60, algorithm: 'sliding_window', calendar: undefined });
});

t.test('a file that omits per gets the longer of its own period and the stored one', async (t) => {
  const { start, patch, stored } = await setup(t);
  await start(limit({ limit: 60, per: 60 }));
  await start(limit({ limit: 60 }));
  for (const [per, count, expected] of [
    [1, 120, 60],
    [3600, 130, 3600],
  ]) {
    await patch('rate_limits', { limit: 2, per });
    await start(limit({ limit: count }));
    t.hasStrict(await stored('rate_limits'), { limit: count, per: expected });
  }
});

t.test('an error of the merge refuses the start, and names the value of the API and the revision', async (t) => {
  const { start, patch, stored } = await setup(t);
  const bucket = { limit: 9, per: 1, algorithm: 'token_bucket' };
  await start(limit(bucket));
  await patch('rate_limits', { algorithm: 'fixed_window' });
  const edited = { ...limit({ ...bucket, burst: 3 }), ...upstream({ timeout_ms: 1 }) };
  const { errors } = await start(edited).catch((error) => error);
  const message = /algorithm is "token_bucket" in the file and "fixed_window" in use\. .*"revision": 1 /;
  t.match(errors, strictly([{ pointer: '/rate_limits/api/burst', message }]));
  t.equal((await stored('upstreams')).timeout_ms, 15_000);
  await start({ ...edited, revision: 1 });
  t.hasStrict(await stored('rate_limits'), { algorithm: 'token_bucket', burst: 3 });
});

t.test("an account is merged too, but never with an application's texts", async (t) => {
  const { start, deps } = await setup(t);
  const open = upstream({ accounts: 'required', account_origins: [], account_secrets: ['API_KEY'] });
  const file = (accounts: object) => ({ ...open, accounts: { api: accounts } });
  const [filed, own] = ['filed', 'own'].map((partitionKey) => ({ upstream: 'api', partitionKey }));
  await start(file({ filed: { headers: { a: '1' } } }));
  await patchAccount(deps, filed!, { headers: { b: '1' } });
  await putAccount(deps, own!, { headers: { b: '${API_KEY}' } }, 'default');
  const { warnings } = await start(file({ filed: { headers: { a: '2' } }, own: { headers: { a: '2' } } }));
  t.strictSame((await getAccount(deps, filed!)).definition.headers, { a: '2', b: '1' });
  t.hasStrict(await getAccount(deps, own!), { writtenBy: 'application', definition: { headers: { a: undefined } } });
  t.ok(warnings.some(({ definition }) => definition === '/accounts/api/own'));
});
