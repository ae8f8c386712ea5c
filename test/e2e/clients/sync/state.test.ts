/** The state of `sluice sync` doubles nothing: after a kill, beside another run, as an older copy, and after the retention. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import t from 'tap';
import { TestClient } from '../../../support/client.ts';
import { strictly } from '../../../support/patterns.ts';
import { bySize } from '../../../support/size.ts';
import { isSubmission, isWrite, killed, listOf, useShops } from './shop-nights.ts';

const { url, key, client, setup, expire } = await useShops();
const eraser = new TestClient(url, (await client.admin.apiKeys.create({ name: 'eraser', scopes: ['erase'] })).key);
const isNew = { flags: ['--new'] };

t.test('the state has no other cell than the key, and no secret', async (t) => {
  const upstream = { headers: { 'x-token': 'token-of-the-shop' } };
  const { shop, state, write, night } = await setup(t, undefined, { upstream });
  const file = write('sku,price,note\nmug,8,first-cell\npot,-1,second-cell\n');
  const flags = ['--new', '--header', 'X-Note: text-of-a-header'];
  await night(file, 1, ['POST mug', 'POST pot'], { pot: 'refused' }, { flags });
  const text = readFileSync(state, 'utf8');
  const searched = ['"version"', 'mug', 'pot', '-cell', 'token-of', 'text-of', 'positive', key, shop.url];
  t.strictSame(
    searched.filter((part) => text.includes(part)),
    ['"version"', 'mug', 'pot'],
  );
  t.strictSame(readdirSync(dirname(state)).sort(), ['1.csv', 'products.sync'], 'no draft stays');
});

/** A kill at a read differs little from one at the next write, so the small size counts only the writes. */
function nthRequest(nth: number): typeof isSubmission {
  let requests = 0;
  return (input, init) => bySize({ small: isWrite(input, init), full: true }) && requests++ === nth;
}

for (const when of ['before', 'after'] as const) {
  t.test(`a kill ${when} any request of a first run doubles nothing`, async (t) => {
    let step = 0;
    for (let code = 130; code === 130; step++) {
      const { shop, state, run } = await setup(t);
      ({ code } = await run({ mug: 8, pot: 30 }, { ...isNew, ...killed(when, nthRequest(step)) }));
      const next = await run({ mug: 9, cup: 4 }, existsSync(state) ? {} : isNew);
      t.strictSame([next.code, shop.list()], [0, ['cup 4', 'mug 9']], `request ${step}`);
    }
    t.ok(step > 1, 'a run was killed');
  });

  t.test(`a kill ${when} any request of a later run loses and doubles nothing`, async (t) => {
    // A price and a deleted product return, a new product changes, and the others stay.
    const during = { mug: 9, cup: 4, jug: 12 };
    const after = { mug: 8, pot: 30, cup: 5, jug: 12 };
    let step = 0;
    for (let code = 130; code === 130; step++) {
      const { shop, run } = await setup(t);
      // The killed run replaces one refused create, and dismisses another.
      await run({ mug: 8, pot: 30, jug: -1, pan: -1 }, isNew);
      ({ code } = await run(during, killed(when, nthRequest(step))));
      const next = await run(after);
      t.strictSame([next.code, shop.list()], [0, listOf(after)], `request ${step}`);
    }
    t.ok(step > 2, 'runs were killed at the submission and the dismissal');
  });
}

t.test('a submission whose response is lost is repeated without a second call', async (t) => {
  const { synced } = await setup(t);
  let losses = 1;
  await synced({ mug: 8 }, ['POST mug'], {
    ...isNew,
    async fetch(input, init) {
      const response = await fetch(input, init);
      if (!isSubmission(input, init) || losses-- <= 0) return response;
      await response.arrayBuffer();
      throw new TypeError('fetch failed');
    },
  });
});

for (const [moment, fits] of [
  ['has planned', (input) => String(input).includes('cursor=now')],
  ['has noted its submission', isSubmission],
] as const) {
  t.test(`a run that ${moment} stops with 4 if another comes first`, async (t) => {
    const { shop, run, synced } = await setup(t, { cup: 4 });
    let other: Promise<unknown> | undefined;
    const late = await run(
      { cup: 4, mug: 8 },
      {
        async fetch(input, init) {
          if (fits(input, init)) other ??= synced({ cup: 4, mug: 9 }, ['POST mug']);
          await other;
          return fetch(input, init);
        },
      },
    );
    t.match(late, strictly({ code: 4, stderr: /another run/ }));
    t.strictSame(shop.calls, []);
    await synced({ cup: 4, mug: 8 }, ['PUT mug']);
  });
}

t.test('of two first runs, only one creates the file', async (t) => {
  const { run, synced } = await setup(t);
  let other: Promise<unknown> | undefined;
  const late = await run(
    { mug: 8 },
    {
      ...isNew,
      async fetch(input, init) {
        if (String(input).includes('cursor=now')) other ??= synced({ mug: 8 }, ['POST mug'], isNew);
        await other;
        return fetch(input, init);
      },
    },
  );
  t.equal(late.code, 4);
  await synced({ mug: 8 }, []);
});

