/** After a return, the `sync` of 1.10.0 goes on with a state that this version has written, or says in one line that it cannot. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { listOf, type Prices, useShops } from '../../e2e/clients/sync/shop-nights.ts';
import { startNode } from '../../support/program.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';

/** 1.10.0, which knows only version 1 of a state. */
const release = '1395e1a5';

const needs = needsCommit(release);
// A build blocks this process, so it comes before the service starts.
const main = needs.skip ? '' : releaseFile(release, 'dist/main.js');
const { url, key, setup } = await useShops();

t.test('the sync of 1.10.0 opens a state of version 1, and refuses one of version 2', needs, async (t) => {
  const { shop, state, argumentsOf, night, synced, adopting } = await setup(t, { mug: 8, pot: 30 });
  const stored = () => readFileSync(state, 'utf8');
  const storedVersion = () => JSON.parse(stored().split('\n')[0]).version;
  const oldSync = async (prices: Prices) => {
    const env = { SLUICE_URL: url, SLUICE_API_KEY: key };
    const ended = await startNode(t, [main, 'sync', ...argumentsOf(prices)], { env }).ended;
    return { ...ended, calls: shop.calls.splice(0).sort() };
  };

  t.equal(storedVersion(), 1);
  const prices = { mug: 8, pot: 31, jug: 12 };
  const opened = await oldSync(prices);
  t.equal(opened.code, 0, 'it opens version 1', { stderr: opened.stderr });
  t.strictSame(opened.calls, ['POST jug', 'PUT pot'], 'it sends only the changes');
  t.strictSame(shop.list(), listOf(prices));
  await synced(prices, []);

  await night(prices, 0, [], {}, { flags: adopting({ pan: shop.add({ sku: 'pan', price: 1 }) }) });
  t.equal(storedVersion(), 2);
  const before = stored();
  const { code, stderr, calls } = await oldSync({ ...prices, mug: 9 });
  t.strictSame({ code, calls, state: stored() }, { code: 2, calls: [], state: before }, 'nothing is sent or stored');
  t.match(stderr, /^.*products\.sync was written by a later version of Sluice\. Use that version\.\n$/);
});
