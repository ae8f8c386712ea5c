/** Only a result of its first create lets a new state write more. Without one, the run stops, and the next run goes on. */
import { readFileSync, writeFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { digestOf } from '../../../../src/clients/spreadsheet/calls/digest.ts';
import { eventually } from '../../../support/eventually.ts';
import { containing } from '../../../support/patterns.ts';
import { sendJson } from '../../../support/recording-api.ts';
import { isNew, type Listed, useListedShops } from './listed-shop.ts';
import { callsFor, numbered } from './shop-nights.ts';

const { setup, expire } = await useListedShops();
const existing = numbered(7);
const whole = (records: Listed[]) => records;
const newestTwo = (records: Listed[]) => records.toReversed().slice(0, 2);
const oldestTwo = (records: Listed[]) => records.slice(0, 2);
const corrected = { flags: ['--list', '/list?all=1'] };
const hasty = { flags: ['--new', '--max-wait', '0s'] };
/** An outage would give a failing create its attempts back. */
const withoutOutages = { upstream: { outage: null } };

async function setupCut(t: Test, view: typeof whole) {
  const site = await setup(t, existing, withoutOutages);
  site.list.view = view;
  return site;
}

for (const fault of ['omits_id', 'warns', 'loses_response'] as const) {
  t.test(`a cut list that gives the id of a create which ${fault} fails the trial`, async (t) => {
    const { run, night, synced, shop, list } = await setupCut(t, newestTwo);
    shop.faults.set('POST', fault);
    const { stderr } = await night(existing, 5, ['POST p0'], { p5: 'unlisted' }, isNew);
    t.match(stderr, /created "p0" with the id "8".*has 2 records as before.*delete the new one/s);
    t.strictSame([(await run(existing)).code, shop.calls], [5, []], 'also in the next run');
    shop.products.delete('8');
    list.view = whole;
    await synced(existing, [], corrected);
  });

  t.test(`a whole list that gives the id of a create which ${fault} passes the trial`, async (t) => {
    const { synced, shop } = await setup(t);
    shop.faults.set('POST', fault);
    await synced(numbered(3), callsFor('POST', numbered(3)), isNew);
  });
}

for (const [fault, code, trouble, cause] of [
  ['warns', 5, 'in_doubt', 'may have taken effect'],
  ['loses_response', 5, 'held', 'may have taken effect'],
  [503, 1, 'failed', 'has failed'],
  [408, 5, 'held', 'may have taken effect'],
] as const) {
  t.test(`after a first create that meets ${fault}, nothing else is written`, async (t) => {
    const { night, shop } = await setupCut(t, oldestTwo);
    shop.faults.set('POST', fault);
    const calls = code === 1 ? ['POST p2', 'POST p2'] : ['POST p2'];
    const { report } = await night({ ...existing, p0: 2 }, code, calls, { p2: trouble }, isNew);
    t.match(report.list_error, containing(cause));
    t.match(report.list_error, /create of "p2" tests the list.*nothing else was sent.*without --new/s);
  });
}

t.test('a first create that outlasts --max-wait stays alone, and a later run judges it', async (t) => {
  const { run, night, shop, callsEnd } = await setupCut(t, oldestTwo);
  const release = shop.delay('p2');
  const first = await run(existing, hasty);
  t.strictSame([first.code, (await run(existing, { flags: ['--max-wait', '0s'] })).code], [1, 1]);
  t.match(first.stderr, /create of "p2" tests the list, and has not ended/);
  release();
  await callsEnd();
  t.match((await night(existing, 5, ['POST p2'], { p2: 'unlisted' })).stderr, /does not show that record/);
});

t.test('a first create that fails once is awaited, and no other is sent meanwhile', async (t) => {
  const { night, shop, declare } = await setupCut(t, oldestTwo);
  await declare({ retry: { max_attempts: 2, base_ms: 1_000, cap_ms: 1_000 } });
  shop.nextFaults.set('p2', 503);
  await night(existing, 5, ['POST p2', 'POST p2'], { p2: 'unlisted' }, isNew);
});

t.test('a first create that keeps failing ends the run, and the next run takes another row', async (t) => {
  const { run, shop, declare } = await setup(t, { old: 1 });
  await declare({ idempotency_header: 'Idempotency-Key', retry: { max_attempts: 1_000, base_ms: 50, cap_ms: 50 } });
  shop.faults.set('p0', 500);
  const file = { old: 2, ...numbered(3) };
  const first = await run(file, isNew);
  t.strictSame([first.code, ...new Set(shop.calls)], [1, 'POST p0']);
  t.match(first.stderr, /create of "p0" tests the list, and keeps failing/);
  const second = run(file);
  await eventually('the other writes', () => shop.list().join() === 'old 2,p1 1,p2 1');
  shop.faults.clear();
  t.equal((await second).code, 0);
});

for (const [options, flags] of Object.entries({ 'the same options': [], 'other options': corrected.flags })) {
  t.test(`a refused create that --adopt settles does not fail the trial of ${options}`, async (t) => {
    const { night, synced, list, shop, adopting } = await setup(t, { ...numbered(2, 9), old: 1 });
    const file = { ...numbered(2), old: 1 };
    // The update brings them back from the archive.
    list.view = (records) => records.filter(({ price }) => price !== 9);
    shop.faults.set('POST', 409);
    await night(file, 1, ['POST p0', 'POST p1'], { p0: 'refused', p1: 'refused' }, isNew);
    await synced(file, ['PUT p0', 'PUT p1'], { flags: [...flags, ...adopting({ p0: '1', p1: '2' })] });
  });
}

t.test('a failed trial of 1.12.0 doubles no further record', async (t) => {
  const { run, shop, state } = await setupCut(t, newestTwo);
  await run(existing, isNew);
  const released = digestOf(JSON.stringify(['/list', 'link'])).slice(0, 12);
  writeFileSync(state, readFileSync(state, 'utf8').replace(/"paging":"[^"]+"/, `"paging":"${released}"`));
  t.strictSame([(await run(existing)).code, shop.calls], [5, ['POST p0']]);
});

t.test('after a failed reading, nothing else is written until the next run', async (t) => {
  const { night, synced, list, shop } = await setup(t);
  list.before = (_, response) => shop.calls.length === 1 && sendJson(response, 403, {});
  const { report } = await night(numbered(3), 1, ['POST p0'], {}, isNew);
  t.match(report.list_error, /list could not be read.*403.*nothing else was sent/s);
  list.before = () => undefined;
  await synced(numbered(3), ['POST p1', 'POST p2']);
});

t.test('the next run takes an untried row, so one bad row does not block the trial', async (t) => {
  const { night, shop, adopting } = await setup(t);
  shop.faults.set('p0', 'loses_call');
  await night(numbered(3), 5, ['POST p0'], { p0: 'held' }, isNew);
  shop.nextFaults.set('p1', 'challenge');
  await night(numbered(3), 5, ['POST p1'], { p1: 'in_doubt' }, { flags: adopting({ p0: '' }) });
  await night(numbered(3), 5, ['POST p2', 'POST p0'], { p0: 'held', p1: 'in_doubt' });
});

t.test('once all rows were tried, the one that has waited longest goes first', async (t) => {
  const { run, shop } = await setup(t, {}, withoutOutages);
  shop.faults.set('POST', 503);
  for (const [nth, sku] of ['p0', 'p1', 'p0', 'p1'].entries()) {
    const { code } = await run(numbered(2), nth === 0 ? isNew : {});
    t.strictSame([code, ...new Set(shop.calls.splice(0))], [1, `POST ${sku}`]);
  }
});

t.test('a held create whose id --adopt gives must still show in the list', async (t) => {
  const { night, shop, adopting } = await setupCut(t, oldestTwo);
  shop.nextFaults.set('p2', 'loses_response');
  await night(existing, 5, ['POST p2'], { p2: 'held' }, isNew);
  const { stderr } = await night(existing, 5, [], {}, { flags: adopting({ p2: '8' }) });
  t.match(stderr, /created "p2" with the id "8".*does not show that record/s);
});

t.test('an older record with the key of a refused create does not end the trial', async (t) => {
  const { night, shop, list } = await setupCut(t, oldestTwo);
  shop.nextFaults.set('p2', 409);
  for (const sku of ['p3', 'p4']) shop.nextFaults.set(sku, 'loses_call');
  list.view = (records) => records.slice(0, shop.calls.length === 0 ? 2 : 3);
  await night(existing, 5, ['POST p2', 'POST p3', 'POST p4'], { p3: 'held', p4: 'held' }, isNew);
});

t.test('an older record that replaces a deleted first create does not end the trial', async (t) => {
  const { run, night, shop, list } = await setupCut(t, oldestTwo);
  await night(existing, 5, ['POST p2'], { p2: 'unlisted' }, isNew);
  shop.products.delete('8');
  list.view = (records) => records.slice(0, 3);
  t.strictSame([(await run(existing)).code, shop.calls], [5, ['POST p3']]);
});

for (const option of [
  ['--list-key', '/sku'],
  ['--list-items', '/items'],
]) {
  t.test(`another ${option[0]} begins a new trial`, async (t) => {
    const { run, shop, list } = await setupCut(t, newestTwo);
    const withLink = list.layout;
    list.layout = (items, page) => [{ items }, withLink(items, page)[1]];
    await run(existing, isNew);
    list.view = (records) => records.toReversed().slice(0, 4);
    t.strictSame([(await run(existing, { flags: option })).code, shop.calls], [5, ['POST p0', 'POST p1']]);
  });
}

t.test('refused creates whose keys have expired are still tried one by one', async (t) => {
  const { night, list } = await setup(t);
  list.view = () => [];
  await night(numbered(3, 0), 1, callsFor('POST', numbered(3)), { p0: 'refused', p1: 'refused', p2: 'refused' }, isNew);
  await expire('keys');
  t.match((await night(numbered(3), 5, ['POST p0'], { p0: 'unlisted' })).stderr, /created "p0"/);
});