t.test('two runs at once double nothing', async (t) => {
  const { shop, run, synced } = await setup(t, { cup: 4, pot: 30 });
  const prices = { cup: 5, mug: 8 };
  const codes = (await Promise.all([run(prices), run(prices)])).map(({ code }) => code);
  t.match(codes.sort().join(), /^0,[04]$/);
  t.strictSame(shop.calls.splice(0).sort(), ['DELETE pot', 'POST mug', 'PUT cup']);
  await synced(prices, []);
});

t.test('an older copy of the state catches up, also after the keys have expired', async (t) => {
  const { state, synced } = await setup(t, { mug: 8, pot: 30 });
  const copy = readFileSync(state);
  await synced({ mug: 9, cup: 4 }, ['PUT mug', 'POST cup', 'DELETE pot']);
  await synced({ mug: 9, cup: 5, jug: 12 }, ['PUT cup', 'POST jug']);
  writeFileSync(state, copy);
  await synced({ mug: 9, cup: 5, jug: 12 }, []);
  t.ok(await expire('keys'));
  writeFileSync(state, copy);
  await synced({ mug: 8, pot: 30, cup: 5 }, ['PUT mug', 'POST pot', 'DELETE jug']);
});

t.test('a failed call whose key has expired is dismissed and sent again', async (t) => {
  const { night, synced, deadLetters } = await setup(t, { mug: 8, cup: 4 });
  await night({ mug: -1, pot: -1, cup: 4 }, 1, ['PUT mug', 'POST pot'], { mug: 'refused', pot: 'refused' });
  t.ok(await expire('keys'));
  await synced({ mug: 9, pot: 30, cup: 4 }, ['PUT mug', 'POST pot']);
  t.strictSame(await deadLetters(), []);
});

t.test('confirmed records outlive their batches', async (t) => {
  const { synced, jobs } = await setup(t, { mug: 8, pot: 30, cup: 4 });
  await expire('batches');
  t.strictSame(await jobs(), []);
  await synced({ mug: 9, pot: 30, jug: 12 }, ['PUT mug', 'DELETE cup', 'POST jug']);
});

t.test('a create that Sluice has deleted unread is not repeated, but an update is', async (t) => {
  const { shop, adopting, run, night, synced, callsEnd } = await setup(t, { mug: 8 });
  const releases = ['mug', 'pot'].map(shop.delay);
  await run({ mug: 9, pot: 30 }, { flags: ['--max-wait', '0s'] });
  for (const release of releases) release();
  await callsEnd();
  t.ok(await expire('batches'));
  shop.calls.length = 0;
  await night({ mug: 8, pot: 30 }, 5, ['PUT mug'], { pot: 'forgotten' });
  await synced({ mug: 8, pot: 30 }, ['PUT pot'], { flags: adopting({ pot: shop.idOf('pot') }) });
});

t.test('a noted batch that may have expired unread stops the run, and a new state adopts the records', async (t) => {
  const { shop, state, adopting, run, refused, synced, callsEnd } = await setup(t, { mug: 8 });
  await run({ mug: 8, pot: 30 }, killed('after', isSubmission));
  await callsEnd();
  t.ok(await expire('batches'));
  await refused({ mug: 8, pot: 30 }, /noted a batch.*new --state with --adopt/s);
  const flags = ['--state', `${state}-2`, ...adopting({ mug: shop.idOf('mug'), pot: shop.idOf('pot') })];
  await synced({ mug: 8, pot: 30 }, ['POST pot', 'PUT mug', 'PUT pot'], { flags });
});

t.test('a copy whose next batch has expired stops the run if Sluice has a later batch', async (t) => {
  const { shop, state, night, refused, synced } = await setup(t, { mug: 8 });
  const copy = readFileSync(state);
  await synced({ mug: 8, pot: 30 }, ['POST pot']);
  // A held job keeps its batch.
  shop.nextFaults.set('cup', 'loses_response');
  await night({ mug: 8, pot: 30, cup: 4 }, 5, ['POST cup'], { cup: 'held' });
  t.ok(await expire('batches'));
  await night({ mug: 8, pot: 30, cup: 4 }, 5, [], { cup: 'held' });
  writeFileSync(state, copy);
  await refused({ mug: 8, pot: 30, cup: 4 }, /new --state.*--adopt/s);
});

t.test('erased jobs stop a state that lacks their batch, and no other', async (t) => {
  const { upstream, state, refused, synced } = await setup(t, { mug: 8 });
  const copy = readFileSync(state);
  await synced({ mug: 8, pot: 30 }, ['POST pot']);
  await eraser.eraseJobs({ upstream });
  await synced({ mug: 9, pot: 30 }, ['PUT mug']);
  writeFileSync(state, copy);
  await refused({ mug: 9, pot: 30 }, /erased.*new --state with --adopt/s);
});

t.test('an erased job confirms nothing, and its create is repeated only if it was refused', async (t) => {
  const { shop, upstream, night } = await setup(t, { mug: 8 });
  shop.nextFaults.set('mug', 'captcha').set('pot', 'omits_id');
  const troubles = { mug: 'suspect', pot: 'no_id', cup: 'refused' };
  await night({ mug: 9, pot: 30, cup: -1 }, 5, ['PUT mug', 'POST pot', 'POST cup'], troubles);
  await eraser.eraseJobs({ upstream });
  await night({ mug: 9, pot: 30, cup: 4 }, 5, ['PUT mug', 'POST cup'], { pot: 'in_doubt' });
  t.strictSame(shop.list(), ['cup 4', 'mug 9', 'pot 30']);
});
