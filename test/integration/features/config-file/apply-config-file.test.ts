/** A start applies the edits of the config file, keeps the changes of operators, and says where the two differ. */
import t, { type Test } from 'tap';
import { compareDefinitions } from '../../../../src/engine/decisions/definitions/difference.ts';
import { forgetDifferences } from '../../../../src/engine/io/definitions/filed-definitions.ts';
import { putAccount } from '../../../../src/features/accounts/manage-accounts.ts';
import { deleteDefinition, putDefinition, setPaused } from '../../../../src/features/definitions/manage-definitions.ts';
import { listPresets } from '../../../../src/features/definitions/presets.ts';
import { createTestApp } from '../../../support/app.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { fileStarts } from '../../../support/file-starts.ts';
import { strictly } from '../../../support/patterns.ts';

const api = { base_url: 'https://api.example.test', idempotency_header: null };
const rate = (limit: number) => ({ limit, per: 1, upstreams: ['api'] });
const file = (limit: number, upstream: object = {}) => ({
  upstreams: { api: { ...api, ...upstream } },
  rate_limits: { api: rate(limit) },
});

const setup = async (t: Test) => fileStarts((await createTestDatabase(t)).database);

t.test('a lower limit in a file without a revision is in force after a restart', async (t) => {
  const { start, stored } = await setup(t);
  await start(file(100));
  t.same(await start(file(10)), {
    created: [],
    overwritten: ['/rate_limits/api'],
    kept: ['/upstreams/api'],
    warnings: [],
  });
  t.match(await stored('rate_limits'), strictly({ limit: 10 }));
  await start({});
  await start(file(7));
  t.match(await stored('rate_limits'), strictly({ limit: 7 }), 'also after it was out of the file for a while');
  await start({ queues: { default: { ordering: 'fifo' } } });
  await start({ queues: { default: {} } });
  t.match(await stored('queues', 'default'), strictly({ ordering: 'none' }));
});

t.test('each start warns of a renamed limit, until it is deleted', async (t) => {
  const { deps, start, stored } = await setup(t);
  await start(file(10));
  await putDefinition(deps, 'rate_limits', 'never-filed', rate(50));
  const renamed = { upstreams: { api }, rate_limits: { wider: rate(100) } };
  const warning = {
    msg: /no longer has/,
    definition: '/rate_limits/api',
    remedy: /DELETE \/admin\/rate-limits\/api\./,
  };
  for (const json of [renamed, renamed]) t.match((await start(json)).warnings, strictly({ length: 1, 0: warning }));
  t.match(await stored('rate_limits'), strictly({ limit: 10 }));
  await deleteDefinition(deps, 'rate_limits', 'api');
  t.same((await start(renamed)).warnings, []);
});

t.test('a PUT or a return to the file ends the warning of a removed definition, but a pause does not', async (t) => {
  const { deps, start } = await setup(t);
  const warned = async (json: object) => (await start(json)).warnings.map(({ definition }) => definition);
  await start({ upstreams: { api }, queues: { sms: {} }, accounts: { api: { 'a/b': {} } } });
  await start({});
  await setPaused(deps, 'queues', 'sms', true);
  t.strictSame(await warned({}), ['/upstreams/api', '/queues/sms', '/accounts/api/a~1b']);
  await putDefinition(deps, 'queues', 'sms', {});
  await putAccount(deps, { upstream: 'api', partitionKey: 'a/b' }, {});
  t.strictSame(await warned({ upstreams: { api } }), []);
});

t.test('a change through the API outlasts restarts and edits of other fields, until its line is edited', async (t) => {
  const { deps, start, stored } = await setup(t);
  await start(file(100));
  await putDefinition(deps, 'rate_limits', 'api', rate(50));
  for (const timeout_ms of [100, 10, 10]) {
    const { warnings } = await start(file(100, { timeout_ms }));
    t.equal(warnings.length, 1);
    t.match(
      warnings[0],
      strictly({ fields: [{ field: 'limit', file: '100', stored: '50' }], remedy: /"revision": 1 / }),
    );
    t.match([await stored('rate_limits'), await stored('upstreams')], strictly([{ limit: 50 }, { timeout_ms }]));
  }
  t.match(
    (await start(file(20))).warnings,
    strictly([{ msg: /has replaced/, fields: [{ field: 'limit', file: '20', stored: '50' }] }]),
  );
  t.match(await stored('rate_limits'), strictly({ limit: 20 }));
});

t.test('only a higher revision undoes a deletion, or a pause or resume against what the file states', async (t) => {
  const { deps, start, stored } = await setup(t);
  const json = { ...file(100, { paused: false }), queues: { off: { paused: true } } };
  await start(json);
  await setPaused(deps, 'upstreams', 'api', true);
  await setPaused(deps, 'queues', 'off', false);
  await deleteDefinition(deps, 'rate_limits', 'api');
  for (const again of [json, json, { ...json, revision: 0 }]) {
    const { kept, warnings } = await start(again);
    t.same([kept.length, warnings.length], [3, 3]);
  }
  await t.rejects(stored('rate_limits'), { code: 'not_found' });
  t.match((await start({ ...json, revision: 1 })).warnings, strictly([{ msg: 'a new definition has ended a pause' }]));
  t.match([await stored('upstreams'), await stored('queues', 'off')], strictly([{ paused: false }, { paused: true }]));
  t.match(await stored('rate_limits'), strictly({ limit: 100 }));
});

