/** `sluice run` without a service, for rows that share calls. */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import t from 'tap';
import { type LocalRequest, planLocal } from '../../../../src/clients/in-process/plan/plan.ts';
import { applyPlan } from '../../../../src/clients/in-process/service/apply-plan.ts';
import { readStored } from '../../../../src/engine/io/definitions/stored-definitions.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { useClaims } from '../../../support/claims.ts';
import { listen } from '../../../support/listen.ts';
import { containing } from '../../../support/patterns.ts';
import { programFile } from '../../../support/quick-program.ts';
import { startIn, tableRun } from '../../../support/table-run.ts';

const plan = (request: Partial<LocalRequest>) =>
  planLocal({ origin: 'http://127.0.0.1:1', headers: [], ...request }, { HUBSPOT_TOKEN: 'a' });
const entry = { method: 'POST', path: '/bulk', items: '', max_items: 5, unlisted: 'success' };

t.test('own entries come before those of the preset, and a run has no bucket', async (t) => {
  const { definition, rateLimits } = plan({ preset: 'hubspot', packs: true, pack: [JSON.stringify(entry)] });
  t.same(
    definition.packs!.map(({ max_items }) => max_items),
    [5, 100, 100, 100, 100, 100, 100],
  );
  t.same([...rateLimits.keys()], [...plan({ preset: 'hubspot' }).rateLimits.keys()]);
  t.equal(plan({ preset: 'hubspot' }).definition.packs, undefined);
});

t.test('a run keeps the stored entries of a preset only while jobs are unfinished', async (t) => {
  const store = await useClaims(t);
  const current = plan({ preset: 'hubspot', packs: true });
  const deps = { database: store.database, clock: systemClock, secrets: new Set(current.secrets.keys()) };
  async function entriesAfter(next) {
    await applyPlan(deps, next);
    return (await readStored(store.database, 'upstreams', next.upstream))!.definition.packs;
  }
  const packs = current.definition.packs!.slice(0, 3).map((each) => ({ ...each, max_items: 7 }));
  const earlier = { ...current, definition: { ...current.definition, packs }, presetEntries: packs.length };
  await applyPlan(deps, earlier);
  t.same(await entriesAfter(current), current.definition.packs);

  await applyPlan(deps, earlier);
  await store.addJobs({ count: 1, upstream: current.upstream });
  t.same(await entriesAfter(current), packs);
  const withOwn = plan({ preset: 'hubspot', packs: true, pack: [JSON.stringify({ ...entry, path: packs[0]!.path })] });
  t.same(await entriesAfter(withOwn), [withOwn.definition.packs![0], ...packs], '--pack still adds an entry');
  t.same(await entriesAfter(current), packs, 'which is not kept');
  t.equal(await entriesAfter(plan({ preset: 'hubspot' })), undefined);
  t.same(await entriesAfter(current), current.definition.packs);
});

t.test('a wrong option says what is wrong', async (t) => {
  t.throws(() => plan({ packs: true }), /--packs needs --preset/);
  t.throws(() => plan({ packs: true, preset: 'stripe' }), /"stripe" has no entries for packs/);
  t.throws(() => plan({ pack: [JSON.stringify([entry, { ...entry, max_items: 0 }])] }), /--pack, pack 2: .*max_items/);
});

t.test('each row gets its own element, and a second run sends nothing', async (t) => {
  const calls: string[][] = [];
  const api = createServer(async (request, response) => {
    const { inputs } = (await json(request)) as { inputs: Array<{ objectWriteTraceId: string }> };
    const ids = inputs.map(({ objectWriteTraceId }) => objectWriteTraceId);
    calls.push(ids);
    const results = ids
      .filter((id) => id !== '7')
      .map((id) => ({ id: id === '9' ? '' : `new-${id}`, objectWriteTraceId: id }));
    const errors = ids.includes('7') ? [{ message: 'no such city', context: { objectWriteTraceId: ['7'] } }] : [];
    response.writeHead(207, { 'content-type': 'application/json' });
    response.end(JSON.stringify({ results: results.reverse(), errors }));
  });
  const to = `POST http://127.0.0.1:${await listen(t, api)}/crm/v3/objects/contacts/batch/create`;
  const program = programFile();
  const run = await tableRun(t, program);
  run.writeRows(1, 250);
  writeFileSync(
    join(run.folder, 'body.json'),
    '{"inputs":[{"objectWriteTraceId":"{id}","properties":{"name":"{name}"}}]}',
  );
  const command = [
    program,
    'run',
    'rows.csv',
    '--to',
    to,
    '--preset',
    'hubspot',
    '--packs',
    '--key-column',
    'id',
    '--body',
    '@body.json',
    '--add',
    'new_id=/id',
    '--expect',
    '/id',
    '--out',
    'result.csv',
  ];
  const start = (...more: string[]) => startIn(t, run.folder, [...command, ...more], { HUBSPOT_TOKEN: 'a' }).ended;

  const keyless = await start('--dry-run', '--body', '{"inputs":[{"id":"{id}"}]}');
  t.match(keyless.stdout, containing('0 calls; 250 rows would be rejected'));
  t.match((await start('--dry-run')).stdout, containing('about 3 calls for 250 rows'));
  const { stdout, stderr } = await start();
  t.match(stderr, containing('250 new; about 3 calls'));
  t.match(stdout, containing('This run sent 250 rows in packs'));
  t.same(calls[0], ['1']);
  t.same(
    calls.map(({ length }) => length).sort((a, b) => a - b),
    [1, 49, 100, 100],
  );
  const result = run.result();
  t.match(result[6], /^7,Customer 7,failed,207,no such city/);
  t.match(result[8], /^9,Customer 9,held,.*\/id is empty/);
  t.equal(result.filter((line, at) => line.endsWith(`,succeeded,207,,new-${at + 1}`)).length, 248);

  t.match((await start()).stdout, containing('This run sent nothing'));
  t.equal(calls.length, 4);
  t.same(run.result(), result);
});
