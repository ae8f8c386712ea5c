/** What `sluice sync` prints, and its exit codes. */
import t from 'tap';
import { eventually } from '../../../support/eventually.ts';
import { containing, strictly } from '../../../support/patterns.ts';
import { startProgram } from '../../../support/program.ts';
import { useShops } from './shop-nights.ts';

const { url, key, client, setup } = await useShops();

t.test(
  'refused records get a line with their rows, status, message and step, and the overview shows them',
  async (t) => {
    const { shop, run } = await setup(t, { mug: 8 });
    shop.nextFaults.set('pan', 409);
    const { code, stdout, stderr } = await run({ mug: 9, pot: -1, cup: -1, pan: 20 }, { json: false });
    t.strictSame([code, stdout], [1, '0 created, 1 updated, 0 deleted, 0 unchanged, 3 not confirmed']);
    t.match(
      stderr.split('\n'),
      strictly([
        '4 rows: 3 to create, 1 to update, 0 to delete, 0 unchanged',
        /^.pot. \(row 3\), .cup. \(row 4\): 422 the price must be positive\. Correct its row/,
        /^.pan. \(row 5\): 409 error 409\. Correct its row/,
      ]),
    );
    t.match(await client.admin.overview(), strictly({ status: 'action', summary: /2 jobs.*422/ }));
  },
);

t.test('--json lists each trouble, and one that needs a person wins the exit code', async (t) => {
  const { shop, run, jobOf } = await setup(t);
  shop.nextFaults.set('pot', 'loses_call');
  const { code, report } = await run({ mug: -1, pot: 30, cup: 4 }, { flags: ['--new'] });
  const { job_id, batch_id } = await jobOf('mug');
  const refusal = { status: 422, message: 'the price must be positive', step: /Correct its row/, job_id, batch_id };
  t.equal(code, 5);
  t.match(
    report,
    strictly({
      counts: { created: 1, updated: 0, deleted: 0, unchanged: 0, absent: 0, unconfirmed: 2 },
      troubles: [
        { key: 'mug', row: 2, trouble: 'refused', needs_person: false, ...refusal },
        { key: 'pot', row: 3, trouble: 'held', needs_person: true, step: containing(`sluice failures ${batch_id}`) },
      ],
      exit_code: 5,
    }),
  );
});

t.test('--dry-run prints the plan and its first requests, and changes nothing', async (t) => {
  const { shop, adopting, night, readOnly, refused } = await setup(t);
  t.equal((await readOnly({ mug: 8 }, { flags: ['--new', '--dry-run'] })).code, 0);
  shop.nextFaults.set('jug', 'loses_call');
  const first = { mug: 8, pot: 30, jug: 12 };
  await night(first, 5, ['POST mug', 'POST pot', 'POST jug'], { jug: 'held' }, { flags: ['--new'] });

  const flags = ['--dry-run'];
  const { code, stdout, stderr } = await readOnly({ mug: 9, cup: 4, jug: 12 }, { flags, json: false });
  t.equal(code, 0);
  t.match(stderr, /1 to create, 1 to update, 1 to delete, 0 unchanged, 1 waiting/);
  t.match(stdout, new RegExp(`mug: PUT .*/products/${shop.idOf('mug')}.*"9".*cup: POST.*pot: DELETE`, 's'));
  t.match(
    await readOnly(first, { flags: [...flags, ...adopting({ jug: '' })] }),
    strictly({ code: 0, stderr: /1 to create/ }),
  );
  await refused({ cup: 4 }, '3 of 3', { flags });
});

t.test('--max-wait ends the wait, and the next run reads the results', async (t) => {
  const { shop, run, synced, callsEnd } = await setup(t);
  const release = shop.delay('mug');
  const { code, report } = await run({ mug: 8 }, { flags: ['--new', '--max-wait', '1s'] });
  t.match([code, report.troubles], strictly([1, [{ key: 'mug', trouble: 'unfinished' }]]));
  release();
  await callsEnd();
  t.strictSame(shop.list(), ['mug 8'], 'the call has gone on');
  await synced({ mug: 9 }, ['POST mug', 'PUT mug']);
});