for (const [kind, base, field] of [
  ['upstreams', api, 'timeout_ms'],
  ['queues', {}, 'weight'],
] as const) {
  const fileWith = (fields: object, revision?: number) => ({
    ...(revision && { revision }),
    [kind]: { api: { ...base, ...fields } },
  });

  t.test(`${kind}: a file that omits paused applies its edits, and keeps a pause`, async (t) => {
    const { database, deps, start, stored } = await setup(t);
    await start(fileWith({}));
    await setPaused(deps, kind, 'api', true);
    for (const [value, revision] of [[2], [2], [3], [3, 1], [4, 2], [4, 2]]) {
      t.same((await start(fileWith({ [field]: value }, revision))).warnings, []);
      t.hasStrict(await stored(kind), { paused: true, [field]: value });
    }
    await start(fileWith({ [field]: 5 }, 2));
    await putDefinition(deps, kind, 'api', { ...base, [field]: 5, paused: true });
    const records = await database.query('select difference from sluice.filed_definitions');
    t.same(records, [{ difference: null }], 'a PUT ends a difference during the pause');
  });

  t.test(`${kind}: a file ends its own pause by dropping it`, async (t) => {
    const { start, stored } = await setup(t);
    for (const revisions of [[undefined], [1, 2]]) {
      await start(fileWith({ paused: true }, revisions[0]));
      t.hasStrict(await stored(kind), { paused: true });
      for (const revision of revisions) await start(fileWith({}, revision));
      t.hasStrict(await stored(kind), { paused: false });
    }
  });
}

t.test('a file with a revision applies no edit without a higher one, and says so', async (t) => {
  const { start, stored } = await setup(t);
  await start({ ...file(100), revision: 4 });
  t.match((await start({ ...file(10), revision: 4 })).warnings, strictly([{ remedy: /"revision": 5 / }]));
  t.match(await stored('rate_limits'), strictly({ limit: 100 }));
  await start(file(10));
  await start({ ...file(100), revision: 4 });
  t.match(
    await stored('rate_limits'),
    strictly({ limit: 10 }),
    'without the revision it does, and the stored revision stays',
  );
});

t.test('a definition of the API takes the fields that a new entry states, and keeps the others', async (t) => {
  const { deps, start, stored } = await setup(t);
  await putDefinition(deps, 'upstreams', 'api', { ...api, timeout_ms: 1, connect_timeout_ms: 1 });
  await start(file(10, { timeout_ms: 15_000 }));
  t.hasStrict(await stored('upstreams'), { timeout_ms: 15_000, connect_timeout_ms: 1 });
});

t.test('of replicas that start at once with an edited file, one applies the edit and none warns', async (t) => {
  const { start } = await setup(t);
  await start(file(100));
  const starts = await Promise.all(Array.from({ length: 5 }, () => start(file(10))));
  t.same(
    starts.flatMap(({ overwritten, warnings }) => [...overwritten, ...warnings]),
    ['/rate_limits/api'],
  );
});

t.test('an unchanged file differs from nothing, whatever Sluice adds when it stores a definition', async (t) => {
  const { start } = await setup(t);
  const rate_limits = {
    day: { limit: 5, algorithm: 'calendar_window', calendar: 'day', upstreams: ['api'] },
    own: { ...rate(5), scope: 'process' },
    slots: { limit: null, max_in_flight: 2, upstreams: ['api'] },
  };
  for (const { definitions, secrets } of [
    { definitions: { ...file(1), rate_limits }, secrets: [] },
    ...listPresets(),
  ]) {
    await start(definitions, new Set(secrets));
    const { overwritten, warnings } = await start(definitions, new Set(secrets));
    // The definitions of the files before this one have warnings of another kind.
    t.same([...overwritten, ...warnings.filter(({ msg }) => !/no longer has/.test(String(msg)))], []);
  }
});

t.test('the overview shows a difference without the values of headers, until it ends', async (t) => {
  const { database, deps, start } = await setup(t);
  const read = async () => {
    const { app } = await createTestApp(t, database);
    const { problems } = (await app.inject('/admin/overview')).json<{ problems: Array<{ kind: string }> }>();
    return problems.filter(({ kind }) => kind === 'config_differs');
  };
  const json = file(1, { headers: { 'x-key': 'first-secret' }, retry: { max_attempts: 2 } });
  await start(json);
  await putDefinition(deps, 'upstreams', 'api', { ...api, headers: { 'x-key': 'second-secret' } });
  const { warnings } = await start(json);
  const problems = await read();
  t.match(
    problems,
    strictly([
      {
        upstream: 'api',
        title:
          'The upstream api differs from the config file: headers/x-key is (hidden) in the file and (hidden) in use; retry/max_attempts is 2 in the file and null in use.',
        advice: /PUT the file's definition to \/admin\/upstreams\/api/,
      },
    ]),
  );
  t.notMatch(JSON.stringify([warnings, problems]), /-secret/);
  await forgetDifferences(database);
  t.same(await read(), [], 'a start without a file');
  await start(json);
  await putDefinition(deps, 'upstreams', 'api', json.upstreams.api);
  t.same(await read(), [], 'a PUT of the definition in the file');
});

t.test('secret values are hidden at any depth, also where the other side has none', async (t) => {
  const secret = { tls: { ca: 'a-secret' }, accounts: [{ credentials: { token: 'a-secret' }, weight: 2 }] };
  t.same(compareDefinitions(secret, { tls: null }), [
    { field: 'tls', file: '(hidden)', stored: 'null' },
    { field: 'accounts', file: '[{"credentials":"(hidden)","weight":2}]', stored: '(not set)' },
  ]);
});