t.test('the text says how many results are those of earlier runs', async (t) => {
  const { shop, run, callsEnd } = await setup(t);
  const releases = ['mug', 'pot'].map(shop.delay);
  await run({ mug: 8, pot: 30 }, { flags: ['--new', '--max-wait', '0s'] });
  for (const release of releases) release();
  await callsEnd();
  const { stdout, stderr } = await run({ mug: 8, pot: 30, cup: 4 }, { json: false });
  t.equal(stdout, '3 created, 0 updated, 0 deleted, 0 unchanged');
  t.match(stderr, /\b2\b.*earlier/);
  t.notMatch((await run({ mug: 9, pot: 30, cup: 4 }, { json: false })).stderr, /earlier/);
});

t.test('the line of a call that is still failing has its status, the message and the batch', async (t) => {
  const upstream = { retry: { for_s: 86_400, base_ms: 100 } };
  const { shop, run, jobOf, callsEnd } = await setup(t, { mug: 8 }, { upstream });
  const flags = ['--max-wait', '0s'];
  shop.faults.set('mug', 500);
  await run({ mug: 9 }, { flags });
  await eventually('a failed call', async () => (await jobOf('mug')).failing_since !== null);
  const { code, stderr } = await run({ mug: 9 }, { flags, json: false });
  t.equal(code, 1);
  t.match(stderr, new RegExp(`mug.*row 2.*500 error 500.*${(await jobOf('mug')).batch_id}`));
  shop.faults.clear();
  await callsEnd();
});

t.test('the step for a refused call names --adopt, which ends it if the record exists or is lost', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { mug: 8, cup: 4 });
  shop.remove('mug');
  const pot = shop.add({ sku: 'pot', price: 1 });
  shop.nextFaults.set('mug', 400).set('pot', 409);
  const prices = { mug: 9, cup: 4, pot: 30 };
  const { stderr } = await night(prices, 1, ['PUT mug', 'POST pot'], { mug: 'refused', pot: 'refused' });
  t.match(stderr, /mug.*400.*Correct its row.*--adopt/);
  t.match(stderr, /pot.*409.*Correct its row.*--adopt/);
  await synced(prices, ['POST mug', 'PUT pot'], { flags: adopting({ mug: '', pot }) });
});

t.test('an API key without access gives 4, and a service that does not respond 3', async (t) => {
  const { shop, run, synced } = await setup(t, { mug: 8 });
  t.equal((await run({ mug: 9 }, { apiKey: 'an-unknown-key' })).code, 4);
  for (const scope of ['submit', 'read'] as const) {
    const { key: apiKey } = await client.admin.apiKeys.create({ name: scope, scopes: [scope] });
    t.equal((await run({ mug: 9 }, { apiKey })).code, 4, `only ${scope}`);
  }
  t.equal((await run({ mug: 9 }, { fetch: () => Promise.reject(new TypeError('fetch failed')) })).code, 3);
  t.strictSame(shop.calls, []);
  await synced({ mug: 9 }, ['PUT mug']);
});

t.test('the program exits with 130 at Ctrl-C, goes on in the next run, and prints a guard as JSON', async (t) => {
  const { shop, argumentsOf } = await setup(t);
  const start = (...flags: string[]) =>
    startProgram(t, ['sync', ...argumentsOf({ mug: 8 }, ['--url', url, ...flags])], { env: { SLUICE_API_KEY: key } });
  const release = shop.delay('mug');
  const first = start('--new');
  await eventually('the call', () => shop.calls.length > 0);
  first.child.kill('SIGINT');
  t.match(await first.ended, strictly({ code: 130, stderr: /1 to create.*go on.*sluice .*cancel/s }));
  release();
  t.match(await start().ended, strictly({ code: 0, stdout: '1 created, 0 updated, 0 deleted, 0 unchanged\n' }));
  const { code, stdout } = await start('--new', '--json').ended;
  t.match([code, JSON.parse(stdout)], strictly([2, { error: { code: 'usage', message: /--new/ }, exit_code: 2 }]));
  t.strictSame([shop.calls, shop.list()], [['POST mug'], ['mug 8']]);
});
